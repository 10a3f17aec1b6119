//go:build !portable

package vfs

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestSyncPartWritesItsPages asks the kernel which pages of the file still wait for the disk.
func TestSyncPartWritesItsPages(t *testing.T) {
	const third = 4 << 20 // The kernel may write whole folios of up to 2 MiB.
	f, err := OS().OpenFile(filepath.Join(t.TempDir(), "f"), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Allocate(3 * third); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, 3*third), 0); err != nil {
		t.Fatal(err)
	}
	fd, _ := f.Fd()
	unwritten := func() (uint64, error) {
		var stat unix.Cachestat_t
		err := unix.Cachestat(uint(fd), &unix.CachestatRange{Off: third, Len: third}, &stat, 0)
		return stat.Dirty + stat.Writeback, err
	}
	if pages, err := unwritten(); err != nil || pages == 0 {
		t.Skipf("the kernel shows no unwritten pages: %v", err)
	}
	if err := f.(PartSyncer).SyncPart(third+1, third-2); err != nil {
		t.Fatal(err)
	}
	if pages, err := unwritten(); err != nil || pages != 0 {
		t.Errorf("%d pages are not written: %v", pages, err)
	}
}
