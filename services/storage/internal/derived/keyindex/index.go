package keyindex

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/ieeecrc"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// Options are the settings of an Index.
type Options struct {
	// Layout holds for all files; files of another layout are built anew. A number that is 0 is taken from the files,
	// else it is RocketMQ's.
	Layout Layout
	// Reserve is the free space, bytes, below which the index takes no more of the disk.
	Reserve int64
	// SyncsInPieces says that sends wait for the same disk, so the slots are synced a few at a time.
	SyncsInPieces bool
	// Flushed gets the latest store time, ms, with which a durable file ends. May be nil.
	Flushed func(storeTime int64)
	Log     *slog.Logger // may be nil
}

// Index is the key index of a store folder. Find may be called at any time, the other methods by one goroutine.
type Index struct {
	o       Options
	log     derived.Records
	budget  int64 // bounds the bytes that the next verifier reads
	added   []key // not committed yet
	unsaved bool  // the newest file, or the summary, is not up to date

	mu sync.RWMutex // guards what follows against Find; never held across I/O
	folder
	files []file // oldest first; empty while the table is loaded
	table table  // the hash slots of the newest file
	tail  []byte // its last entries, which are not written yet
	// kept is replaced with the list of files, as a new file may get the name of a removed one.
	kept *keptFile
}

// New makes an Index. Nothing is read or allocated before Resume.
func New(fsys vfs.FS, root string, o Options) *Index {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Log = o.Log.With("component", "keyindex")
	return &Index{o: o, budget: verifyAtStart, folder: newFolder(fsys, root), kept: new(keptFile)}
}

// publish makes Find use another list of files.
func (x *Index) publish(l Layout, files []file) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.layout, x.files, x.tail, x.kept = l, files, x.tail[:0], new(keptFile)
}

// Resume implements derived.Index.
func (x *Index) Resume(ctx context.Context, log derived.Records) (int64, error) {
	s := verifier{folder: x.folder, log: log, table: &x.table, budget: x.budget}
	x.budget = math.MaxInt64 // another call follows a failed read or write, and the damage may be in any file
	x.publish(x.layout, nil)
	x.log, x.added = log, x.added[:0]
	if err := s.run(ctx, x.o.Layout); err != nil {
		return 0, fmt.Errorf("compare key index and log: %w", err)
	}
	if name := s.firstBadFile(); name != "" {
		x.o.Log.Warn("the key index does not agree with the log and is built anew from there",
			slog.String("file", name), slog.Int64("offset", s.resume))
	}
	x.publish(s.layout, nil)
	if err := x.remove(slices.Concat(s.expired, s.found[len(s.files):])); err != nil {
		return 0, err
	}
	if err := x.shorten(ctx, s.files, s.end, s.loaded); err != nil {
		return 0, err
	}
	if s.firstBadFile() == "" && s.trusted == len(s.files) { // a flush that found the disk full had nothing new to write
		x.unsaved = false
	}
	x.o.Log.Info("key index opened", slog.Int("files", len(x.files)), slog.Int64("resume", s.resume),
		slog.Int("slots", int(x.layout.Slots)), slog.Int("entries", int(x.layout.Entries)))
	return s.resume, nil
}

// Truncate implements derived.Index.
func (x *Index) Truncate(ctx context.Context, offset int64) error {
	x.added = slices.DeleteFunc(x.added, func(k key) bool { return k.offset >= offset })
	files := x.files
	if countBefore(files, offset) == len(files) {
		return nil
	}
	if err := x.spill(); err != nil {
		return err
	}
	end, err := x.seek(files, offset)
	if err != nil {
		return err
	}
	x.publish(x.layout, nil)
	return x.shorten(ctx, files, end, file{})
}

// shorten removes the entries from end on, and goes on with the rest. The table has the slots of loaded.
func (x *Index) shorten(ctx context.Context, files []file, end entryPosition, loaded file) (err error) {
	if end.entry == 1 {
		end.file--
		if end.file >= 0 {
			end.entry = files[end.file].Next
		}
	}
	if err := x.remove(files[end.file+1:]); err != nil {
		return err
	}
	if files = files[:end.file+1]; len(files) > 0 {
		f := &files[end.file]
		if *f != loaded || f.Next != end.entry {
			if *f, err = x.table.load(ctx, x.folder, *f, end.entry); err != nil {
				return err
			}
		}
		if f.Next != end.entry {
			return derived.ErrIndexDamaged.With("file", f.Name)
		}
		if err := x.log.At(f.EndOffset, func(v *record.View) { f.EndTime = v.StoreTimestamp }); err != nil {
			return err
		}
		if err := x.zeroRest(f); err != nil {
			return err
		}
	}
	x.publish(x.layout, files)
	x.unsaved = true
	if err := x.Flush(); !vfs.IsScarce(err) { // on a full disk the index can still be read
		return err
	}
	return nil
}

// zeroRest gives a file its length, with zeros after its last entry.
func (x *Index) zeroRest(f *file) error {
	after, err := x.entry(f.Name, f.Next)
	if err != nil || after == (entry{}) && f.size == x.layout.fileSize() {
		return err
	}
	return x.withFile(f.Name, os.O_RDWR, func(h vfs.File) error {
		return errors.Join(h.Truncate(x.layout.entryAt(f.Next)), h.Truncate(x.layout.fileSize()))
	})
}

