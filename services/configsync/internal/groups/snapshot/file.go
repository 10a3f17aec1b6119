package snapshot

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

// File keeps the node's newest snapshot in memory and on disk. Only one goroutine at a time may call Save, RetrySave
// and SaveRestoreFile.
type File struct {
	fsys vfs.FS
	path string
	log  *slog.Logger

	newest      atomic.Pointer[Snapshot]
	changeCount *watermark.Mark
	isUnsaved   atomic.Bool
	// savedSize and savedChecksum describe what the file is known to have. After a start or a failure the size is 0,
	// and the file is written anew, because its end may be torn or may never reach the disk.
	savedSize     int64
	savedChecksum uint32
	// hasRestoreFile says that a restore has left its file beside this one.
	hasRestoreFile atomic.Bool
	// peerRestoreFile is a peer's copy of that file, until it is saved.
	peerRestoreFile atomic.Pointer[[]byte]
}

// OpenFile reads the snapshot in a folder. A file that cannot be read counts as missing, because a peer's snapshot or
// the committed offsets replace it.
func OpenFile(fsys vfs.FS, dir string, log *slog.Logger) *File {
	f := &File{fsys: fsys, path: filepath.Join(dir, "inflight"), log: log, changeCount: watermark.New(0)}
	var s *Snapshot
	data, err := durable.ReadFile(fsys, f.path)
	if err == nil {
		s, err = Parse(data)
	}
	if err == nil && len(s.Data) < len(data) {
		log.Info("the last changes of messages in flight were not saved completely; groups may get messages again",
			slog.String("file", f.path), slog.Int("bytes", len(data)-len(s.Data)))
	}
	if err != nil {
		s = new(Snapshot)
		if !errors.Is(err, fs.ErrNotExist) {
			f.WarnUnreadable(err)
		}
	}
	f.newest.Store(s)
	_, err = fsys.Stat(f.restoreFilePath())
	f.hasRestoreFile.Store(err == nil)
	return f
}

// WarnUnreadable logs that a snapshot cannot be read.
func (f *File) WarnUnreadable(err error) {
	f.log.Warn("the snapshot of messages in flight cannot be read; groups may get messages again",
		slog.String("file", f.path), slog.Any("error", err))
}

// Latest returns the newest snapshot, which may not be saved yet. It is never nil.
func (f *File) Latest() *Snapshot { return f.newest.Load() }

// ChangeCount counts how often the result of Latest has changed.
func (f *File) ChangeCount() *watermark.Mark { return f.changeCount }

// IsUnsaved reports whether the disk had no room for the newest snapshot.
func (f *File) IsUnsaved() bool { return f.isUnsaved.Load() }

// publish makes a snapshot visible to peers. It need not be saved first, because any snapshot is safe to start from.
func (f *File) publish(s *Snapshot) {
	if f.newest.Swap(s) != s {
		f.changeCount.Advance(f.changeCount.Load() + 1)
	}
}

// Save makes a snapshot the newest one, and saves it unless the disk is full. An error is fatal.
func (f *File) Save(s *Snapshot) error {
	f.publish(s)
	err := f.write(s)
	if err != nil && !vfs.IsScarce(err) {
		return fmt.Errorf("save %s: %w", f.path, err)
	}
	if was := f.isUnsaved.Swap(err != nil); err != nil && !was {
		f.log.Warn("messages in flight are not saved; a restart delivers more of them again", slog.Any("error", err))
	}
	return nil
}

// write appends what the file lacks of a snapshot, or replaces the file.
func (f *File) write(s *Snapshot) (err error) {
	size := f.savedSize
	f.savedSize = 0
	continues := s.HasPrefix(size, f.savedChecksum)
	if continues {
		err = durable.WriteAt(f.fsys, f.path, s.Data[size:], size)
	}
	if !continues || errors.Is(err, fs.ErrNotExist) {
		err = durable.WriteFile(f.fsys, f.path, s.Data)
	}
	if err == nil {
		f.savedSize, f.savedChecksum = int64(len(s.Data)), s.Checksum()
		f.removeRestoreFile(s)
	}
	return err
}

// RetrySave saves the newest snapshot if the disk had no room for it before.
func (f *File) RetrySave() error {
	if !f.isUnsaved.Load() {
		return nil
	}
	return f.Save(f.Latest())
}
