package vfs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// openFlags are the flags that OpenFile takes.
const openFlags = os.O_RDONLY | os.O_WRONLY | os.O_RDWR | os.O_CREATE | os.O_EXCL | os.O_TRUNC

// syncWait is how long the sync of a folder waits for a descriptor.
const syncWait = 10 * time.Second

// OS returns the file system of the machine.
func OS() FS { return osFS{} }

type osFS struct{}

func (osFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	keep := sparesKept
	if flag&Brief != 0 {
		flag, keep = flag&^Brief, 0
	}
	if flag&^openFlags != 0 {
		return nil, &fs.PathError{Op: "open", Path: name, Err: unix.EINVAL}
	}
	f, err := openFile(name, flag, perm, keep)
	if err != nil {
		return nil, classify(name, err)
	}
	return &osFile{f: f, fd: int(f.Fd())}, nil
}

// openFile opens a file with a spare descriptor where there is no other, as long as more than keep are left.
func openFile(name string, flag int, perm fs.FileMode, keep int) (f *os.File, err error) {
	err = spare.open(keep, func() error {
		f, err = os.OpenFile(name, flag, perm)
		return err
	})
	return f, err
}

func (osFS) MkdirAll(dir string, perm fs.FileMode) error {
	return classify(dir, os.MkdirAll(dir, perm))
}

func (o osFS) ReadDir(dir string) ([]Info, error) { return o.readDir(dir, true) }

// ReadNames is ReadDir for a folder with many files. Of a regular file it may return only the name, which spares a
// system call for each.
func ReadNames(fsys FS, dir string) ([]Info, error) {
	if o, ok := fsys.(osFS); ok {
		return o.readDir(dir, false)
	}
	return fsys.ReadDir(dir)
}

func (o osFS) readDir(dir string, describesFiles bool) ([]Info, error) {
	var entries []fs.DirEntry
	err := spare.open(0, func() (err error) {
		entries, err = os.ReadDir(dir)
		return err
	})
	if err != nil {
		return nil, classify(dir, err)
	}
	infos := make([]Info, 0, len(entries))
	for _, e := range entries {
		if !describesFiles && e.Type().IsRegular() {
			infos = append(infos, Info{Name: e.Name()})
			continue
		}
		info, err := o.Stat(filepath.Join(dir, e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed since, or a link to nowhere
		}
		if err != nil {
			return nil, err
		}
		infos = append(infos, info)
	}
	return infos, nil
}

func (osFS) Stat(name string) (Info, error) {
	st, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		if link, lerr := os.Lstat(name); lerr == nil && link.Mode()&fs.ModeSymlink != 0 { // else it has just been made
			return Info{}, fmt.Errorf("stat %s: %w", name, ErrLinkToNowhere)
		}
	}
	if err != nil {
		return Info{}, classify(name, err)
	}
	info := Info{Name: filepath.Base(name), Size: st.Size(), Dir: st.IsDir(), ModTime: st.ModTime()}
	if sys, ok := st.Sys().(*syscall.Stat_t); ok {
		info.ID = sys.Ino
	}
	return info, nil
}

func (osFS) Rename(oldName, newName string) error {
	return classify(newName, os.Rename(oldName, newName))
}

func (osFS) Remove(name string) error { return classify(name, os.Remove(name)) }

func (osFS) RemoveAll(name string) error { return classify(name, os.RemoveAll(name)) }

func (osFS) SyncDir(dir string) error {
	d, err := openFile(dir, os.O_RDONLY, 0, 0)
	// What shall be durable was done already: better late than not at all.
	for end := time.Now().Add(syncWait); noDescriptor(err) && time.Now().Before(end); d, err = openFile(dir, os.O_RDONLY, 0, 0) {
		time.Sleep(syncWait / 1000) //nolint:forbidigo // no event reports a free descriptor
	}
	if err != nil {
		return classify(dir, err)
	}
	err = d.Sync()
	if errors.Is(err, unix.EINVAL) {
		err = nil // a file system whose directories need no sync
	}
	err = errors.Join(err, d.Close())
	spare.fill()
	return classify(dir, err)
}

// Lock uses a lock of the open file description: it conflicts with the POSIX locks of a Java process and with the locks
// of other descriptions in this one, and survives that somebody closes another descriptor of the file.
func (osFS) Lock(name string) (io.Closer, error) {
	return lock(name, os.O_RDWR|os.O_CREATE, unix.F_WRLCK)
}

func (osFS) LockShared(name string) (io.Closer, error) {
	return lock(name, os.O_RDONLY, unix.F_RDLCK)
}

func lock(name string, flag int, kind int16) (io.Closer, error) {
	f, err := os.OpenFile(name, flag, 0o644)
	if err != nil {
		return nil, classify(name, err)
	}
	err = retry(func() error {
		return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind, Whence: io.SeekStart, Start: 0, Len: 1})
	})
	if err == nil {
		return heldLock{f}, nil
	}
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		err = ErrLocked.With("file", name).WithRemedy("stop the process that uses the folder, which `fuser %s` names, or choose another folder", name)
	} else {
		err = classify(name, &fs.PathError{Op: "lock", Path: name, Err: err})
	}
	return nil, errors.Join(err, f.Close())
}

