//go:build !portable

package vfs

import (
	"time"

	"golang.org/x/sys/unix"
)

// freeStep is how many bytes FreeGradually gives back at a time.
const freeStep = 8 << 20

// FreeGradually empties an open file that no longer has a name. Close would free all blocks at once, and a disk that
// discards them meanwhile serves no sync. So each step is followed by a pause of the same length. A file that still has
// a name, such as a hard link of a backup, stays as it is. After a failure, Close frees the rest.
func FreeGradually(f File) {
	var stat unix.Stat_t
	if fd, ok := f.Fd(); !ok || unix.Fstat(int(fd), &stat) != nil || stat.Nlink > 0 {
		return
	}
	// The kernel zeroes the rest of a page that is cut, even while sendfile has left that page in a socket's queue.
	for size := (stat.Size - 1) / freeStep * freeStep; size > 0; size -= freeStep {
		began := time.Now()
		if f.Truncate(size) != nil {
			return
		}
		<-time.After(time.Since(began))
	}
}
