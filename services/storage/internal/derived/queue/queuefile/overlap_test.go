package queuefile

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

func TestOnlyAReadAndAWriteOfTheSameBytesWaitForEachOther(t *testing.T) {
	read := func(r *FileList) error { return r.ReadAt(make([]byte, 20), 20) }
	write := func(pos int64) func(*FileList) error {
		return func(r *FileList) error { return r.WriteAt([]byte("the unit of 20 bytes"), pos) }
	}
	shorten := func(r *FileList) error {
		_, err := r.Truncate(20)
		return err
	}
	for name, c := range map[string]struct {
		slow, other func(*FileList) error
		waits       bool
	}{
		"a write over a read":      {read, write(20), true},
		"a truncation over a read": {read, shorten, true},
		"a read over a write":      {write(20), read, true},
		"a write after a read":     {read, write(40), false},
		"a read after a write":     {write(0), read, false},
		"two reads":                {read, read, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := memfs.New()
				row := NewFileList(NewPool(fsys, 1), "q", 100)
				if err := write(20)(&row); err != nil {
					t.Fatal(err)
				}
				goOn, results := holdNextOperation(fsys), make(chan error, 2)
				for _, access := range []func(*FileList) error{c.slow, c.other} {
					go func() { results <- access(&row) }()
					synctest.Wait()
				}
				if waits := len(results) == 0; waits != c.waits {
					t.Errorf("the second access waits: %t, want %t", waits, c.waits)
				}
				goOn()
				for range 2 {
					if err := <-results; err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// holdNextOperation makes the next operation of the file system wait for a call of goOn.
func holdNextOperation(fsys *memfs.FS) (goOn func()) {
	var held atomic.Bool
	released := make(chan struct{})
	fsys.SetHook(func(memfs.Op) memfs.Action {
		if !held.Swap(true) {
			<-released
		}
		return memfs.Action{}
	})
	return func() { close(released) }
}
