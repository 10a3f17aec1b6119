//go:build unix

package vfs

import (
	"io/fs"
	"math"
	"syscall"

	"golang.org/x/sys/unix"
)

func inode(info fs.FileInfo) uint64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Ino
	}
	return 0
}

// do runs one system call on the descriptor.
func (o *osFile) do(op string, call func(fd int) error) error {
	o.mu.RLock()
	defer o.mu.RUnlock()
	if o.fd < 0 {
		return &fs.PathError{Op: op, Path: o.f.Name(), Err: fs.ErrClosed}
	}
	if err := retry(func() error { return call(o.fd) }); err != nil {
		return classify(o.f.Name(), &fs.PathError{Op: op, Path: o.f.Name(), Err: err})
	}
	return nil
}

func fileLength(fd int) (int64, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return 0, err
	}
	return st.Size, nil
}

// OpenLimit returns how many files and connections the process may have open.
func OpenLimit() int {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil || l.Cur > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(l.Cur)
}
