//go:build !race && !portable

// The race detector stores for atomic operations, and a fault there cannot be caught.

package vfs

import (
	"os"
	"runtime/debug"
	"testing"

	"golang.org/x/sys/unix"
)

// TestTouch is the way of kernels before 5.14: each page is stored to, and nothing changes, a last part of a page included.
func TestTouch(t *testing.T) {
	page := os.Getpagesize()
	mem, err := unix.Mmap(-1, 0, 3*page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(mem) }()
	mem[0], mem[page+1], mem[2*page] = 1, 2, 3
	for _, n := range []int{3 * page, 2*page + 4, 2*page + 1, 0} {
		touch(mem[:n], int64(page))
	}
	if mem[0] != 1 || mem[page+1] != 2 || mem[2*page] != 3 {
		t.Error("touching changed bytes")
	}
	for i := range 3 {
		part := mem[i*page : (i+1)*page]
		if err := unix.Mprotect(part, unix.PROT_READ); err != nil {
			t.Fatal(err)
		}
		if !faults(func() { touch(mem, int64(page)) }) {
			t.Errorf("page %d is not stored to", i)
		}
		if err := unix.Mprotect(part, unix.PROT_READ|unix.PROT_WRITE); err != nil {
			t.Fatal(err)
		}
	}
}

// faults reports whether f touches memory in a way that it may not be touched.
func faults(f func()) (yes bool) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { yes = recover() != nil }()
	f()
	return false
}