// heldLock unlocks before it closes: a child process that is being started shares the file, and would keep the lock.
type heldLock struct{ f *os.File }

func (l heldLock) Close() error {
	_ = unix.FcntlFlock(l.f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK, Len: 1}) // or the close unlocks
	return l.f.Close()
}

func (osFS) FreeSpace(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := retry(func() error { return unix.Statfs(dir, &st) }); err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return freeOf(&st), nil
}

func (osFS) UsedSpace(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := retry(func() error { return unix.Statfs(dir, &st) }); err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return int64(st.Blocks-st.Bfree) * cmp.Or(st.Frsize, st.Bsize), nil
}

// freeOf returns the free bytes. They are counted in fragments, which are not always the blocks that are best written at once.
func freeOf(st *unix.Statfs_t) int64 {
	return int64(st.Bavail) * cmp.Or(st.Frsize, st.Bsize)
}

// osFile keeps raw system calls and Close apart: a descriptor that is closed too early may already be another file.
type osFile struct {
	f  *os.File
	mu sync.RWMutex // held for reading while fd is used, for writing by Close
	fd int          // -1 once closed

	alwaysWaits atomic.Bool // the file system has no read that leaves the disk out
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

func (o *osFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := o.f.WriteAt(p, off)
	return n, classify(o.f.Name(), err)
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

func (o *osFile) Size() (int64, error) {
	st, err := o.f.Stat()
	if err != nil {
		return 0, classify(o.f.Name(), err)
	}
	return st.Size(), nil
}

func (o *osFile) Truncate(size int64) error { return classify(o.f.Name(), o.f.Truncate(size)) }

func (o *osFile) Allocate(size int64) error {
	return o.do("fallocate", func(fd int) error { return allocate(fd, size) })
}

func (o *osFile) Zero(off, n int64) error {
	return o.do("zero", func(fd int) error { return zero(fd, off, n) })
}

func (o *osFile) Sync() error { return o.do("fdatasync", unix.Fdatasync) }

// InPlace knows the file systems that overwrite in place. What lies below an overlay or a network is not known.
func (o *osFile) InPlace() bool {
	var st unix.Statfs_t
	if err := o.do("fstatfs", func(fd int) error { return unix.Fstatfs(fd, &st) }); err != nil {
		return false
	}
	switch uint32(st.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC:
		return true
	}
	return false
}

func (o *osFile) Map(size int64, write bool) (Mapping, error) {
	m := &osMapping{file: o, name: o.f.Name(), write: write}
	err := o.do("mmap", func(fd int) error {
		var err error
		m.mem, err = mmap(fd, size, write)
		return err
	})
	if err != nil {
		return nil, err
	}
	return m, nil
}

func (o *osFile) Fd() (uintptr, bool) {
	o.mu.RLock()
	defer o.mu.RUnlock()
	if o.fd < 0 {
		return 0, false
	}
	return uintptr(o.fd), true
}

func (o *osFile) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.fd = -1
	err := o.f.Close()
	spare.fill()
	return classify(o.f.Name(), err)
}

// osMapping is closed by its owner, who knows that the bytes are not used any more.
type osMapping struct {
	file  *osFile
	name  string
	write bool
	mem   []byte // nil once closed
}

func (m *osMapping) Bytes() []byte { return m.mem }

func (m *osMapping) Populate(off, n int64) error {
	if m.mem == nil {
		return &fs.PathError{Op: "populate", Path: m.name, Err: fs.ErrClosed}
	}
	if !m.write {
		return &fs.PathError{Op: "populate", Path: m.name, Err: unix.EACCES}
	}
	if err := populate(m.mem, off, n); err != nil {
		return classify(m.name, &fs.PathError{Op: "populate", Path: m.name, Err: err})
	}
	return nil
}

func (m *osMapping) Blank(off, n int64) error { return m.replace(-1, off, n) }

func (m *osMapping) Restore(off, n int64) error {
	return m.file.do("mmap", func(fd int) error { return m.replace(fd, off, n) })
}

// replace maps the pages of [off, off+n) anew, from fd or as zeros.
func (m *osMapping) replace(fd int, off, n int64) error {
	if m.mem == nil {
		return &fs.PathError{Op: "mmap", Path: m.name, Err: fs.ErrClosed}
	}
	if err := remap(m.mem, fd, off, n, m.write); err != nil {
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

// classify makes the errors of this package of what is used up; nil stays nil.
func classify(name string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return ErrNoSpace.With("file", name).Wrap(err).WithRemedy("free space on the disk, or raise the quota")
	case noDescriptor(err):
		return ErrNoDescriptor.With("file", name).Wrap(err)
	case errors.Is(err, unix.ENOMEM):
		return ErrNoMemory.With("file", name).Wrap(err)
	}
	return err
}

// retry repeats a system call that a signal interrupted.
func retry(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
