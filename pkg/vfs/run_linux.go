//go:build !portable

package vfs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Run names this run of the machine, of the disk that dir is on, and of the mounts of dir and its subdirectories. As
// long as identity.SameRun says so, what was written to files of dir is there, synced or not: the page cache has it.
// The name leaves out what the machine does not say, and is empty without a boot id.
func Run(dir string) string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	entries, _ := os.ReadDir(dir) // A missing directory has none.
	var st unix.Stat_t
	for unix.Stat(dir, &st) != nil && dir != filepath.Dir(dir) { // It will be made on the disk of its parent.
		dir = filepath.Dir(dir)
	}
	mounts := []string{mountID(dir)}
	for _, e := range entries { // The commit log may have a volume of its own.
		if !e.Type().IsRegular() {
			mounts = append(mounts, mountID(filepath.Join(dir, e.Name())))
		}
	}
	slices.Sort(mounts)
	run := strings.TrimSpace(string(boot)) + diskID(st.Dev)
	if known := strings.TrimPrefix(strings.Join(slices.Compact(mounts), ","), ","); known != "" {
		run += " mount=" + known
	}
	return run
}

func deviceNumber(device uint64) string {
	return fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device))
}

// diskID changes when a disk is attached anew. It is empty for a file system without a device of its own.
func diskID(device uint64) string {
	number := deviceNumber(device)
	for _, name := range []string{"diskseq", "../diskseq"} { // These are of a disk, and of a partition.
		if seq, err := os.ReadFile("/sys/dev/block/" + number + "/" + name); err == nil {
			return " " + number + "/" + strings.TrimSpace(string(seq))
		}
	}
	return ""
}

// mountID changes when the file system of dir is mounted anew, but not with a bind mount or a new namespace: it is the
// inode of the directory that the kernel makes in /sys/fs for a mounted file system. It is empty if there is none.
func mountID(dir string) string {
	var st unix.Stat_t
	var fs unix.Statfs_t
	if unix.Stat(dir, &st) != nil || unix.Statfs(dir, &fs) != nil {
		return ""
	}
	device, _ := os.Readlink("/sys/dev/block/" + deviceNumber(st.Dev)) // Btrfs has no such link.
	var kind, name string
	switch uint32(fs.Type) {
	case unix.EXT4_SUPER_MAGIC:
		kind, name = "ext4", filepath.Base(device)
	case unix.XFS_SUPER_MAGIC:
		kind, name = "xfs", filepath.Base(device)
	case unix.BTRFS_SUPER_MAGIC:
		kind, name = "btrfs", btrfsUUID(dir)
	}
	if name == "" || name == "." || unix.Stat(filepath.Join("/sys/fs", kind, name), &st) != nil {
		return ""
	}
	return strconv.FormatUint(st.Ino, 10)
}

// btrfsUUID returns the name of a btrfs in /sys/fs, or nothing after a failure.
func btrfsUUID(dir string) string {
	const fileSystemInfo = 0x8400941f // BTRFS_IOC_FS_INFO
	d, err := os.Open(dir)
	if err != nil {
		return ""
	}
	defer d.Close() //nolint:errcheck // Nothing was written.
	var info [1024]byte
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, d.Fd(), fileSystemInfo, uintptr(unsafe.Pointer(&info))); errno != 0 {
		return ""
	}
	id := info[16:32]
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}
