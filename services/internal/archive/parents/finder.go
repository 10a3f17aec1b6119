package parents

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// renewAfter is the age in milliseconds from which a pin is replaced.
const renewAfter = 12 * int64(time.Hour/time.Millisecond)

// ErrUnknown is returned to a node without the file, until a master has begun the group's archive.
var ErrUnknown = errdefs.New(errdefs.Unavailable, "ARCHIVE_NOT_BEGUN", "no master has written to the archive yet").
	WithRetry(time.Second).WithRemedy("give the master the same archive.url; `tandemctl status` says what it lacks")

// ErrFails wraps the failure of a request for a parent's objects.
var ErrFails = errdefs.New(errdefs.Unavailable, "ARCHIVE_PARENT_FAILS",
	"the archive from which this broker group was restored fails, so consumers wait for the messages that only it has").
	WithRetry(time.Second).WithRemedy("make it reachable, or copy that log's objects into this group's archive; " +
	"`tandemctl archive unpin` gives these messages up")

// ErrReadOnly is a parent that can be read, and refuses a pin.
var ErrReadOnly = errdefs.New(errdefs.PermissionDenied, "ARCHIVE_PARENT_READ_ONLY",
	"the archive from which this broker group was restored cannot be pinned").
	WithRemedy("allow writes there if its broker group still runs, or its old messages expire by that group's settings")

var errDamagedFile = ErrDamaged.
	WithRemedy("put the original back, or delete the file to give up the messages from before the restore")

func (p Parent) failure(err error) error {
	if err == nil {
		return nil
	}
	return ErrFails.With("url", p.URL).With("log", p.Log).Wrap(err)
}

// Memory keeps the list that a node has last seen. It travels with the node's log.
type Memory interface {
	// ParentArchives returns the encoded list, or nothing.
	ParentArchives() []byte
	SetParentArchives(logID uint64, list []byte)
}

// Finder finds the parents of a node's log. All methods may be called concurrently.
type Finder struct {
	// Memory may be set before the first call.
	Memory Memory

	own    bucket.Bucket
	config bucket.Config
	fs     vfs.FS
	// The two files are those that a restore may have left.
	file, originFile string

	mu     sync.Mutex
	others map[string]bucket.Bucket // by their noted addresses
}

// NewFinder returns the Finder of a node with a folder, and with an archive that was opened with a configuration. Other
// addresses are opened with the same credentials. It makes no request.
func NewFinder(own bucket.Bucket, config bucket.Config, fsys vfs.FS, folder string) *Finder {
	return &Finder{
		own: own, config: config, fs: fsys, file: filepath.Join(folder, File), others: map[string]bucket.Bucket{},
		originFile: filepath.Join(folder, OriginFile),
	}
}

// Close closes the buckets that the Finder has opened.
func (f *Finder) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, b := range f.others {
		b.Close()
	}
}

// Found is a parent with its archive, which is empty if its objects have been deleted.
type Found struct {
	Parent
	Archive *remote.Archive
}

// Find returns the parents of a log, oldest first. Without any, it takes two listings.
func (f *Finder) Find(ctx context.Context, own remote.Log) ([]Found, error) {
	local, unread := f.local(own) // This fills the Memory even while the bucket fails.
	a := remote.New(f.own, own)
	begun, err := Exists(ctx, a) // The list is written before the first epoch, so it is looked for afterwards.
	if err != nil {
		return nil, err
	}
	list, published, err := Read(ctx, a)
	if errors.Is(err, bucket.ErrCold) && (local != nil || f.remembers()) { // The list is as old as the restore.
		list, published, err = local, false, unread
	} else if !published && err == nil {
		origin, _ := f.origin() // Publish reports a failure.
		if list, err = local, unread; err == nil && (list == nil || origin != Origin{}) && !begun {
			err = ErrUnknown
		}
	}
	if err != nil {
		return nil, err
	}
	if published {
		f.remember(own, list)
	}
	var found []Found
	for _, p := range list {
		a, err := f.open(ctx, p)
		if err != nil {
			return nil, p.failure(err)
		}
		found = append(found, Found{p, a})
	}
	return found, nil
}

// remembers reports whether the node remembers a list, which may be an empty one.
func (f *Finder) remembers() bool { return f.Memory != nil && len(f.Memory.ParentArchives()) > 0 }

