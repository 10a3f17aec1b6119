//go:build !portable

package vfs

import (
	"sync"

	"golang.org/x/sys/unix"
)

const (
	spares     = 8 // descriptors that are held back
	sparesKept = 4 // of these, for what is closed again at once: syncs of folders and small files
)

// reserve holds descriptors that are given up for a file of the store when there is no free one, so that others in the
// process, such as connections, cannot keep it from going on.
type reserve struct {
	mu   sync.Mutex
	held []int
}

var spare reserve

// open calls f, which takes a descriptor, again with one of the reserve as long as there is none else. keep of them stay.
func (r *reserve) open(keep int, f func() error) error {
	err := f()
	for noDescriptor(err) && r.giveUp(keep) {
		err = f()
	}
	if err == nil {
		r.fill()
	}
	return err
}

func (r *reserve) giveUp(keep int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := len(r.held) - 1
	if n < keep {
		return false
	}
	_ = unix.Close(r.held[n]) // nothing was written to it
	r.held = r.held[:n]
	return true
}

// fill takes what is missing, as far as there is any.
func (r *reserve) fill() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.held) < spares {
		fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC) // the cheapest one
		if err != nil {
			return
		}
		r.held = append(r.held, fd)
	}
}
