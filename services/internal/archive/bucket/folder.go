package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	// markerName shows that the folder is mounted. Puts write into incomingName first. No cluster has these names,
	// as its dots are escaped.
	markerName   = "tandem.archive"
	incomingName = "incoming.tmp"
	// maxCalls bounds the threads and the data that a frozen disk holds.
	maxCalls = 8
)

// folder is a bucket with a file for each object.
type folder struct {
	fs      vfs.FS
	root    string
	timeout time.Duration
	calls   chan struct{}
	// marked is set once the marker must exist.
	marked atomic.Bool
	// swept is the hour since 1970 in which the remains of crashed puts were last removed.
	swept atomic.Int64
	// synced has the folders whose names this process has made durable.
	synced sync.Map
}

func newFolder(root string, c Config) *folder {
	f := &folder{fs: c.FS, root: root, timeout: c.Timeout, calls: make(chan struct{}, maxCalls)}
	f.marked.Store(c.Used)
	return f
}

// call runs op in a goroutine, because a call to a frozen disk cannot be interrupted. It checks the folder afterwards,
// as the answer of one that has vanished means nothing.
func call[T any](ctx context.Context, f *folder, op func(context.Context, limit) (T, error)) (T, error) {
	ctx, l := newLimit(ctx, f.timeout)
	defer l.end()
	var value, none T
	if ctx.Err() != nil {
		return none, context.Cause(ctx)
	}
	select {
	case f.calls <- struct{}{}:
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
	done := make(chan error, 1)
	go func() {
		defer func() { <-f.calls }()
		err := f.present()
		if err == nil {
			value, err = op(ctx, l)
			if gone := f.present(); gone != nil {
				err = gone
			}
		}
		done <- err
	}()
	select {
	case err := <-done:
		return value, f.explain(err)
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}

func (f *folder) present() error {
	marked := f.marked.Load()
	if info, err := f.fs.Stat(f.root); errors.Is(err, fs.ErrNotExist) || err == nil && !info.Dir {
		return ErrNoBucket.WithMsg("the folder of the archive does not exist").With("folder", f.root).
			WithRemedy("mount or create it, or correct the address of the archive")
	} else if err != nil {
		return err
	}
	_, err := f.fs.Stat(filepath.Join(f.root, markerName))
	switch {
	case err == nil:
		f.marked.Store(true)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case marked:
		return ErrNoBucket.WithMsg("the folder of the archive is not mounted, or was emptied").With("folder", f.root).
			WithRemedy("mount it; to begin a new archive there, create an empty file %s in it", markerName)
	}
	return nil
}

func (f *folder) explain(err error) error {
	switch {
	case err == nil, strings.HasPrefix(errdefs.ReasonOf(err), "ARCHIVE_"),
		errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, vfs.ErrNoSpace):
		return ErrFull.With("folder", f.root)
	case errors.Is(err, fs.ErrPermission):
		return ErrDenied.WithMsg("the folder of the archive refuses this user").Wrap(err).
			WithRemedy("change the owner or the permissions of the folder")
	}
	return ErrUnavailable.Wrap(err)
}

func (f *folder) Put(ctx context.Context, key string, data []byte) error {
	_, err := call(ctx, f, func(ctx context.Context, l limit) (any, error) {
		l.renew(int64(len(data)))
		name, incoming := filepath.Join(f.root, key), filepath.Join(f.root, incomingName)
		if err := f.prepare(incoming, filepath.Dir(key)); err != nil {
			return nil, err
		}
		temp := filepath.Join(incoming, fmt.Sprintf("%016x", rand.Uint64()))
		err := f.write(temp, os.O_EXCL, data)
		if err == nil {
			err = context.Cause(ctx) // A disk that thaws after days must not make the put take effect.
		}
		if err == nil {
			err = f.fs.Rename(temp, name)
		}
		if err != nil {
			_ = f.fs.Remove(temp) // A later sweep removes it otherwise.
			return nil, err
		}
		return nil, errors.Join(f.fs.SyncDir(filepath.Dir(name)), f.fs.SyncDir(incoming))
	})
	return err
}

// prepare makes the marker and the folders for a put. dir is below the root.
func (f *folder) prepare(incoming, dir string) error {
	if !f.marked.Load() {
		if err := errors.Join(f.write(filepath.Join(f.root, markerName), 0, nil), f.fs.SyncDir(f.root)); err != nil {
			return err
		}
		f.marked.Store(true)
	}
	if hour := time.Now().Unix() / 3600; f.swept.Swap(hour) != hour {
		remains, _ := f.fs.ReadDir(incoming) // They only take space, so a failure does not stop the put.
		for _, r := range remains {
			if time.Since(r.ModTime) > 24*time.Hour {
				_ = f.fs.Remove(filepath.Join(incoming, r.Name))
			}
		}
	}
	target := filepath.Join(f.root, dir)
	if err := errors.Join(f.fs.MkdirAll(incoming, vfs.DirMode), f.fs.MkdirAll(target, vfs.DirMode)); err != nil {
		return err
	}
	if _, ok := f.synced.Load(dir); ok {
		return nil
	}
	// A folder that exists may be the work of another put, or of a killed process, that has not synced it.
	for above := dir; above != filepath.Dir(above); {
		above = filepath.Dir(above)
		if err := f.fs.SyncDir(filepath.Join(f.root, above)); err != nil {
			return err
		}
	}
	f.synced.Store(dir, true)
	return nil
}

func (f *folder) write(name string, flag int, data []byte) error {
	file, err := f.fs.OpenFile(name, os.O_RDWR|os.O_CREATE|vfs.Brief|flag, vfs.FileMode)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(data, 0); err == nil {
		err = file.Sync()
	}
	vfs.Uncache(file) // An object is seldom read, and the log needs the memory.
	return errors.Join(err, file.Close())
}

func (f *folder) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return call(ctx, f, func(_ context.Context, l limit) (data []byte, err error) {
		file, err := f.fs.OpenFile(filepath.Join(f.root, key), os.O_RDONLY|vfs.Brief, 0)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, ErrNoObject.With("key", key)
		} else if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, file.Close()) }()
		size, err := file.Size()
		if err != nil {
			return nil, err
		}
		if size = max(size-offset, 0); length != All {
			size = min(size, length)
		}
		if size > maxObject {
			return nil, errTooLarge.With("key", key)
		}
		l.renew(size)
		data = make([]byte, size)
		n, err := file.ReadAt(data, offset)
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return data[:n], err
	})
}

