//go:build !portable

package vfs

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestWithoutFallocate covers what a file system without fallocate gets. The file is one in memory, where each page that was
// written has its block; other file systems may keep zeros as holes.
func TestWithoutFallocate(t *testing.T) {
	memory, err := unix.MemfdCreate("a", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	f := os.NewFile(uintptr(memory), "a")
	defer f.Close()
	fd := int(f.Fd())
	want := make([]byte, 3<<20)
	for _, at := range []int{0, 1 << 20, 3<<20 - 4096} {
		copy(want[at:], bytes.Repeat([]byte{5}, 4096))
		if _, err := f.WriteAt(want[at:at+4096], int64(at)); err != nil {
			t.Fatal(err)
		}
	}
	if err := fillHoles(fd, 2<<20); err != nil {
		t.Fatal(err)
	}
	if got := blocks(t, fd); got < 2<<20 {
		t.Errorf("%d bytes reserved", got)
	}
	if err := fillHoles(fd, 3<<20); err != nil {
		t.Fatal(err)
	}
	if err := writeZeros(fd, 1<<20, 700<<10); err != nil {
		t.Fatal(err)
	}
	clear(want[1<<20 : 1<<20+700<<10])
	got := make([]byte, 3<<20)
	if _, err := f.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
		t.Errorf("other bytes: %v", err)
	}
}

func blocks(t *testing.T, fd int) int64 {
	t.Helper()
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		t.Fatal(err)
	}
	return st.Blocks * 512
}

// TestDataEnd: reserved blocks are no data, and what was written counts at once, without a sync.
func TestDataEnd(t *testing.T) {
	const size = 64 << 20
	f, err := OS().OpenFile(filepath.Join(t.TempDir(), "a"), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Allocate(size); err != nil {
		t.Fatal(err)
	}
	if end := DataEnd(f, size); end != 0 && f.InPlace() {
		t.Errorf("a file that is only reserved has data up to %d", end)
	}
	for _, at := range []int64{0, 20 << 20, size - 1} {
		if _, err := f.WriteAt([]byte{1}, at); err != nil {
			t.Fatal(err)
		}
		if end := DataEnd(f, size); end <= at || end > at+4<<20 && f.InPlace() {
			t.Errorf("the last byte is at %d, the data end at %d", at, end)
		}
	}
}
