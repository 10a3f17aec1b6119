package coordinator

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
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
}

// openFile counts a file that cannot be read as none: peers or the committed offsets replace it.
func openFile(fsys vfs.FS, dir string, log *slog.Logger) *file {
	f := &file{fsys: fsys, path: filepath.Join(dir, "inflight"), log: log, changes: watermark.New(0)}
	var s *snapshot
	data, err := durable.ReadFile(fsys, f.path)
	if err == nil {
		s, _, err = parseSnapshot(data)
	}
	if err != nil {
		s = new(snapshot)
		if !errors.Is(err, fs.ErrNotExist) {
			f.unreadable(err)
		}
	}
	f.newest.Store(s)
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
	err := durable.WriteFile(f.fsys, f.path, s.data)
	if err != nil && !vfs.IsScarce(err) {
		return fmt.Errorf("save %s: %w", f.path, err)
	}
	if was := f.unsaved.Swap(err != nil); err != nil && !was {
		f.log.Warn("messages in flight are not saved; a restart delivers more of them again", slog.Any("error", err))
	}
	return nil
}

// retry saves what the disk had no room for.
func (f *file) retry() error {
	if !f.unsaved.Load() {
		return nil
	}
	return f.keep(f.latest())
}
