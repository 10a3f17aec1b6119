//go:build !portable

package vfs

import (
	"errors"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// maxDiskReads bounds the reads of this process that wait for a disk, as each of them has a thread.
	maxDiskReads = 64
	// requestPiece is what one request names, bytes: the kernel cuts longer ones at the disk's read-ahead.
	requestPiece = 128 << 10
)

// diskReads has an element for each read that waits for a disk. Further ones wait for a place.
var diskReads = make(chan struct{}, maxDiskReads)

// cacheReader is a part of osFile.
type cacheReader struct {
	alwaysWaits atomic.Bool // The file system has no read that leaves the disk out.
}

func fromDisk(read func()) {
	diskReads <- struct{}{}
	defer func() { <-diskReads }()
	read()
}

// ReadAt takes a place in diskReads only for what the page cache lacks, so that other reads never wait behind a disk.
func (o *osFile) ReadAt(p []byte, off int64) (n int, err error) {
	n, supported := o.readCached(p, off)
	if !supported {
		return o.f.ReadAt(p, off)
	}
	if n < len(p) {
		fromDisk(func() {
			var more int
			more, err = o.f.ReadAt(p[n:], off+int64(n))
			n += more
		})
	}
	return n, err
}

// ReadCached reports whether it could fill p from the page cache. It does not wait for a disk, and so returns false for
// a file system that cannot promise that.
func ReadCached(f File, p []byte, off int64) bool {
	o, ok := f.(*osFile)
	if !ok {
		return false
	}
	n, _ := o.readCached(p, off)
	return n == len(p)
}

// readCached reads as much as the page cache has at off. supported is false where the file system cannot do that.
func (o *osFile) readCached(p []byte, off int64) (n int, supported bool) {
	if len(p) == 0 || off < 0 || o.alwaysWaits.Load() {
		return 0, false
	}
	o.mu.RLock()
	defer o.mu.RUnlock()
	vec := unix.Iovec{Base: &p[0]}
	vec.SetLen(len(p))
	got, _, errno := unix.Syscall6(unix.SYS_PREADV2, uintptr(o.fd), uintptr(unsafe.Pointer(&vec)), 1, uintptr(off),
		uintptr(uint64(off)>>32), unix.RWF_NOWAIT)
	switch errno {
	case 0:
		return int(got), true
	case unix.EAGAIN:
		return 0, true
	case unix.EOPNOTSUPP, unix.ENOSYS, unix.EPERM:
		o.alwaysWaits.Store(true)
	default: // the ordinary read reports it
	}
	return 0, false
}

// pages returns the memory of the pages that hold [off, off+n), and where it begins.
func (m *osMapping) pages(off, n int64) ([]byte, int64) {
	end := min(off+n, int64(len(m.mem)))
	off -= off % int64(os.Getpagesize())
	if off < 0 || off >= end {
		return nil, 0
	}
	return m.mem[off:end], off
}

// Cached implements Cache.
func (m *osMapping) Cached(off int64) uint64 {
	mem, _ := m.pages(off, CacheStretch)
	var there [CacheStretch / CacheBlock]byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(unsafe.SliceData(mem))), uintptr(len(mem)),
		uintptr(unsafe.Pointer(&there)))
	if errno != 0 {
		return ^uint64(0)
	}
	blocks, page := uint64(0), os.Getpagesize()
	each := uint64(1)<<(page/CacheBlock) - 1
	for i, at := 0, 0; at < CacheStretch; i, at = i+1, at+page {
		if there[i]&1 != 0 || at >= len(mem) {
			blocks |= each << (at / CacheBlock)
		}
	}
	return blocks
}

// Request implements Cache.
func (m *osMapping) Request(off, n int64) {
	select {
	case diskReads <- struct{}{}:
		m.advise(off, n)
		<-diskReads
	default: // the writer, and a warm reader that reads ahead, must not wait behind cold readers
	}
}

func (m *osMapping) advise(off, n int64) {
	_ = m.file.do("fadvise", func(fd int) (err error) { // after a failure, Await reads the pages all the same
		for at, end := off, off+n; at < end && err == nil; at += requestPiece {
			err = unix.Fadvise(fd, at, min(requestPiece, end-at), unix.FADV_WILLNEED)
		}
		return err
	})
}

// Await implements Cache.
func (m *osMapping) Await(off, n int64) {
	mem, off := m.pages(off, n)
	fromDisk(func() {
		m.advise(off, int64(len(mem))) // Request may have found no place, and the kernel would read around the pages
		err := retry(func() error { return unix.Madvise(mem, unix.MADV_POPULATE_READ) })
		if errors.Is(err, unix.EINVAL) { // a kernel before 5.14
			m.readEachPage(off, int64(len(mem)))
		}
	})
}

func (m *osMapping) readEachPage(off, n int64) {
	var b [1]byte
	for at := off; at < off+n; at += int64(os.Getpagesize()) {
		_, _ = m.file.f.ReadAt(b[:], at) // the caller meets the failure when it touches the page
	}
}

// Uncache takes the synced pages of a file out of the page cache. It is advice, which a file system may ignore.
func Uncache(f File) {
	if fd, ok := f.Fd(); ok {
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED)
	}
}