// DropBefore implements derived.Index. The newest file stays.
func (x *Index) DropBefore(offset int64) error {
	x.mu.Lock()
	n := countBefore(x.files[:max(len(x.files)-1, 0)], offset)
	expired := x.files[:n]
	x.files = x.files[n:]
	x.mu.Unlock()
	return x.remove(expired)
}

// Add implements derived.Index.
func (x *Index) Add(v *record.View) { x.added = appendKeys(x.added, v) }

// Commit implements derived.Index.
func (x *Index) Commit(int64) error {
	for len(x.added) > 0 {
		var err error
		if len(x.files) == 0 || x.newest().Next == x.layout.Entries {
			err = x.roll()
		} else if len(x.tail) >= chunk {
			err = x.spill()
		}
		if err != nil {
			return fmt.Errorf("write key index: %w", err)
		}
		n := min(len(x.added), int(x.layout.Entries-x.newest().Next))
		x.put(x.added[:n])
		x.added = slices.Delete(x.added, 0, n)
	}
	return nil
}

func (x *Index) newest() *file { return &x.files[len(x.files)-1] }

// put gives each key an entry in the newest file, which has room for them.
func (x *Index) put(keys []key) {
	x.mu.Lock()
	defer x.mu.Unlock()
	f, from := x.newest(), len(x.tail)
	for _, k := range keys {
		e := entry{hash: k.hash, offset: k.offset, seconds: f.seconds(k.storeTime)}
		if f.Next == 1 {
			f.BeginTime, f.BeginOffset = k.storeTime, k.offset
		}
		f.EndTime, f.EndOffset = k.storeTime, k.offset
		e.prev = x.table.push(f, x.layout.slotAt(k.hash))
		x.tail = e.append(x.tail)
	}
	f.Sum = ieeecrc.Update(f.Sum, x.tail[from:])
	x.unsaved = true
}

// roll begins a file. It is sparse.
func (x *Index) roll() error {
	if err := x.checkRoom(); err != nil {
		return err
	}
	if err := x.Flush(); err != nil {
		return err
	}
	var last file
	if len(x.files) > 0 {
		last = *x.newest()
	}
	f := file{Name: nameAfter(last.Name, time.Now()), header: header{BeginTime: last.EndTime, Next: 1}}
	if err := durable.MkdirAll(x.fsys, x.path("")); err != nil {
		return err
	}
	if err := x.withFile(f.Name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, func(h vfs.File) error {
		return errors.Join(h.Truncate(x.layout.fileSize()), x.fsys.SyncDir(x.path("")))
	}); err != nil {
		return errors.Join(err, x.remove([]file{f}))
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.files = append(x.files, f)
	x.table.reset(x.layout)
	return nil
}

// checkRoom leaves the rest of a disk to the queues and the state of the node.
func (x *Index) checkRoom() error {
	if free, err := x.fsys.FreeSpace(x.root); err == nil && free < x.o.Reserve {
		return vfs.ErrNoSpace.WithMsg("less than %d MiB of the disk are free", x.o.Reserve>>20)
	}
	return nil
}

// spill writes the tail.
func (x *Index) spill() error {
	if len(x.tail) == 0 {
		return nil
	}
	if err := x.checkRoom(); err != nil {
		return err
	}
	err := x.withFile(x.newest().Name, os.O_RDWR, func(h vfs.File) error {
		_, err := h.WriteAt(x.tail, x.layout.entryAt(x.newest().Next)-int64(len(x.tail)))
		return err
	})
	if err == nil {
		x.publish(x.layout, x.files)
	}
	return err
}

// Flush implements derived.Index.
func (x *Index) Flush() error {
	if !x.unsaved {
		return nil
	}
	err := x.spill()
	if err == nil && len(x.files) > 0 {
		err = x.withFile(x.newest().Name, os.O_RDWR, x.writeNewest)
	}
	if err == nil {
		err = x.saveSummary(x.files)
	}
	if err != nil {
		return fmt.Errorf("flush key index: %w", err)
	}
	x.unsaved = false
	if x.o.Flushed != nil {
		var latest int64
		for _, f := range x.files {
			latest = max(latest, f.EndTime)
		}
		x.o.Flushed(latest)
	}
	return nil
}

// writeNewest writes the slots, and then the header that counts the new entries.
func (x *Index) writeNewest(h vfs.File) error {
	afterPiece := func() error { return nil }
	if x.o.SyncsInPieces {
		afterPiece = func() error { return x.sync(h) }
	}
	if err := x.table.write(h, afterPiece); err != nil {
		return err
	}
	if err := x.sync(h); err != nil {
		return err
	}
	if _, err := h.WriteAt(x.newest().encode(), 0); err != nil {
		return err
	}
	return x.sync(h)
}

// sync makes the newest file durable, or removes it: after a failed fsync it reads well but may not be on the disk.
func (x *Index) sync(h vfs.File) error {
	if err := h.Sync(); err != nil {
		err = errors.Join(err, x.remove([]file{*x.newest()}))
		return derived.ErrIndexDamaged.WithMsg("fsync failed: %v", err).With("file", x.newest().Name)
	}
	return nil
}
