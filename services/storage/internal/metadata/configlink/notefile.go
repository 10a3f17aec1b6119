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
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/protofile"
)

const (
	noteName = "tandem/tables"
	// saveOffsetsEvery spares the disk a sync for each note while consumers commit.
	saveOffsetsEvery = 10 * time.Second
)

// noteFile keeps the note over restarts; see FORMAT.md.
type noteFile = protofile.File[*storagev1.TablesNote]

// openNoteFile reads the note. A storage starts without one that cannot be read, as its peers have it too.
func openNoteFile(fsys vfs.FS, root string, log *slog.Logger) *noteFile {
	f := &noteFile{FS: fsys, Path: filepath.Join(root, noteName)}
	if err := f.Load(&storagev1.TablesNote{}); err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the note of the leader's tables cannot be read", "file", f.Path, "error", err)
	}
	return f
}

// isSaveDue reports whether a note is to be saved now.
func (l *Link) isSaveDue(now time.Time, note *storagev1.TablesNote) bool {
	is, was := note.GetVersions(), l.file.Saved.GetVersions()
	return now.Sub(l.savedAt) >= saveOffsetsEvery || note.GetUnfollowed() != l.file.Saved.GetUnfollowed() ||
		!proto.Equal(is.GetTopics(), was.GetTopics()) || !proto.Equal(is.GetGroups(), was.GetGroups()) ||
		!proto.Equal(is.GetAccounts(), was.GetAccounts()) ||
		!proto.Equal(is.GetConfirmedOffsets(), was.GetConfirmedOffsets())
}

// write saves a note that is new. After a failure, as on a full disk, the note holds in memory.
func (l *Link) write(now time.Time, note *storagev1.TablesNote) error {
	if note == nil || note == l.file.Saved {
		return nil
	}
	err := l.file.Save(note)
	if err == nil {
		l.savedAt = now
	} else if !l.saveFailing {
		l.o.Log.Warn("the note of the leader's tables is not saved", "file", l.file.Path, "error", err)
	}
	l.saveFailing = err != nil
	return err
}

// saveNotes keeps the file up to date until ctx ends. It runs beside the probes, which a slow disk must not delay.
func (l *Link) saveNotes(ctx context.Context) {
	for backoff.Sleep(ctx, probeEvery) {
		_ = l.Save(ctx) // The failure is logged, and the next round tries again.
	}
	if l.saving.Acquire(context.WithoutCancel(ctx)) == nil {
		defer l.saving.Release()
		_ = l.write(time.Now(), l.Note()) // The failure is logged.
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
	if now, note := time.Now(), l.Note(); l.isSaveDue(now, note) {
		return l.write(now, note)
	}
	return nil
}
