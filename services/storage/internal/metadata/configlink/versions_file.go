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
	versionsFileName = "tandem/tables"
	// saveOffsetsEvery spares the disk a sync for each new version of the consumer offsets.
	saveOffsetsEvery = 10 * time.Second
)

// versionsFile keeps the committed versions over restarts; see FORMAT.md.
type versionsFile = protofile.File[*storagev1.TablesNote]

// openVersionsFile reads the committed versions. A storage starts even if it cannot, as its peers have them too.
func openVersionsFile(fsys vfs.FS, root string, log *slog.Logger) *versionsFile {
	f := &versionsFile{FS: fsys, Path: filepath.Join(root, versionsFileName)}
	if err := f.Load(&storagev1.TablesNote{}); err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the note of the leader's tables cannot be read", "file", f.Path, "error", err)
	}
	return f
}

// isSaveDue reports whether the committed versions are to be saved now.
func (l *Link) isSaveDue(now time.Time, committed *storagev1.TablesNote) bool {
	is, was := committed.GetVersions(), l.versionsFile.LastSaved.GetVersions()
	return now.Sub(l.versionsSavedAt) >= saveOffsetsEvery ||
		committed.GetUnfollowed() != l.versionsFile.LastSaved.GetUnfollowed() ||
		!proto.Equal(is.GetTopics(), was.GetTopics()) || !proto.Equal(is.GetGroups(), was.GetGroups()) ||
		!proto.Equal(is.GetAccounts(), was.GetAccounts()) ||
		!proto.Equal(is.GetConfirmedOffsets(), was.GetConfirmedOffsets())
}

// writeVersions saves versions that are new. After a failure, as on a full disk, they still hold in memory.
func (l *Link) writeVersions(now time.Time, committed *storagev1.TablesNote) error {
	if committed == nil || committed == l.versionsFile.LastSaved {
		return nil
	}
	err := l.versionsFile.Save(committed)
	if err == nil {
		l.versionsSavedAt = now
	} else if !l.saveFailing {
		l.opts.Log.Warn("the note of the leader's tables is not saved", "file", l.versionsFile.Path, "error", err)
	}
	l.saveFailing = err != nil
	return err
}

// runSaver keeps the file up to date until ctx ends. It runs beside the probes, which a slow disk must not delay.
func (l *Link) runSaver(ctx context.Context) {
	for backoff.Sleep(ctx, probeEvery) {
		_ = l.SaveVersions(ctx) // The failure is logged, and the next round tries again.
	}
	if l.saveLock.Acquire(context.WithoutCancel(ctx)) == nil {
		defer l.saveLock.Release()
		_ = l.writeVersions(time.Now(), l.LatestCommittedVersions()) // The failure is logged.
	}
}

// SaveVersions returns nil when the disk has the committed versions, apart from the version of the consumer offsets.
// Callers that wait at the same time share one write.
func (l *Link) SaveVersions(ctx context.Context) error {
	if l.versionsFile == nil {
		return nil
	}
	if err := l.saveLock.Acquire(ctx); err != nil {
		return err
	}
	defer l.saveLock.Release()
	if now, committed := time.Now(), l.LatestCommittedVersions(); l.isSaveDue(now, committed) {
		return l.writeVersions(now, committed)
	}
	return nil
}
