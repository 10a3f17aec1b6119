package entrylog

import (
	"cmp"
	"errors"
	"slices"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

// SaveHard makes what the node promises durable, and writes currterm for DLedger. After an error nothing may be promised,
// and the old state or the new one is on the disk; all but vfs.ErrNoSpace end the log.
func (l *Log) SaveHard(h raft.HardState) error {
	if err := l.enter(h, nil); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.begin(); err != nil {
		return err
	}
	return l.survive(l.saveHard(h))
}

func (l *Log) saveHard(h raft.HardState) error {
	if h.Starts != l.hard.Starts { // first: a vote that was regained with the old count would be taken again
		if err := meta.WriteStarts(l.fsys, l.root, h.Starts); err != nil {
			return err
		}
		if l.hard.Starts = h.Starts; l.hard == h {
			return nil
		}
	}
	if h.Group.ID != l.hard.Group.ID { // first: a term without the id would count as another group's
		if err := meta.WriteGroup(l.fsys, l.root, h.Group.ID); err != nil {
			return err
		}
	}
	if err := meta.WriteHard(l.fsys, l.root, h); err != nil {
		return err
	}
	l.hard = h
	return meta.WriteTerm(l.fsys, l.root, meta.Term{Term: h.Term, Vote: h.Vote})
}

// KeepReserves sets space aside for the small files, if there is room. Call it now and then. It reports no error: the
// log works without the space, and any other failure ends the log.
func (l *Log) KeepReserves() {
	if l.usable() == nil {
		_ = l.survive(meta.KeepReserves(l.fsys, l.root))
	}
}

// Bootstrap makes an empty node, on an operator's order, a voter of a new group; ErrNotEmpty for any other.
func (l *Log) Bootstrap() error {
	l.mu.Lock()
	fresh := l.hard == raft.HardState{} && l.end.Index == raft.NoIndex
	l.mu.Unlock()
	if !fresh {
		return ErrNotEmpty.With("last", l.Last())
	}
	return l.SaveHard(raft.Bootstrap())
}

// survive ends the log for every error but a full disk.
func (l *Log) survive(err error) error {
	if err == nil || vfs.IsScarce(err) {
		return err
	}
	return l.fail(err)
}

// begin notes, before the first change, who has the log; mu is held. What was found in a folder from DLedger becomes
// Tandem's. In Tandem's own a vote that Open took is gone for good before the note goes by which it was judged.
func (l *Log) begin() error {
	if l.inUse {
		return nil
	}
	k := l.known
	k.Open = &meta.Session{BootID: l.o.BootID, Async: l.o.Async}
	if !k.Changed && k.Learned == nil || k.Owner == nil { // else the configuration's members say nothing any more
		k.Owner = cmp.Or(l.o.Owner, k.Owner)
	}
	log, hard := func() error { return l.saveLog(k) }, func() error { return l.survive(l.saveHard(l.hard)) }
	first, then := log, hard
	if l.found {
		first, then = hard, log
	}
	err := first()
	if err == nil {
		err = then()
	}
	l.inUse = err == nil
	return err
}

func (l *Log) saveLog(k meta.Log) error {
	if err := meta.WriteLog(l.fsys, l.root, k); err != nil {
		return l.survive(err)
	}
	l.known = k
	return nil
}

// Committed returns the last commit index that was passed to Checkpoint, at least the base's index.
func (l *Log) Committed() raft.Index {
	l.commitMu.Lock()
	defer l.commitMu.Unlock()
	return l.committed
}

func (l *Log) setCommitted(i raft.Index) raft.Index {
	l.commitMu.Lock()
	defer l.commitMu.Unlock()
	l.committed = max(l.committed, i)
	return l.committed
}

// Checkpoint makes the index durable and notes how far the log is complete, so that the next Open need not read it, and the
// commit index, also for DLedger. Call it every few seconds; it may run beside Append. vfs.ErrNoSpace leaves all as it was.
func (l *Log) Checkpoint(committed raft.Index) error {
	committed = l.setCommitted(committed)
	l.keepMu.Lock()
	defer l.keepMu.Unlock()
	if l.o.Async {
		if err := l.Sync(); err != nil {
			return err
		}
	}
	l.mu.Lock()
	err := l.usable()
	k, mark, used := l.known, l.synced, l.inUse
	l.mu.Unlock()
	committed = min(committed, mark.Index)
	if err != nil || !used || k.Mark == mark && k.Committed == committed && slices.Equal(k.Progress, l.notedProgress()) {
		return err
	}
	return l.checkpoint(k, mark, committed)
}

// checkpoint saves k with a new mark and commit index, and with the noted progress; keepMu is held.
func (l *Log) checkpoint(k meta.Log, mark meta.Point, committed raft.Index) error {
	if err := l.idx.SyncRange((int64(k.Mark.Index)+1)*entry.UnitSize, (int64(mark.Index)+1)*entry.UnitSize); err != nil {
		return l.fail(err)
	}
	k.Mark, k.Committed, k.Progress = mark, committed, l.notedProgress()
	if err := meta.WriteLog(l.fsys, l.root, k); err != nil {
		return l.survive(err)
	}
	l.mu.Lock()
	l.known = k
	l.mu.Unlock()
	return l.survive(meta.WriteCheckpoint(l.fsys, l.root, meta.Checkpoint{Committed: committed, End: mark.Index}))
}

// Close makes everything durable, leaves the folder as DLedger would, and releases it. A log that failed is only released:
// the next Open recovers it, and where acknowledged entries may be gone takes the vote.
func (l *Log) Close() error {
	if l.closed.Load() {
		return ErrClosed
	}
	err := l.finish()
	l.closed.Store(true)
	if l.note != nil {
		err = errors.Join(err, l.note.Close())
	}
	return errors.Join(err, l.closeUnlinked(), l.data.Close(), l.idx.Close(), l.lock.Close())
}

func (l *Log) finish() error {
	l.keepMu.Lock()
	defer l.keepMu.Unlock()
	if l.Err() != nil && l.inUse && l.o.Async {
		meta.Distrust(l.fsys, l.root, l.known)
	}
	if l.Err() != nil || !l.inUse {
		return nil
	}
	if err := l.Sync(); err != nil {
		return err
	}
	if err := l.dropAhead(); err != nil {
		return err
	}
	for _, q := range []*mappedfile.Queue{l.data, l.idx} {
		if f := q.Last(); f != nil {
			if err := f.Settle(); err != nil {
				return err
			}
		}
	}
	k := l.known
	k.Open = nil
	return l.checkpoint(k, l.synced, min(l.Committed(), l.synced.Index))
}

// dropAhead removes the files that were made for entries which never came.
func (l *Log) dropAhead() error {
	from := l.end.Pos
	if from > 0 && from == l.known.Base.Pos {
		from++ // all entries were purged, and the file says how long files are
	}
	err := dropFrom(l.data, from)
	if err == nil {
		err = dropFrom(l.idx, (int64(l.end.Index)+1)*entry.UnitSize)
	}
	return err
}

// dropFrom removes the files that begin at or behind offset, a negative one meaning all.
func dropFrom(q *mappedfile.Queue, offset int64) error {
	if last := q.Last(); last == nil || last.Start() < offset {
		return nil
	}
	return q.RemoveFrom(max(0, offset), nil)
}
