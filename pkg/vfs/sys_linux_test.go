//go:build !portable

package vfs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestWithoutFallocate covers what a file system without fallocate gets. The file is one in memory, where only the pages
// that were written have blocks.
func TestWithoutFallocate(t *testing.T) {
	const size = 1 << 30
	memory, err := unix.MemfdCreate("a", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	f := &osFile{f: os.NewFile(uintptr(memory), "a"), fd: memory}
	defer f.Close()
	err = f.extendWithoutReservation(size)
	if length, _ := f.Size(); err != nil || length != size || f.InPlace() || blocks(t, memory) > 0 {
		t.Fatalf("%v: the length is %d, of which %d bytes are written", err, length, blocks(t, memory))
	}
	_, written := f.WriteAt([]byte("kept, gone"), 4090)
	zeroed := f.zeroByWriting(4094, size)
	got := make([]byte, 10)
	_, err = f.ReadAt(got, 4090)
	if err = errors.Join(written, zeroed, err); err != nil || !bytes.Equal(got, []byte("kept\x00\x00\x00\x00\x00\x00")) {
		t.Errorf("%q, %v", got, err)
	}
	if n := blocks(t, memory); n > 4<<20 {
		t.Errorf("%d bytes of zeros were written", n)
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
