#!/bin/bash
# Runs on a new machine, in an empty folder. It gives the machine private system directories, which lie in that folder,
# and makes the real root file system read-only there. The argument is the folder of the unpacked releases.
set -euo pipefail

mkdir -p etc/systemd/system usr/local/{bin,sbin} var/{lib,tmp} run root/releases
for file in passwd group nsswitch.conf ld.so.cache; do
  if [ -e /etc/$file ]; then cp /etc/$file etc/; fi
done
sed -i '/^tandem:/d' etc/passwd etc/group
for file in hosts resolv.conf; do
  touch etc/$file
  mount -n --bind /etc/$file etc/$file
done
mount -n -o bind,ro "$1" root/releases
# With a disk of its own, a node does not report that other runs fill the real one.
mount -n -t tmpfs -o size=4G,mode=755 disk var/lib

stand_in() {
  { echo '#!/bin/sh -e'; cat; } >"usr/local/sbin/$1"
  chmod 755 "usr/local/sbin/$1"
}

stand_in systemctl <<'END'
echo 'the harness plays systemctl only at the beginning of a line' >&2
exit 1
END

# The real runuser needs PAM. The arguments are -u USER -- COMMAND.
stand_in runuser <<'END'
user=$(id -u "$2")
group=$(id -g "$2")
shift 3
if [ "$user" = 0 ]; then exec "$@"; fi
exec setpriv --reuid "$user" --regid "$group" --clear-groups "$@"
END

if grep -q deny /proc/self/setgroups; then # This user namespace has only one user id.
  stand_in useradd <<'END'
exec /usr/sbin/useradd --non-unique --uid 0 --gid 0 "$@"
END
fi

for directory in etc usr/local var run root; do
  mount -n --no-canonicalize --rbind $directory /$directory
done
# All machines share /mnt, as they would a network file system. It comes last, because it may hide the run's folder.
mkdir -p ../mnt
mount -n --no-canonicalize --bind ../mnt /mnt
mount -n -o remount,bind,ro /
