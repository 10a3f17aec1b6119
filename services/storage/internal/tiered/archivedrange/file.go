package archivedrange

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
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// File has the note in a node's folder.
const File = "tandem/archive.past"

// unknownURL stands for the address in a note that was damaged.
const unknownURL = "(unknown)"

// Options of a Keeper.
type Options struct {
	FS   vfs.FS
	Root string
	// URL is the node's archive.url in a form that other processes can use, or empty.
	URL    string
	Log    Log
	Logger *slog.Logger
}

// file is the saved note.
type file struct {
	path  string
	lock  syncx.Lock // guards saved, also during a write
	saved *storagev1.ArchivedPast
}

// Open reads the note in a node's folder, if there is one.
func Open(o Options) (*Keeper, error) {
	k := &Keeper{o: o, file: file{path: filepath.Join(o.Root, File), lock: syncx.NewLock()}}
	k.current.Store(newVersion(nil))
	note := &storagev1.ArchivedPast{}
	switch data, _, err := durable.ReadChecked(o.FS, k.file.path); {
	case errors.Is(err, fs.ErrNotExist):
		k.noteRestore()
	case err != nil && !errors.Is(err, durable.ErrCorrupt):
		return nil, err
	case err != nil || proto.Unmarshal(data, note) != nil:
		o.Logger.Warn("the note of the archived past is damaged, so all removed files count as archived",
			"file", k.file.path)
		k.Assume(unknownURL, o.Log.First())
	default:
		k.file.saved = note
		k.Learn(note)
	}
	return k, nil
}

// noteRestore notes the parents of a restored folder before its log has an epoch. An empty node may copy that log and
// become its first master, and would otherwise begin the archive without them.
func (k *Keeper) noteRestore() {
	list, _, err := durable.ReadChecked(k.o.FS, filepath.Join(k.o.Root, parents.File))
	if err == nil { // The archiver reports a file that cannot be read.
		_, err = parents.Parse(list)
	}
	if err == nil && k.o.URL != "" && len(k.o.Log.History()) == 0 {
		k.Learn(&storagev1.ArchivedPast{Url: k.o.URL, Parents: string(list)})
	}
}

// Save makes the present note durable.
func (k *Keeper) Save(ctx context.Context) error {
	return k.file.lock.Do(ctx, func() error {
		note := k.current.Load().note
		if note == k.file.saved {
			return nil
		}
		data, err := proto.Marshal(note)
		if err == nil {
			err = durable.WriteChecked(k.o.FS, k.file.path, data)
		}
		if err == nil {
			k.file.saved = note
		}
		return err
	})
}

// Run saves each change until ctx ends, so that replication does not wait for that. On a full disk, the note holds in
// memory until there is room. It returns nil.
func (k *Keeper) Run(ctx context.Context) error {
	for failing := false; ; {
		changed, last := k.Changed(), ctx.Err() != nil
		err := k.Save(context.WithoutCancel(ctx))
		if err != nil && !failing {
			k.o.Logger.WarnContext(ctx, "the note of the archived past is not saved", "file", k.file.path, "error", err)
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
