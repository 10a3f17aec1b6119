package testkit

import (
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// Hang is a disk on which some operations do not return.
type Hang struct {
	t     testing.TB
	begun chan struct{} // closed when the first one hangs
	// End lets all operations return, later ones too. The end of the test calls it.
	End func()
}

// HangSyncs makes every sync of a file or folder hang.
func HangSyncs(t testing.TB, fsys *memfs.FS) *Hang {
	return HangOn(t, fsys, func(op memfs.Op) bool { return op.Kind == memfs.KindSync || op.Kind == memfs.KindSyncDir })
}

// HangOn makes the chosen operations hang. It replaces the hook of fsys.
func HangOn(t testing.TB, fsys *memfs.FS, chosen func(memfs.Op) bool) *Hang {
	over := make(chan struct{})
	h := &Hang{t: t, begun: make(chan struct{}), End: sync.OnceFunc(func() { close(over) })}
	begin := sync.OnceFunc(func() { close(h.begun) })
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if chosen(op) {
			begin()
			<-over
		}
		return memfs.Proceed
	})
	t.Cleanup(h.End)
	return h
}

// Await returns once an operation hangs.
func (h *Hang) Await() {
	h.t.Helper()
	select {
	case <-h.begun:
	case <-time.After(Patience):
		h.t.Fatal("no operation has come that would hang")
	}
}

// Meanwhile fails the test unless do succeeds while the operations hang.
func (h *Hang) Meanwhile(what string, do func() error) {
	h.t.Helper()
	done := make(chan error, 1)
	go func() { done <- do() }()
	var err error
	select {
	case err = <-done:
	case <-time.After(Patience):
		h.t.Errorf("%s had to wait for the disk", what)
		h.End()
		err = <-done
	}
	if err != nil {
		h.t.Errorf("%s: %v", what, err)
	}
}
