package waiting

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// Dir is the folder of the index, within the storage's folder.
const Dir = "tandem/waiting"

// maxClaims bounds the claims that wait for Table.Resolve.
const maxClaims = 1 << 17

// Options of an Index.
type Options struct {
	Rules Rules
	// Start returns the offset of a record, or the log's end, before which the log has no waiting record.
	Start func() int64
	Log   *slog.Logger
}

// Index is the derived.Index that keeps a Table. Only Table and Earlier may be called concurrently.
type Index struct {
	o       Options
	files   entryFiles
	table   atomic.Pointer[Table]
	earlier [2]syncx.Wakeup

	log          derived.Records
	events       []event
	last         recordIdentity // zero: not known
	claims       int
	dirty        map[string]bool // files that are not synced
	previous     map[string]bool // files that the last snapshot needs
	nextSnapshot int             // an index into snapshotNames
}

// New makes the index of the storage in the folder root. It makes no file before a record waits.
func New(fsys vfs.FS, root string, o Options) *Index {
	x := &Index{
		o: o, files: entryFiles{fs: fsys, dir: filepath.Join(root, filepath.FromSlash(Dir))},
		earlier: [2]syncx.Wakeup{syncx.NewWakeup(), syncx.NewWakeup()},
	}
	x.table.Store(newTable(x.files))
	return x
}

// Table returns the present table, which may be far behind the log: see derived.Feed.Read.
func (x *Index) Table() *Table { return x.table.Load() }

// Earlier signals, to one receiver, that Table().Next(task) may have become less.
func (x *Index) Earlier(task Task) <-chan struct{} { return x.earlier[task] }

// Resume implements derived.Index.
func (x *Index) Resume(_ context.Context, log derived.Records) (_ int64, err error) {
	x.log, x.events, x.last, x.dirty = log, nil, recordIdentity{}, map[string]bool{}
	var t *Table
	if !errors.Is(x.Table().fail(derived.ErrIndexBehind), derived.ErrIndexDamaged) {
		if t, err = x.load(Never); err != nil {
			return 0, err
		}
	}
	if t != nil && t.lacksSerials {
		var met bool
		if met, err = t.metSerials(log); vfs.IsScarce(err) {
			return 0, err
		} else if met || err != nil {
			t = nil
		}
	}
	if t != nil {
		if _, err = t.dropBefore(log.FirstOffset()); err == nil && t.lacksGroups {
			err = t.findRetries(log)
		}
		if err = cmp.Or(err, t.Each(Halves, func(e Entry) bool { t.halves.add(e); return true })); vfs.IsScarce(err) {
			return 0, err
		}
	}
	if t == nil || err != nil {
		if _, err := x.files.fs.Stat(x.files.dir); err == nil {
			x.o.Log.Info("the index of waiting messages has no snapshot that fits, and is built from the log")
			if err := x.files.fs.RemoveAll(x.files.dir); err != nil {
				return 0, err
			}
		}
		t = newTable(x.files)
		t.files.salt, t.end = rand.Uint64(), x.o.Start()
	}
	_, x.previous = t.snapshot(recordIdentity{})
	x.table.Store(t)
	x.earlier[Check].Send()
	x.earlier[Deliver].Send()
	return t.End(), nil
}

