package configlink

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	noteName = "tandem/tables"
	// saveOffsetsEvery spares the disk a sync for each note while consumers commit.
	saveOffsetsEvery = 10 * time.Second
)

// noteFile keeps the note over restarts; see FORMAT.md. It is not safe for concurrent use.
type noteFile struct {
	fsys vfs.FS
	path string
	log  *slog.Logger

	saved   *storagev1.TablesNote
	savedAt time.Time
	failing bool
}

// openNoteFile reads the note. A storage starts without one that cannot be read, as its peers have it too.
func openNoteFile(fsys vfs.FS, root string, log *slog.Logger) *noteFile {
	f, note := &noteFile{fsys: fsys, path: filepath.Join(root, noteName), log: log}, &storagev1.TablesNote{}
	data, _, err := durable.ReadChecked(fsys, f.path)
	if err == nil {
		err = proto.Unmarshal(data, note)
	}
	if err == nil {
		f.saved = note
	} else if !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the note of the leader's tables cannot be read", "file", f.path, "error", err)
	}
	return f
}

// due reports whether a note is to be saved now.
func (f *noteFile) due(now time.Time, note *storagev1.TablesNote) bool {
	is, was := note.GetVersions(), f.saved.GetVersions()
	return now.Sub(f.savedAt) >= saveOffsetsEvery || note.GetUnfollowed() != f.saved.GetUnfollowed() ||
		!proto.Equal(is.GetTopics(), was.GetTopics()) || !proto.Equal(is.GetGroups(), was.GetGroups()) ||
		!proto.Equal(is.GetAccounts(), was.GetAccounts()) ||
		!proto.Equal(is.GetConfirmedOffsets(), was.GetConfirmedOffsets())
}

// save writes a note that is new. After a failure, as on a full disk, the note holds in memory.
func (f *noteFile) save(now time.Time, note *storagev1.TablesNote) error {
	if note == nil || note == f.saved {
		return nil
	}
	data, err := proto.Marshal(note)
	if err == nil {
		err = durable.MkdirAll(f.fsys, filepath.Dir(f.path))
	}
	if err == nil {
		err = durable.WriteChecked(f.fsys, f.path, data)
	}
	if err == nil {
		f.saved, f.savedAt = note, now
	} else if !f.failing {
		f.log.Warn("the note of the leader's tables is not saved", "file", f.path, "error", err)
	}
	f.failing = err != nil
	return err
}

// saveNotes keeps the file up to date until ctx ends. It runs beside the probes, which a slow disk must not delay.
func (l *Link) saveNotes(ctx context.Context) {
	for backoff.Sleep(ctx, probeEvery) {
		_ = l.Save(ctx) // The file has logged the failure, and the next round tries again.
	}
	if l.saving.Acquire(context.WithoutCancel(ctx)) == nil {
		defer l.saving.Release()
		_ = l.file.save(time.Now(), l.Note()) // The file has logged the failure.
	}
}

// Save returns nil when the disk has the present note, apart from its version of the consumers' commits. Callers that
// wait at the same time share one write.
func (l *Link) Save(ctx context.Context) error {
	if l.file == nil {
		return nil
	}
	if err := l.saving.Acquire(ctx); err != nil {
		return err
	}
	defer l.saving.Release()
	if now, note := time.Now(), l.Note(); l.file.due(now, note) {
		return l.file.save(now, note)
	}
	return nil
}