func (f *Finder) remember(own remote.Log, list []Parent) {
	if f.Memory != nil {
		f.Memory.SetParentArchives(own.ID, Encode(list))
	}
}

// local returns the list that the node remembers, or else the one that a restore has left in its folder, or nil.
func (f *Finder) local(own remote.Log) ([]Parent, error) {
	if f.Memory != nil {
		if remembered := f.Memory.ParentArchives(); len(remembered) > 0 {
			if list, err := Parse(remembered); !names(list, own) {
				return list, err
			}
		}
	}
	data, _, err := durable.ReadChecked(f.fs, f.file)
	var list []Parent
	if err == nil {
		list, err = Parse(data)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), names(list, own): // A restored folder may have joined its parent's group.
		return nil, nil
	case errors.Is(err, durable.ErrCorrupt), errors.Is(err, ErrDamaged):
		return nil, errDamagedFile.With("file", f.file)
	case err == nil:
		f.remember(own, list)
	}
	return list, err
}

func (f *Finder) open(ctx context.Context, p Parent) (*remote.Archive, error) {
	near := remote.New(f.own, p.Log)
	if here, err := Exists(ctx, near); err != nil || here || p.URL == "" || p.URL == f.config.Portable() {
		return near, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	b := f.others[p.URL]
	if b == nil {
		var err error
		if b, err = f.config.OpenOther(p.URL); err != nil {
			return nil, err
		}
		f.others[p.URL] = b
	}
	return remote.New(b, p.Log), nil
}

// Publish copies the node's list into the archive of its log, unless that has one. For a folder with an [Origin],
// it first searches the bucket for the parents. With neither, it makes no request. The epoch is the log's first.
func (f *Finder) Publish(ctx context.Context, own remote.Log, first epochs.Key, now int64) error {
	list, unread := f.local(own)
	var origin Origin
	if givenUp := list == nil && f.remembers(); unread == nil && !givenUp {
		origin, unread = f.origin()
	}
	if list == nil && unread == nil && origin == (Origin{}) {
		return nil
	}
	a := remote.New(f.own, own)
	if n, err := newest(ctx, a); err != nil || n.Kind != "" {
		return err
	} else if unread != nil {
		return unread
	}
	if origin != (Origin{}) {
		switch found, err := f.search(ctx, own, origin); {
		case found != nil:
			list = found
		case err != nil, list == nil:
			return err
		}
	}
	_, _, err := a.Write(ctx, archive.Name{Kind: archive.KindParents, Epoch: first, Time: now}, Encode(list))
	return err
}

// GiveUp notes in a log's list that the objects which its parents lack in some ranges will not come back. The parents'
// archives stay as they are, since their broker groups may still run.
func (f *Finder) GiveUp(ctx context.Context, own remote.Log, missing []archive.Range, now int64) error {
	a := remote.New(f.own, own)
	list, _, err := Read(ctx, a)
	var changed bool
	for i, p := range list {
		for _, r := range missing {
			if p.Overlaps(r) {
				list[i].GivenUp, changed = append(list[i].GivenUp, p.Intersect(r)), true
			}
		}
	}
	if changed {
		_, err = replace(ctx, a, list, now)
	}
	return err
}

// Pin makes sure that a parent has a recent pin of the log with a first epoch, and removes that log's older pins. A
// parent whose objects have been deleted gets none. It returns [ErrFails] or [ErrReadOnly].
func (p Found) Pin(ctx context.Context, first epochs.Key, now int64) error {
	if exists, err := Exists(ctx, p.Archive); err != nil || !exists {
		return p.failure(err)
	}
	pins, err := pinsOf(ctx, p.Archive, first.ID)
	if err != nil || slices.ContainsFunc(pins, func(n archive.Name) bool { return now-n.Time < renewAfter }) {
		return p.failure(err)
	}
	switch _, _, err := p.Archive.Write(ctx, archive.Pin(first, p.To, now), nil); {
	case errors.Is(err, bucket.ErrDenied):
		return ErrReadOnly.With("url", p.URL).With("log", p.Log)
	case err != nil:
		return p.failure(err)
	}
	_ = remove(ctx, p.Archive, pins) // Otherwise they lapse.
	return nil
}