// load returns the newest snapshot of this log that ends at or before the log offset, or nil. It removes those that
// do not fit.
func (x *Index) load(offset int64) (newest *Table, err error) {
	for i, name := range snapshotNames {
		name = filepath.Join(x.files.dir, name)
		b, err := durable.ReadFile(x.files.fs, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if vfs.IsScarce(err) {
			return nil, err
		}
		t, at := loadSnapshot(x.files, b)
		fits := false
		if t != nil && t.end <= offset {
			if err := x.log.At(at.Offset, func(v *record.View) { fits = identityOf(v) == at }); err != nil {
				return nil, err
			}
		}
		if !fits {
			if err := cmp.Or(x.files.fs.RemoveAll(name), x.files.fs.SyncDir(x.files.dir)); err != nil {
				return nil, err
			}
		} else if newest == nil || t.end > newest.end {
			newest, x.nextSnapshot = t, 1-i
		}
	}
	return newest, nil
}

// Add implements derived.Index.
func (x *Index) Add(v *record.View) {
	x.events, x.last = x.o.Rules.events(x.events, v), identityOf(v)
}

// Commit implements derived.Index.
func (x *Index) Commit(end int64) error {
	t := x.Table()
	if err := cmp.Or(t.Err(), t.files.write(x.events, x.dirty)); err != nil {
		return err
	}
	t.mu.Lock()
	for _, e := range x.events {
		if h := t.heaps[e.Queue.task()]; e.action == actionOpen && (len(h) == 0 || e.Due < h[0].Next) {
			x.earlier[e.Queue.task()].Send()
		} else if e.action == actionClaim {
			x.claims++
		}
		t.apply(e)
	}
	t.end, x.events = end, x.events[:0]
	t.mu.Unlock()
	if x.claims < maxClaims {
		return nil
	}
	x.claims = 0
	return t.Resolve()
}

// Flush implements derived.Index.
func (x *Index) Flush() error {
	save, end, err := x.StartFlush()
	if save == nil {
		return err
	}
	return end(save())
}

// StartFlush implements derived.FlushStarter: deliveries and the outcomes of transactions read the table.
func (x *Index) StartFlush() (save func() error, end func(error) error, err error) {
	t := x.Table()
	if err := t.Resolve(); err != nil || len(t.Summary().Last) == 0 || x.last == (recordIdentity{}) || len(x.events) > 0 {
		return nil, nil, err
	}
	dirty, last, name := x.dirty, x.last, snapshotNames[x.nextSnapshot]
	b, needed := t.snapshot(last)
	x.dirty, x.last = map[string]bool{}, recordIdentity{}
	save = func() error { return x.files.saveSnapshot(name, b, dirty) }
	end = func(err error) error {
		if err == nil {
			return x.removeUnneeded(needed)
		}
		maps.Copy(x.dirty, dirty)
		x.last = cmp.Or(x.last, last)
		return err
	}
	return save, end, nil
}

// saveSnapshot makes the entries in the dirty files durable, and then the snapshot b.
func (f *entryFiles) saveSnapshot(name string, b []byte, dirty map[string]bool) error {
	for name := range dirty {
		if err := f.withFile(name, os.O_RDWR, vfs.File.Sync); err != nil {
			return err
		}
	}
	if err := cmp.Or(durable.MkdirAll(f.fs, f.dir), f.fs.SyncDir(filepath.Dir(f.dir))); err != nil {
		return err
	}
	return durable.WriteFile(f.fs, filepath.Join(f.dir, name), b)
}

// removeUnneeded removes the files that neither of the two snapshots needs, and that were not written since.
func (x *Index) removeUnneeded(needed map[string]bool) error {
	f := &x.files
	infos, err := f.fs.ReadDir(f.dir)
	for _, info := range infos {
		name := info.Name
		if !needed[name] && !x.previous[name] && !x.dirty[name] && !slices.Contains(snapshotNames[:], name) {
			err = errors.Join(err, f.fs.RemoveAll(filepath.Join(f.dir, name)))
		}
	}
	x.previous, x.nextSnapshot = needed, 1-x.nextSnapshot
	return err
}

// Truncate implements derived.Index. A table cannot open again what it has closed, so it goes back to a snapshot.
func (x *Index) Truncate(_ context.Context, offset int64) error {
	t := x.Table()
	t.mu.Lock()
	t.end, x.last = min(t.end, offset), (recordIdentity{})
	if t.LastEvent > offset || len(x.events) > 0 {
		t.err = cmp.Or[error](t.err, derived.ErrIndexBehind)
	}
	t.mu.Unlock()
	_, err := x.load(offset)
	return cmp.Or(err, t.Err())
}

// DropBefore implements derived.Index.
func (x *Index) DropBefore(offset int64) error {
	n, err := x.Table().dropBefore(offset)
	if n > 0 {
		x.o.Log.Warn("waiting messages were in removed files: this node cannot deliver them", "messages", n, "first", offset)
	}
	return err
}

// dropBefore closes the records before a log offset, and returns how many were open.
func (t *Table) dropBefore(offset int64) (n int, err error) {
	err = t.Resolve()
	for _, last := range t.Summary().Last {
		err = cmp.Or(err, t.Each(last.Queue, func(e Entry) bool {
			if e.Offset >= offset {
				return false
			}
			t.mu.Lock()
			defer t.mu.Unlock()
			t.close(e.Ref, claim{at: offset})
			n++
			return true
		}))
	}
	return n, err
}