func (f *folder) Delete(ctx context.Context, key string) error {
	_, err := call(ctx, f, func(context.Context, limit) (any, error) {
		name := filepath.Join(f.root, key)
		if err := f.fs.Remove(name); errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		} else if errors.Is(err, fs.ErrPermission) {
			return nil, ErrLocked.With("key", key).
				WithRemedy("if a lock is intended, wait for its end; otherwise change the permissions of the folder")
		} else if err != nil {
			return nil, err
		}
		return nil, f.fs.SyncDir(filepath.Dir(name))
	})
	return err
}

func (f *folder) List(ctx context.Context, prefix, after string, each func(string, int64) bool) error {
	_, err := f.walk(ctx, prefix[:strings.LastIndex(prefix, "/")+1], prefix, after, each)
	return err
}

func (f *folder) Folders(ctx context.Context, parent string) (names []string, err error) {
	entries, err := call(ctx, f, func(context.Context, limit) ([]vfs.Info, error) { return f.readDir(parent) })
	for _, e := range entries {
		if e.Dir {
			names = append(names, strings.TrimSuffix(e.Name, "/"))
		}
	}
	slices.Sort(names)
	return names, err
}

// walk lists the keys below dir, which is empty or ends with a slash, and reports whether the caller wants more.
func (f *folder) walk(ctx context.Context, dir, prefix, after string, each func(string, int64) bool) (bool, error) {
	entries, err := call(ctx, f, func(context.Context, limit) ([]vfs.Info, error) { return f.readDir(dir) })
	if err != nil {
		return false, err
	}
	entries = slices.DeleteFunc(entries, func(e vfs.Info) bool {
		key := dir + e.Name
		return !strings.HasPrefix(key, prefix) || key <= after && (!e.Dir || !strings.HasPrefix(after, key))
	})
	for page := range slices.Chunk(entries, sizesAtOnce) {
		page, err := call(ctx, f, func(context.Context, limit) ([]vfs.Info, error) { return f.withSizes(dir, page) })
		more := err == nil
		for i := 0; more && i < len(page); i++ {
			if key := dir + page[i].Name; page[i].Dir {
				more, err = f.walk(ctx, key, prefix, after, each)
			} else {
				more = each(key, page[i].Size)
			}
		}
		if !more {
			return false, err
		}
	}
	return true, nil
}

// sizesAtOnce is how many files a listing looks at before it delivers them, as most listings end long before the last.
const sizesAtOnce = 256

// withSizes returns entries with the sizes of their files, and without the files that have been deleted meanwhile.
func (f *folder) withSizes(dir string, entries []vfs.Info) (found []vfs.Info, err error) {
	for _, e := range entries {
		if !e.Dir {
			if e, err = f.fs.Stat(filepath.Join(f.root, dir, e.Name)); errors.Is(err, fs.ErrNotExist) {
				continue
			} else if err != nil {
				return nil, err
			}
		}
		found = append(found, e)
	}
	return found, nil
}

// readDir returns the entries in the order of their keys. The names of folders end with a slash.
func (f *folder) readDir(dir string) ([]vfs.Info, error) {
	entries, err := vfs.ReadNames(f.fs, filepath.Join(f.root, dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	entries = slices.DeleteFunc(entries, func(e vfs.Info) bool {
		return dir == "" && (e.Name == markerName || e.Name == incomingName || e.Name == "lost+found")
	})
	for i := range entries {
		if entries[i].Dir {
			entries[i].Name += "/"
		}
	}
	slices.SortFunc(entries, func(a, b vfs.Info) int { return strings.Compare(a.Name, b.Name) })
	return entries, err
}

func (f *folder) Close() {}
