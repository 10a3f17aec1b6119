package overlaptest

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// WriterWaits holds read in its first read of a file, and runs write beside it. It fails the test unless write changes
// those bytes, and only after that read. Call it inside synctest.Test.
func WriterWaits(t *testing.T, fsys *memfs.FS, read, write func() error) {
	t.Helper()
	var held atomic.Pointer[memfs.Op]
	var overwritten atomic.Bool
	released := make(chan struct{})
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindRead && held.CompareAndSwap(nil, &op) {
			<-released
		}
		if r := held.Load(); r != nil && Overwrites(op, *r) {
			overwritten.Store(true)
		}
		return memfs.Action{}
	})
	defer fsys.SetHook(nil)
	var both sync.WaitGroup
	for _, access := range []func() error{read, write} {
		both.Go(func() {
			if err := access(); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
	}
	if overwritten.Load() {
		t.Errorf("the bytes of %v were written during that read", held.Load())
	}
	close(released)
	both.Wait()
	if !overwritten.Load() {
		t.Errorf("the bytes of %v were never written", held.Load())
	}
}

// Overwrites reports whether op writes any of the bytes of a read.
func Overwrites(op, read memfs.Op) bool {
	return op.Kind == memfs.KindWrite && op.Name == read.Name && op.Off < read.Off+read.N && read.Off < op.Off+op.N
}
