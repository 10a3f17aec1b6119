package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// openFlags are the flags that OpenFile takes.
const openFlags = os.O_RDONLY | os.O_WRONLY | os.O_RDWR | os.O_CREATE | os.O_EXCL | os.O_TRUNC

// syncWait is how long the sync of a folder waits for a descriptor.
const syncWait = 10 * time.Second

var errUnsupported = errdefs.New(errdefs.FailedPrecondition, "SYSTEM_UNSUPPORTED", "the system lacks a feature").
	WithRemedy("use Linux 3.15 or newer, and keep the data on ext4, XFS or btrfs")

// OS returns the file system of the machine.
func OS() FS { return osFS{} }

type osFS struct{}

func (osFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	keep := sparesKept
	if flag&Brief != 0 {
		flag, keep = flag&^Brief, 0
	}
	if flag&^openFlags != 0 {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EINVAL}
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
		if e.IsDir() && e.Name() == "lost+found" { // Any directory may be the top of a volume, and only root may enter it.
			continue
		}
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
	return Info{Name: filepath.Base(name), Size: st.Size(), Dir: st.IsDir(), ModTime: st.ModTime(), ID: inode(st)}, nil
}

func (osFS) Rename(oldName, newName string) error {
	return classify(newName, os.Rename(oldName, newName))
}

func (osFS) Remove(name string) error { return classify(name, os.Remove(name)) }

func (osFS) RemoveAll(name string) error { return classify(name, os.RemoveAll(name)) }

func (osFS) SyncDir(dir string) error {
	if runtime.GOOS == "windows" { // It cannot sync a directory.
		return nil
	}
	d, err := openFile(dir, os.O_RDONLY, 0, 0)
	// What shall be durable was done already: better late than not at all.
	for end := time.Now().Add(syncWait); noDescriptor(err) && time.Now().Before(end); d, err = openFile(dir, os.O_RDONLY, 0, 0) {
		time.Sleep(syncWait / 1000) //nolint:forbidigo // no event reports a free descriptor
	}
	if err != nil {
		return classify(dir, err)
	}
	err = d.Sync()
	if errors.Is(err, syscall.EINVAL) {
		err = nil // a file system whose directories need no sync
	}
	err = errors.Join(err, d.Close())
	spare.fill()
	return classify(dir, err)
}

func (osFS) Lock(name string) (io.Closer, error) { return lock(name, os.O_RDWR|os.O_CREATE, true) }

func (osFS) LockShared(name string) (io.Closer, error) { return lock(name, os.O_RDONLY, false) }

func lock(name string, flag int, exclusive bool) (io.Closer, error) {
	f, err := os.OpenFile(name, flag, FileMode)
	if err != nil {
		return nil, classify(name, err)
	}
	switch err = retry(func() error { return tryLock(f, exclusive) }); {
	case err == nil:
		return heldLock{f}, nil
	case isLockConflict(err):
		err = ErrLocked.With("file", name).
			WithRemedy("stop the process that uses the folder, which `fuser %s` names, or choose another folder", name)
	case errors.Is(err, syscall.EINVAL), errors.Is(err, syscall.ENOLCK), errors.Is(err, errors.ErrUnsupported):
		err = errUnsupported.WithMsg("the kernel or the file system cannot lock a file (F_OFD_SETLK)").
			With("file", name).Wrap(err)
	default:
		err = classify(name, &fs.PathError{Op: "lock", Path: name, Err: err})
	}
	return nil, errors.Join(err, f.Close())
}

// heldLock unlocks before it closes: a child process that is being started shares the file, and would keep the lock.
type heldLock struct{ f *os.File }

func (l heldLock) Close() error {
	_ = unlock(l.f) // After a failure, the close unlocks.
	return l.f.Close()
}

func (osFS) FreeSpace(dir string) (int64, error) {
	free, _, err := space(dir)
	return free, err
}

func (osFS) UsedSpace(dir string) (int64, error) {
	_, used, err := space(dir)
	return used, err
}

func space(dir string) (free, used int64, err error) {
	err = retry(func() (err error) {
		free, used, err = diskSpace(dir)
		return err
	})
	if err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return free, used, nil
}

// osFile keeps raw system calls and Close apart: a descriptor that is closed too early may already be another file.
type osFile struct {
	f  *os.File
	mu sync.RWMutex // held for reading while fd is used, for writing by Close
	fd int          // -1 once closed

	// lacksReservation says that Allocate could only set the length.
	lacksReservation atomic.Bool

	cacheReader // has the state of ReadAt
}

func (o *osFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := o.f.WriteAt(p, off)
	return n, classify(o.f.Name(), err)
}

func (o *osFile) Size() (int64, error) {
	st, err := o.f.Stat()
	if err != nil {
		return 0, classify(o.f.Name(), err)
	}
	return st.Size(), nil
}

func (o *osFile) Truncate(size int64) error { return classify(o.f.Name(), o.f.Truncate(size)) }

// extendWithoutReservation is Allocate where blocks cannot be reserved. To write zeros instead would hold up all sends
// for seconds. The file is no longer InPlace, so a full disk fails a later write.
func (o *osFile) extendWithoutReservation(size int64) error {
	o.lacksReservation.Store(true)
	if length, err := o.Size(); err != nil || length >= size {
		return err
	}
	return o.Truncate(size)
}

// zeroByWriting is Zero without the kernel's help. It writes only where the file has other bytes, so holes stay holes.
func (o *osFile) zeroByWriting(off, n int64) error {
	if off < 0 || n < 0 {
		return &fs.PathError{Op: "zero", Path: o.f.Name(), Err: syscall.EINVAL}
	}
	const step = 256 << 10
	length, err := o.Size()
	found, zeros := make([]byte, min(n, step)), make([]byte, min(n, step))
	end := min(off+n, length)
	for end = min(end, DataEnd(o, end)); err == nil && off < end; off += step {
		size := min(step, end-off)
		if _, err = o.ReadAt(found[:size], off); err == nil && !bytes.Equal(found[:size], zeros[:size]) {
			_, err = o.WriteAt(zeros[:size], off)
		}
	}
	return err
}

func (o *osFile) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.fd = -1
	err := o.f.Close()
	spare.fill()
	return classify(o.f.Name(), err)
}

// classify makes the errors of this package of what is used up; nil stays nil.
func classify(name string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return ErrNoSpace.With("file", name).Wrap(err).WithRemedy("free space on the disk, or raise the quota")
	case noDescriptor(err):
		return ErrNoDescriptor.With("file", name).Wrap(err)
	case errors.Is(err, syscall.ENOMEM):
		return ErrNoMemory.With("file", name).Wrap(err)
	}
	return err
}

func noDescriptor(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// retry repeats a system call that a signal interrupted.
func retry(call func() error) error {
	for {
		if err := call(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}
