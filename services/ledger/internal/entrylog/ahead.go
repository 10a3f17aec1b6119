package entrylog

import (
	"context"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
)

// The next file is made when 1/lead of the one in use is left.
const lead = 4

// ahead returns the offset of q that should have its file when the log ends at end.
func ahead(q *mappedfile.Queue, end int64) int64 { return end + q.FileSize()/lead }

// askAhead wakes RunAhead when a next file is due. mu is held.
func (l *Log) askAhead() {
	data, units := ahead(l.data, l.end.Pos), ahead(l.idx, (int64(l.end.Index)+1)*entry.UnitSize)
	if due := [2]int64{data / l.data.FileSize(), units / l.idx.FileSize()}; due != l.asked {
		l.asked = due
		l.near.Send()
	}
}

// RunAhead makes the next files before they are needed, so that appends do not wait for the syncs which that takes. It
// returns when ctx ends, which has to be before Close.
func (l *Log) RunAhead(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.near:
		}
		l.makeAhead(l.data, l.End())
		l.makeAhead(l.idx, (int64(l.Last())+1)*entry.UnitSize)
	}
}

// makeAhead reports no error: the append that needs the file tries again, and a failed sync has ended the log.
func (l *Log) makeAhead(q *mappedfile.Queue, end int64) {
	l.makeMu.Lock()
	defer l.makeMu.Unlock()
	if l.usable() == nil && q.Find(end) != nil { // else a truncation has come in between
		_ = l.create(q, ahead(q, end))
	}
}

// zeroAhead prepares the blocks for the next syncs, if appends wait for those. It fails only with the log's fault,
// because the log needs no zeros. mu is held.
func (l *Log) zeroAhead() error {
	f := l.data.Find(l.end.Pos)
	if f == nil || l.o.Async {
		return nil
	}
	if err := l.zeros.KeepAhead(f, l.end.Pos, l.end.Pos-l.synced.Pos); err != nil && !vfs.IsScarce(err) {
		return l.fail(err)
	}
	return nil
}
