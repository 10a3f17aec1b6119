//go:build !portable

package vfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

// TestFreeSpaceIsCountedInFragments: some file systems name another size for their blocks.
func TestFreeSpaceIsCountedInFragments(t *testing.T) {
	for _, st := range []unix.Statfs_t{{Bavail: 10, Bsize: 1 << 20, Frsize: 4096}, {Bavail: 10, Bsize: 4096}} {
		if got := freeOf(&st); got != 40960 {
			t.Errorf("%+v: %d bytes", st, got)
		}
	}
}
