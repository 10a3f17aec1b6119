//go:build unix && (!linux || portable)

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

func tryLock(f *os.File, exclusive bool) error {
	if exclusive {
		return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	}
	return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB)
}

func unlock(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_UN) }

func isLockConflict(err error) bool { return errors.Is(err, unix.EWOULDBLOCK) }

func diskSpace(dir string) (free, used int64, err error) {
	var st unix.Statfs_t
	err = unix.Statfs(dir, &st)
	block := int64(st.Bsize) //nolint:unconvert // The type differs between the systems.
	return int64(st.Bavail) * block, int64(st.Blocks-st.Bfree) * block, err
}
