package vfs

import (
	"errors"
	"io/fs"
	"math"
	"os"

	"golang.org/x/sys/windows"
)

// OpenLimit returns how many files and connections the process may have open.
func OpenLimit() int { return math.MaxInt32 }

func inode(fs.FileInfo) uint64 { return 0 }

// Map is not supported, because no service runs on Windows.
func (o *osFile) Map(int64) (Mapping, error) {
	return nil, &fs.PathError{Op: "mmap", Path: o.f.Name(), Err: errors.ErrUnsupported}
}

func tryLock(f *os.File, exclusive bool) error {
	flags := uint32(windows.LOCKFILE_FAIL_IMMEDIATELY)
	if exclusive {
		flags |= windows.LOCKFILE_EXCLUSIVE_LOCK
	}
	return windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, new(windows.Overlapped))
}

func unlock(f *os.File) error {
	return windows.UnlockFileEx(windows.Handle(f.Fd()), 0, 1, 0, new(windows.Overlapped))
}

func isLockConflict(err error) bool { return errors.Is(err, windows.ERROR_LOCK_VIOLATION) }

func diskSpace(dir string) (free, used int64, err error) {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return 0, 0, err
	}
	var available, total, unused uint64
	err = windows.GetDiskFreeSpaceEx(name, &available, &total, &unused)
	return int64(available), int64(total - unused), err
}
