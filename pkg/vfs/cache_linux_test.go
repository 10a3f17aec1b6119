//go:build !portable

package vfs

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestTheCacheOfAMapping(t *testing.T) {
	const size = 2*CacheStretch + 100
	f, err := OS().OpenFile(filepath.Join(t.TempDir(), "f"), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil { // holes are in no page cache
		t.Fatal(err)
	}
	m, err := f.Map(size)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	c, ok := m.(Cache)
	if !ok {
		t.Fatal("the mapping is no Cache")
	}
	if got := c.Cached(CacheStretch); got != 0 {
		t.Errorf("before any read: %b", got)
	}
	c.Request(CacheStretch+CacheBlock+1, CacheBlock)
	c.Await(CacheStretch+CacheBlock+1, CacheBlock)
	if got := c.Cached(CacheStretch); got&0b110 != 0b110 {
		t.Errorf("after the second and third block: %b", got)
	}
	c.Await(size-1, CacheBlock)
	if got := c.Cached(2 * CacheStretch); got != ^uint64(0) {
		t.Errorf("the end of the file, and what lies behind it: %b", got)
	}

	// A read goes on from the disk where the page cache ends.
	if _, err := f.WriteAt([]byte("head"), 0); err != nil {
		t.Fatal(err)
	}
	got := bytes.Repeat([]byte{1}, size+1)
	n, err := f.ReadAt(got, 0)
	if want := append([]byte("head"), make([]byte, size-4)...); !errors.Is(err, io.EOF) || !bytes.Equal(got[:n], want) {
		t.Errorf("read %d bytes of %d, %v", n, size, err)
	}
}
