package events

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

// FileName is the journal's file within the storage's folder.
const FileName = "tandem/events"

const (
	// majorDelay lets the first sends of a new master have the disk, before its event is saved.
	majorDelay = 200 * time.Millisecond
	// minorDelay bounds the writes that a flapping slave causes. It is also the pause after a failed save.
	minorDelay = 5 * time.Second
	// spareSpace is what a save leaves free at least, because an election has to save promises on the same disk.
	spareSpace = 1 << 20
)

// File keeps a Journal on the disk.
type File struct {
	journal *Journal
	fsys    vfs.FS
	path    string
	log     *slog.Logger
	failing bool // The last save has failed.
}

// OpenFile adds the saved events of the storage in root to j. A file that cannot be read is no error, as the node can
// serve without it, and gets the events from its peers.
func OpenFile(j *Journal, fsys vfs.FS, root string, log *slog.Logger) *File {
	f := &File{journal: j, fsys: fsys, path: filepath.Join(root, FileName), log: log}
	var saved storagev1.SavedEvents
	data, _, err := durable.ReadChecked(fsys, f.path)
	if err == nil {
		err = proto.Unmarshal(data, &saved)
	}
	switch {
	case err == nil:
		j.add(saved.GetEvents()...)
	case !errors.Is(err, fs.ErrNotExist):
		log.Warn("the saved events cannot be read, and will be replaced", "error", err)
	}
	j.takeChanges()
	return f
}

// takeChanges withdraws the wake-ups, and reports whether there was one.
func (j *Journal) takeChanges() (changed bool) {
	for {
		select {
		case <-j.changed:
		case <-j.majorAdded:
		default:
			return changed
		}
		changed = true
	}
}

// Run saves new events until ctx ends, and then once more.
func (f *File) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		changed := f.awaitSave(ctx)
		if f.journal.takeChanges() || changed {
			f.save()
		}
	}
	if f.journal.takeChanges() {
		f.save()
	}
	return nil
}

// awaitSave waits until a save is due or ctx has ended. It reports whether it has seen a change.
func (f *File) awaitSave(ctx context.Context) bool {
	select {
	case <-f.journal.changed:
	case <-ctx.Done():
		return false
	}
	select {
	case <-f.journal.majorAdded:
		backoff.Sleep(ctx, majorDelay)
	case <-time.After(minorDelay):
	case <-ctx.Done():
	}
	return true
}

// save tries again later if it fails. That is safe also after a failed sync, as each try writes a new file.
func (f *File) save() {
	err := f.write()
	if err != nil {
		f.journal.changed.Send()
		if !f.failing {
			f.log.Warn("the events cannot be saved, and stay in memory", "error", err)
		}
	}
	f.failing = err != nil
}

func (f *File) write() error {
	entries, _ := f.journal.entries()
	data, err := proto.Marshal(&storagev1.SavedEvents{Events: eventsOf(entries)})
	if err != nil {
		return err
	}
	// The file and its backup are both written anew.
	if free, err := f.fsys.FreeSpace(filepath.Dir(f.path)); err == nil && free < 2*int64(len(data))+spareSpace {
		return vfs.ErrNoSpace
	}
	return durable.WriteChecked(f.fsys, f.path, data)
}
