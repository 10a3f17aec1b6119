package coordinator

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
)

// file keeps the node's newest snapshot. Only Run changes it.
type file struct {
	fsys vfs.FS
	path string
	log  *slog.Logger

	newest  atomic.Pointer[snapshot]
	changes *watermark.Mark
	unsaved atomic.Bool
	// size and checksum describe what the file is known to have. A size of 0 has it written anew, as after a start or a
	// failure: its end may be torn then, or may never reach the disk.
	size     int64
	checksum uint32
	// hasRestore says that a restore has left its file beside this one.
	hasRestore bool
}

// openFile counts a file that cannot be read as none: peers or the committed offsets replace it.
func openFile(fsys vfs.FS, dir string, log *slog.Logger) *file {
	f := &file{fsys: fsys, path: filepath.Join(dir, "inflight"), log: log, changes: watermark.New(0)}
	var s *snapshot
	data, err := durable.ReadFile(fsys, f.path)
	if err == nil {
		s, err = parseSnapshot(data)
	}
	if err == nil && len(s.data) < len(data) {
		log.Info("the last changes of messages in flight were not saved completely; groups may get messages again",
			slog.String("file", f.path), slog.Int("bytes", len(data)-len(s.data)))
	}
	if err != nil {
		s = new(snapshot)
		if !errors.Is(err, fs.ErrNotExist) {
			f.unreadable(err)
		}
	}
	f.newest.Store(s)
	_, err = fsys.Stat(f.restoredPath())
	f.hasRestore = err == nil
	return f
}

func (f *file) unreadable(err error) {
	f.log.Warn("the snapshot of messages in flight cannot be read; groups may get messages again",
		slog.String("file", f.path), slog.Any("error", err))
}

func (f *file) latest() *snapshot { return f.newest.Load() }

// show shows a snapshot to peers. It need not be saved for that, as any snapshot is safe to start from.
func (f *file) show(s *snapshot) {
	if f.newest.Swap(s) != s {
		f.changes.Advance(f.changes.Load() + 1)
	}
}

// keep shows a snapshot, and saves it unless the disk is full. An error is fatal.
func (f *file) keep(s *snapshot) error {
	f.show(s)
	err := f.write(s)
	if err != nil && !vfs.IsScarce(err) {
		return fmt.Errorf("save %s: %w", f.path, err)
	}
	if was := f.unsaved.Swap(err != nil); err != nil && !was {
		f.log.Warn("messages in flight are not saved; a restart delivers more of them again", slog.Any("error", err))
	}
	return nil
}

// write appends what the file lacks of a snapshot, or replaces the file.
func (f *file) write(s *snapshot) (err error) {
	size := f.size
	f.size = 0
	continues := s.continues(size, f.checksum)
	if continues {
		err = f.writeAt(s.data[size:], size)
	}
	if !continues || errors.Is(err, fs.ErrNotExist) {
		err = durable.WriteFile(f.fsys, f.path, s.data)
	}
	if err == nil {
		f.size, f.checksum = int64(len(s.data)), s.checksum()
		f.forgetRestore(s)
	}
	return err
}

func (f *file) writeAt(b []byte, at int64) (err error) {
	out, err := f.fsys.OpenFile(f.path, os.O_RDWR|vfs.Brief, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if _, err := out.WriteAt(b, at); err != nil {
		return err
	}
	return out.Sync()
}

// retry saves what the disk had no room for.
func (f *file) retry() error {
	if !f.unsaved.Load() {
		return nil
	}
	return f.keep(f.latest())
}
