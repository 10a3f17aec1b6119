//go:build !portable

package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

func TestARequestDoesNotWaitBehindColdReads(t *testing.T) {
	f, err := OS().OpenFile(filepath.Join(t.TempDir(), "f"), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	sized := f.Truncate(CacheStretch)
	m, err := f.Map(CacheStretch)
	if err := errors.Join(sized, err); err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	c, ok := m.(Cache)
	if !ok {
		t.Fatal("the mapping is no Cache")
	}
	defer func(places chan struct{}) { diskReads = places }(diskReads)
	synctest.Test(t, func(t *testing.T) {
		diskReads = make(chan struct{}, 1)
		diskReads <- struct{}{} // a read that hangs
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.Request(0, CacheBlock)
		}()
		synctest.Wait()
		select {
		case <-done:
		default:
			t.Error("the request waits for a place")
		}
		<-diskReads
	})
}
