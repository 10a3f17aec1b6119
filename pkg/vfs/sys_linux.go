//go:build !portable

package vfs

import (
	"errors"
	"io"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

const maxVec = 1024 // IOV_MAX

// pwritev writes bufs at off, in groups of maxVec, going on after short writes.
func pwritev(fd int, bufs [][]byte, off int64) (int, error) {
	total := 0
	for len(bufs) > 0 {
		group := bufs[:min(len(bufs), maxVec)]
		n, err := pwritevOnce(fd, group, off+int64(total))
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return total, err
		}
		total += n
		for len(bufs) > 0 && n >= len(bufs[0]) {
			n -= len(bufs[0])
			bufs = bufs[1:]
		}
		if n == 0 {
			continue
		}
		m, err := pwriteAll(fd, bufs[0][n:], off+int64(total))
		total += m
		if err != nil {
			return total, err
		}
		bufs = bufs[1:]
	}
	return total, nil
}

// vectors are reused, so that a burst of many pieces allocates nothing.
var vectors = sync.Pool{New: func() any { return new([maxVec]unix.Iovec) }}

func pwritevOnce(fd int, bufs [][]byte, off int64) (int, error) {
	vec := vectors.Get().(*[maxVec]unix.Iovec) //nolint:errcheck // the pool has nothing else
	for i, b := range bufs {
		vec[i].Base = unsafe.SliceData(b)
		vec[i].SetLen(len(b))
	}
	// The offset is split into two longs; on 64 bits the second one is shifted out.
	n, _, errno := unix.Syscall6(unix.SYS_PWRITEV, uintptr(fd), uintptr(unsafe.Pointer(vec)), uintptr(len(bufs)), uintptr(off),
		uintptr(uint64(off)>>32), 0)
	clear(vec[:len(bufs)])
	vectors.Put(vec)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

func pwriteAll(fd int, p []byte, off int64) (int, error) {
	total := 0
	for total < len(p) {
		n, err := unix.Pwrite(fd, p[total:], off+int64(total))
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return total, err
		}
		if n == 0 {
			return total, io.ErrShortWrite
		}
		total += n
	}
	return total, nil
}

// allocate reserves [0, size).
func allocate(fd int, size int64) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || size <= 0 {
		return err
	}
	err := unix.Fallocate(fd, 0, 0, size)
	if !errors.Is(err, unix.ENOSPC) && !errors.Is(err, unix.EDQUOT) {
		return err
	}
	const blockSize = 512
	if st.Size >= size && st.Blocks*blockSize >= st.Size { // XFS demands free space even for a range that has its blocks.
		return nil
	}
	return errors.Join(err, unix.Ftruncate(fd, st.Size)) // It gives back what did fit.
}

// DataEnd returns a position from which on the first size bytes of f are zeros: holes, or blocks that are reserved and
// were never written. It is size where the file system does not say.
func DataEnd(f File, size int64) int64 {
	fd, ok := f.Fd()
	if !ok {
		return size
	}
	for end := int64(0); end < size; {
		from, err := unix.Seek(int(fd), end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return end
		}
		if err == nil {
			end, err = unix.Seek(int(fd), from, unix.SEEK_HOLE)
		}
		if err != nil || end <= from {
			break
		}
	}
	return size
}

// zero clears what lies of [off, off+n) inside the file.
func zero(fd int, off, n int64) error {
	length, err := fileLength(fd)
	if err != nil {
		return err
	}
	if off < 0 || n < 0 {
		return unix.EINVAL
	}
	n = min(n, length-off)
	if n <= 0 {
		return nil
	}
	return unix.Fallocate(fd, unix.FALLOC_FL_ZERO_RANGE|unix.FALLOC_FL_KEEP_SIZE, off, n)
}
