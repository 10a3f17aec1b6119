package entrylog

import (
	"errors"
	"fmt"

	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

// Truncate removes all entries after c.Last. With Reset it removes all entries, and the log continues after {c.Last, c.Term}. It
// saves its intention first: after a crash there is the old log or, once Open has finished the work, the truncated one. On return
// the truncation is durable. ErrOutOfRange, ErrCommitted and vfs.ErrNoSpace change nothing; any other error faults the log.
func (l *Log) Truncate(c consensus.Truncation) error {
	l.keepMu.Lock()
	defer l.keepMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	truncate := meta.Truncation{Point: meta.Point{Index: c.Last, Term: c.Term, Pos: -1}, Reset: c.Reset}
	if r := c.Record; r != nil && r.Generation == l.hard.Generation.ID {
		truncate.Records = savedRecords(r)
	}
	if committed := l.Committed(); c.Last < committed {
		return ErrCommitted.With("last", c.Last).With("committed", committed)
	}
	if !c.Reset {
		switch {
		case c.Last > l.end.Index || c.Last < l.known.Base.Index:
			return ErrOutOfRange.With("index", c.Last).With("first", l.known.Base.Index+1).With("last", l.end.Index)
		case c.Last == l.end.Index:
			return nil
		}
		var err error
		if truncate.Point, err = l.point(c.Last); err != nil {
			return l.fail(err)
		}
	}
	if err := l.begin(); err != nil {
		return err
	}
	k := l.known
	k.Truncation, k.Changed = &truncate, k.Changed || len(truncate.Records) > 0
	if err := l.saveLog(k); err != nil {
		if k, _, rerr := meta.ReadLog(l.fsys, l.root); rerr != nil || k.Truncation != nil { // the next Open would truncate what is appended now
			return l.fail(errors.Join(err, rerr))
		}
		return err
	}
	if err := l.truncate(truncate); err != nil {
		return l.fail(fmt.Errorf("truncate the log after index %d: %w", c.Last, err))
	}
	return nil
}

// point returns the place after entry i.
func (l *Log) point(i raft.Index) (meta.Point, error) {
	if i == l.known.Base.Index {
		return l.known.Base, nil
	}
	h, err := l.header(i)
	return meta.Point{Index: h.Index, Term: h.Term, Pos: h.Pos + int64(h.Size)}, err
}

// truncate carries out c, which is saved in tandem/log, and removes it from there.
func (l *Log) truncate(c meta.Truncation) error {
	if c.Reset {
		l.first.Store(int64(c.Index) + 1)
	}
	l.last.Store(int64(c.Index))
	l.gen.Add(1)
	l.makeMu.Lock()
	defer l.makeMu.Unlock()
	if err := apply(l.data, l.idx, c); err != nil {
		return err
	}
	l.known = settled(l.known)
	l.end = c.Point
	if l.synced.Index > c.Index || c.Reset {
		l.synced = c.Point
	}
	return meta.WriteLog(l.fsys, l.root, l.known)
}

// settled returns k after its truncation.
func settled(k meta.Log) meta.Log {
	c := k.Truncation
	k.Truncation = nil
	switch {
	case c == nil:
	case c.Reset:
		k.Base, k.Mark, k.Committed, k.Records = c.Point, c.Point, c.Index, c.Records
	default:
		if k.Mark.Index > c.Index {
			k.Mark = c.Point
		}
		k.Committed, k.Records = min(k.Committed, c.Index), recordsUpTo(k.Records, c.Index)
	}
	return k
}

// apply carries c out. It may be repeated after a crash at any point of it, and is durable when it returns.
func apply(data, idx *mappedfile.Queue, c meta.Truncation) error {
	if c.Reset || c.Pos < 0 {
		// The index goes first: a start refuses a folder that has an index and no entries.
		if err := idx.RemoveFrom(0, nil); err != nil {
			return err
		}
		return data.RemoveFrom(0, nil)
	}
	if err := data.Truncate(c.Pos); err != nil {
		return err
	}
	return idx.Truncate((int64(c.Index) + 1) * entry.UnitSize)
}
