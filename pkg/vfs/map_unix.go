//go:build unix

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// detachPiece bounds the pages that one system call takes out of a mapping, bytes. It takes about a millisecond.
const detachPiece = 32 << 20

func (o *osFile) Map(size int64) (Mapping, error) {
	m := &osMapping{file: o, name: o.f.Name()}
	err := o.do("mmap", func(fd int) error {
		var err error
		m.mem, err = mmap(fd, size)
		return err
	})
	if errors.Is(err, unix.ENODEV) {
		return nil, errUnsupported.WithMsg("the file system cannot map a file into memory").With("file", m.name).Wrap(err)
	}
	if err != nil {
		return nil, err
	}
	return m, nil
}

// osMapping is closed by its owner, who knows that the bytes are not used any more.
type osMapping struct {
	file *osFile
	name string
	mem  []byte // nil once closed
}

func (m *osMapping) Bytes() []byte { return m.mem }

func (m *osMapping) Blank(off, n int64) error { return m.replace(-1, off, n) }

func (m *osMapping) Restore(off, n int64) error {
	return m.file.do("mmap", func(fd int) error { return m.replace(fd, off, n) })
}

// replace maps the pages of [off, off+n) anew, from fd or as zeros.
func (m *osMapping) replace(fd int, off, n int64) error {
	if m.mem == nil {
		return &fs.PathError{Op: "mmap", Path: m.name, Err: fs.ErrClosed}
	}
	if err := remap(m.mem, fd, off, n); err != nil {
		return &fs.PathError{Op: "mmap", Path: m.name, Err: err}
	}
	return nil
}

func (m *osMapping) Close() error {
	if m.mem == nil {
		return &fs.PathError{Op: "munmap", Path: m.name, Err: fs.ErrClosed}
	}
	mem := m.mem
	m.mem = nil
	if err := munmap(mem); err != nil {
		return &fs.PathError{Op: "munmap", Path: m.name, Err: err}
	}
	return nil
}

// mmap refuses what lies after the end of the file: touching it would be a SIGBUS.
func mmap(fd int, size int64) ([]byte, error) {
	length, err := fileLength(fd)
	if err != nil {
		return nil, err
	}
	if size <= 0 || size > length || int64(int(size)) != size {
		return nil, unix.EINVAL
	}
	if mem := reserveAligned(int(size)); mem != nil {
		if err := mapOver(mem, fd, 0); err != nil {
			_ = munmap(mem) // The first error says more.
			return nil, err
		}
		return mem, nil
	}
	return mapAnywhere(fd, int(size), unix.PROT_READ, unix.MAP_SHARED)
}

func mapAnywhere(fd, size, prot, flags int) ([]byte, error) {
	at, err := unix.MmapPtr(fd, 0, nil, uintptr(size), prot, flags)
	if err != nil {
		return nil, err
	}
	return unsafe.Slice((*byte)(at), size), nil
}

func munmap(mem []byte) error {
	if len(mem) == 0 {
		return nil
	}
	return unix.MunmapPtr(unsafe.Pointer(&mem[0]), uintptr(len(mem)))
}

// reserveAligned returns addresses that begin where a page table does, of the highest level that size fills. The kernel
// never frees a table that two mappings share. The result is nil if size fills no table, or if addresses are scarce.
func reserveAligned(size int) []byte {
	page := os.Getpagesize()
	align, entries := page, page/8
	for align <= size/entries {
		align *= entries
	}
	if align == page {
		return nil
	}
	rounded := (size + page - 1) / page * page
	area, err := mapAnywhere(-1, rounded+align-page, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return nil
	}
	skip := int(-uintptr(unsafe.Pointer(&area[0])) % uintptr(align))
	_, _ = munmap(area[:skip]), munmap(area[skip+rounded:]) // A failure wastes only addresses.
	return area[skip : skip+size : skip+size]
}

// remap replaces the pages of mem that hold [off, off+n) by fd's pages or, where fd is -1, by read-only zeros.
func remap(mem []byte, fd int, off, n int64) error {
	end := min(off+n, int64(len(mem)))
	off -= off % int64(os.Getpagesize())
	if off < 0 || off >= end {
		return unix.EINVAL
	}
	if fd < 0 {
		_, err := unix.MmapPtr(-1, 0, unsafe.Pointer(&mem[off]), uintptr(end-off), unix.PROT_READ,
			unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_FIXED)
		return err
	}
	// The new mapping would detach the pages too, but under a lock for which the whole process waits.
	for at := off; at < end; at += detachPiece {
		_ = unix.Madvise(mem[at:min(at+detachPiece, end)], unix.MADV_DONTNEED)
	}
	return mapOver(mem[off:end], fd, off)
}

// mapOver has mem show the file from off on. The kernel removes the old mapping before it asks the file system for the
// new one. So a trial comes first: a file system that has been shut down would leave a hole under the readers.
func mapOver(mem []byte, fd int, off int64) error {
	trial, err := mapAnywhere(fd, 1, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	if err := munmap(trial); err != nil {
		return err
	}
	_, err = unix.MmapPtr(fd, off, unsafe.Pointer(&mem[0]), uintptr(len(mem)), unix.PROT_READ,
		unix.MAP_SHARED|unix.MAP_FIXED)
	return err
}
