package archivedrange

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// File has the archived range in a node's folder.
const File = "tandem/archive.past"

// unknownURL replaces the archive's address if the file was damaged.
const unknownURL = "(unknown)"

// Options configure a Tracker.
type Options struct {
	FS   vfs.FS
	Root string
	// URL is the node's archive.url in a form that other processes can use, or empty.
	URL       string
	CommitLog CommitLog
	Logger    *slog.Logger
}

// Open reads the archived range from a node's folder, if it has one.
func Open(o Options) (*Tracker, error) {
	k := &Tracker{opts: o, saveLock: syncx.NewLock()}
	k.file.FS, k.file.Path = o.FS, filepath.Join(o.Root, File)
	k.current.Store(newSnapshot(nil))
	switch err := k.file.Load(&storagev1.ArchivedPast{}); {
	case errors.Is(err, fs.ErrNotExist):
		k.loadRestoredParentArchives()
	case errors.Is(err, durable.ErrCorrupt):
		o.Logger.Warn("the note of the archived past is damaged, so all removed files count as archived",
			"file", k.file.Path)
		k.AssumeArchived(unknownURL, o.CommitLog.First())
	case err != nil:
		return nil, err
	default:
		k.Adopt(k.file.LastSaved)
	}
	return k, nil
}

// loadRestoredParentArchives records the parent archives of a restored folder before its log has an epoch. An empty
// node may copy that log and become its first master, and would otherwise begin the archive without them.
func (k *Tracker) loadRestoredParentArchives() {
	list, _, err := durable.ReadChecked(k.opts.FS, filepath.Join(k.opts.Root, parents.File))
	if err == nil { // The archiver reports a file that cannot be read.
		_, err = parents.Parse(list)
	}
	if err == nil && k.opts.URL != "" && len(k.opts.CommitLog.History()) == 0 {
		k.Adopt(&storagev1.ArchivedPast{Url: k.opts.URL, Parents: string(list)})
	}
}

// Save makes the current state durable.
func (k *Tracker) Save(ctx context.Context) error {
	return k.saveLock.Do(ctx, func() error {
		if state := k.current.Load().state; state != k.file.LastSaved {
			return k.file.Save(state)
		}
		return nil
	})
}

// Run saves each change until ctx ends, so that replication does not wait for that. On a full disk, the state holds in
// memory until there is room. It returns nil.
func (k *Tracker) Run(ctx context.Context) error {
	for failing := false; ; {
		changed, last := k.Changed(), ctx.Err() != nil
		err := k.Save(context.WithoutCancel(ctx))
		if err != nil && !failing {
			k.opts.Logger.WarnContext(ctx, "the note of the archived past is not saved", "file", k.file.Path, "error", err)
		}
		if last {
			return nil //nolint:nilerr // The failure is logged, and must not fail the node's stop.
		}
		if failing = err != nil; failing {
			backoff.Sleep(ctx, time.Second)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
