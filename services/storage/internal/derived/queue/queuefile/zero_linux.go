package queuefile

import (
	"errors"

	"golang.org/x/sys/unix"
)

// nextDataOffset returns the first offset at or after off that is not in a hole of the file; false when there is none.
func nextDataOffset(fd uintptr, off int64) (int64, bool) {
	at, err := unix.Seek(int(fd), off, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return off, false
	case err != nil: // a file system without holes
		return off, true
	}
	return at, true
}

// adviseWillNeed has the kernel read n bytes of the file at off, and no more.
func adviseWillNeed(fd uintptr, off, n int64) {
	_ = unix.Fadvise(int(fd), off, n, unix.FADV_WILLNEED)
}
