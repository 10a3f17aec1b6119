//go:build !portable

package vfs

import (
	"cmp"
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// tryLock uses a lock of the open file description: it conflicts with the POSIX locks of a Java process and with the
// locks of other descriptions in this one, and survives that somebody closes another descriptor of the file.
func tryLock(f *os.File, exclusive bool) error {
	if exclusive {
		return setLock(f, unix.F_WRLCK)
	}
	return setLock(f, unix.F_RDLCK)
}

func unlock(f *os.File) error { return setLock(f, unix.F_UNLCK) }

func setLock(f *os.File, kind int16) error {
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind, Len: 1})
}

func isLockConflict(err error) bool {
	return errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES)
}

func diskSpace(dir string) (free, used int64, err error) {
	var st unix.Statfs_t
	err = unix.Statfs(dir, &st)
	return freeOf(&st), int64(st.Blocks-st.Bfree) * cmp.Or(st.Frsize, st.Bsize), err
}

// freeOf returns the free bytes. They are counted in fragments, which are not always the blocks that are best written at once.
func freeOf(st *unix.Statfs_t) int64 {
	return int64(st.Bavail) * cmp.Or(st.Frsize, st.Bsize)
}

func (o *osFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	o.mu.RLock()
	defer o.mu.RUnlock()
	if o.fd < 0 {
		return 0, &fs.PathError{Op: "pwritev", Path: o.f.Name(), Err: fs.ErrClosed}
	}
	n, err := pwritev(o.fd, bufs, off)
	if err != nil {
		err = classify(o.f.Name(), &fs.PathError{Op: "pwritev", Path: o.f.Name(), Err: err})
	}
	return n, err
}

func (o *osFile) Allocate(size int64) error {
	err := o.do("fallocate", func(fd int) error { return allocate(fd, size) })
	if errors.Is(err, errors.ErrUnsupported) {
		return o.extendWithoutReservation(size)
	}
	return err
}

func (o *osFile) Zero(off, n int64) error {
	err := o.do("zero", func(fd int) error { return zero(fd, off, n) })
	if errors.Is(err, errors.ErrUnsupported) {
		return o.zeroByWriting(off, n)
	}
	return err
}

func (o *osFile) Sync() error { return o.do("fdatasync", unix.Fdatasync) }

// SyncPart implements PartSyncer. Linux has an fdatasync for a range only as the msync of a shared mapping, which also
// covers the bytes that were written without it. That is relied on only for the file systems that InPlace knows.
func (o *osFile) SyncPart(off, n int64) error {
	if !o.InPlace() {
		return o.Sync()
	}
	return o.do("msync", func(fd int) error {
		before := off % int64(os.Getpagesize())
		mem, err := unix.Mmap(fd, off-before, int(before+n), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err != nil { // Memory is scarce, or the file is only open for reading.
			return unix.Fdatasync(fd)
		}
		return cmp.Or(unix.Msync(mem, unix.MS_SYNC), unix.Munmap(mem))
	})
}

// InPlace knows the file systems that overwrite in place. What lies below an overlay or a network is not known.
func (o *osFile) InPlace() bool {
	var st unix.Statfs_t
	if o.lacksReservation.Load() || o.do("fstatfs", func(fd int) error { return unix.Fstatfs(fd, &st) }) != nil {
		return false
	}
	switch uint32(st.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC:
		return true
	}
	return false
}

func (o *osFile) Fd() (uintptr, bool) {
	o.mu.RLock()
	defer o.mu.RUnlock()
	if o.fd < 0 {
		return 0, false
	}
	return uintptr(o.fd), true
}

func (osFS) Exchange(a, b string) error {
	err := unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
	if errors.Is(err, unix.EINVAL) { // That is how a file system refuses the flag.
		err = errors.ErrUnsupported
	}
	if err != nil {
		return classify(b, &os.LinkError{Op: "exchange", Old: a, New: b, Err: err})
	}
	return nil
}
