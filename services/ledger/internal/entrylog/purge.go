package entrylog

import (
	"errors"
	"slices"

	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

// Purge forgets the entries up to last, removes the files that hold no other, and saves the floor. Last and all
// before the floor must be committed and durable. The new beginning is durable before the first file goes. Neither
// appends nor promises wait for it. A file that is being read frees its space at a later call. ErrOutOfRange and
// vfs.ErrNoSpace change nothing.
func (l *Log) Purge(last, floor raft.Index) error {
	if err := l.purge(last, floor); err != nil {
		return err
	}
	if err := l.closeUnlinked(); err != nil && !errors.Is(err, mappedfile.ErrBusy) {
		return l.fail(err)
	}
	return nil
}

func (l *Log) purge(last, floor raft.Index) error {
	l.keepMu.Lock()
	defer l.keepMu.Unlock()
	l.mu.Lock()
	err, old, synced := l.usable(), l.known, l.synced.Index
	l.mu.Unlock()
	if err != nil {
		return err
	}
	if needed := max(last, floor-1); needed > synced {
		return ErrOutOfRange.With("index", needed).With("first", old.Base.Index+1).With("last", synced)
	}
	base, err := l.baseAt(last, old.Base, synced)
	if err == nil && (base != old.Base || floor > old.Floor) {
		err = l.saveBase(base, floor)
	}
	if err != nil {
		return err
	}
	return l.survive(l.unlinkBefore(base))
}

// baseAt returns where the log, which begins at old, begins without the entries up to i. That is at the next entry, not
// after entry i, if the next one begins a file: so the file before it can go. keepMu is held.
func (l *Log) baseAt(i raft.Index, old meta.Point, synced raft.Index) (meta.Point, error) {
	p := old
	if i > old.Index {
		h, err := l.header(i)
		if err != nil {
			return old, err
		}
		p = meta.Point{Index: h.Index, Term: h.Term, Pos: h.Pos + int64(h.Size)}
	}
	if p.Index == synced || p.Index == raft.NoIndex || p.Pos < 0 {
		return p, nil
	}
	if next, ok, err := l.unit(p.Index + 1); err == nil && ok && next.Pos > p.Pos && next.Pos%l.data.FileSize() == 0 {
		p.Pos = next.Pos
	}
	return p, nil
}

// saveBase makes a new beginning and floor durable, and then shows them. keepMu is held.
func (l *Log) saveBase(base meta.Point, floor raft.Index) error {
	l.mu.Lock()
	err := l.begin()
	k := l.known
	l.mu.Unlock()
	if err != nil {
		return err
	}
	k.Base, k.Floor, k.Records = base, max(k.Floor, floor), recordsFrom(k.Records, base.Index)
	k.Committed = max(k.Committed, base.Index, k.Floor-1)
	if k.Mark.Index <= base.Index {
		// DLedger wants the units of all entries in the files that stay.
		from, to := (int64(k.Mark.Index)+1)*entry.UnitSize, (int64(base.Index)+1)*entry.UnitSize
		if err := l.idx.SyncRange(from, to); err != nil {
			return l.fail(err)
		}
		k.Mark = base
	}
	if err := meta.WriteLog(l.fsys, l.root, k); err != nil {
		return l.survive(err)
	}
	l.setCommitted(k.Committed)
	l.mu.Lock()
	l.known = k
	l.mu.Unlock()
	l.first.Store(int64(base.Index) + 1)
	return nil
}

// unlinkBefore takes the files before base out of the folder. The index keeps the units of all entries in the data
// files that stay, purged or not: DLedger does not know the base.
func (l *Log) unlinkBefore(base meta.Point) error {
	if base.Pos < 0 {
		return nil
	}
	if err := l.unlink(l.data, base.Pos); err != nil {
		return err
	}
	keep := base.Index + 1
	if f := l.data.First(); f != nil && f.Start() < base.Pos { // else its first entry may just be written
		if i, ok := firstOf(f); ok {
			keep = min(keep, i)
		}
	}
	return l.unlink(l.idx, int64(keep)*entry.UnitSize)
}

func (l *Log) unlink(q *mappedfile.Queue, before int64) error {
	for {
		f, err := q.Unlink(before)
		if f != nil {
			l.unlinkedMu.Lock()
			l.unlinked = append(l.unlinked, f)
			l.unlinkedMu.Unlock()
		}
		if f == nil || err != nil {
			return err
		}
	}
}

// closeUnlinked frees the space of purged files, which takes long for large ones; so no lock is held meanwhile.
// mappedfile.ErrBusy: one is still being read, and is left for the next call.
func (l *Log) closeUnlinked() error {
	l.unlinkedMu.Lock()
	files := l.unlinked
	l.unlinked = nil
	l.unlinkedMu.Unlock()
	var errs []error
	files = slices.DeleteFunc(files, func(f *mappedfile.File) bool {
		err := f.CloseUnlinked(l.o.Grace)
		errs = append(errs, err)
		return !errors.Is(err, mappedfile.ErrBusy)
	})
	l.unlinkedMu.Lock()
	l.unlinked = append(l.unlinked, files...)
	l.unlinkedMu.Unlock()
	return errors.Join(errs...)
}

// firstOf returns the index of the entry that a data file begins with; ok is false when there is none.
func firstOf(f *mappedfile.File) (i raft.Index, ok bool) {
	var b [entry.HeaderSize]byte
	if _, err := f.ReadAt(b[:], 0); err != nil {
		return raft.NoIndex, false
	}
	h, err := entry.ReadHeader(b[:])
	return h.Index, err == nil && h.Pos == f.Start()
}

// Size returns the bytes from the first entry to the end of the log.
func (l *Log) Size() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := l.known.Base.Pos
	if f := l.data.First(); f != nil {
		from = max(from, f.Start())
	}
	return max(0, l.end.Pos-max(0, from))
}

// Excess returns the last entry that must go, with its file, for the data files to hold at most size bytes up to the
// end of the log; NoIndex: none. The file of the last durable entry stays.
func (l *Log) Excess(size int64) raft.Index {
	l.keepMu.Lock()
	defer l.keepMu.Unlock()
	l.mu.Lock()
	end, synced := l.end.Pos, l.synced.Pos
	l.mu.Unlock()
	excess := raft.NoIndex
	files := l.data.Files()
	for n := 1; n < len(files) && end-files[n-1].Start() > size && files[n].Start() < synced; n++ {
		if i, ok := firstOf(files[n]); ok {
			excess = i - 1
		}
	}
	return excess
}
