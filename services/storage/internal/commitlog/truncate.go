package commitlog

import (
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/recovery"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/truncation"
)

// retryTruncating is when to look again at a file that is being truncated.
const retryTruncating = 10 * time.Millisecond

// Truncate makes to the end of the log: entire files after it go (into the rollback folder when Rollback was called for
// this truncation), the rest of its file becomes zeros. When it returns, that is durable and the marks are new ones; a crash
// before leaves the old log or the truncated one, and of bytes that were not flushed any beginning. What stays may
// still wait for its flush. Errors before anything is truncated: ErrOutOfRange, ErrNotKept, vfs.ErrNoSpace, and
// mappedfile.ErrBusy when a reader kept its view for too long. Any other ends the log, see Err.
func (l *Log) Truncate(to int64) error {
	l.lockFlush()
	defer l.flushMu.Release()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	first := l.FirstOffset()
	if to < first || to > l.end {
		return ErrOutOfRange.With("offset", to).With("first", first).With("end", l.end)
	}
	if to == l.end {
		l.kept = nil
		return nil
	}
	return l.truncate(truncation.Op{NewEnd: to, EmptiesLog: to == first, OldEnd: l.end})
}

// Reset empties the log; the next append begins at start, a multiple of the file size. Otherwise as Truncate.
func (l *Log) Reset(start int64) error {
	l.lockFlush()
	defer l.flushMu.Release()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if size := l.FileSize(); start < 0 || start%size != 0 {
		return ErrOutOfRange.With("offset", start).With("file_size", size).WithMsg("a log must begin at a multiple of the file size")
	}
	return l.truncate(truncation.Op{NewEnd: start, EmptiesLog: true, OldEnd: l.end})
}

// Adopt gives an empty log the file size, in bytes, of the master that it will follow.
func (l *Log) Adopt(fileSize int64) error {
	if fileSize == l.FileSize() {
		return nil
	}
	if first := l.FirstOffset(); first != l.End() {
		return mappedfile.ErrSize.With("size", l.FileSize()).With("want", fileSize).
			WithMsg("a log that is not empty cannot take another file size")
	}
	if err := l.Reset(0); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.makeMu.Lock()
	defer l.makeMu.Unlock()
	return l.queue.SetFileSize(fileSize)
}

// truncate carries out c. flushMu and mu are held.
func (l *Log) truncate(c truncation.Op) error {
	if k := l.kept; k != nil {
		if k.To != l.end || !c.EmptiesLog && k.From != c.NewEnd {
			return ErrNotKept.With("kept_from", k.From).With("kept_to", k.To).With("to", c.NewEnd).With("end", l.end)
		}
		c.RollbackDir, c.SaveFrom, l.kept = k.Name, k.From, nil // should this truncation not come about, the next one keeps anew
	}
	if f := l.unflushedTail(c.NewEnd, c.OldEnd); f != nil && !c.EmptiesLog {
		return l.truncateUnflushed(f, c)
	}
	l.makeMu.Lock()
	defer l.makeMu.Unlock()
	if !c.EmptiesLog { // what stays counts as flushed
		if err := l.queue.SyncRange(l.Flushed().Load(), c.NewEnd); err != nil {
			return l.fail(err)
		}
	}
	if err := l.drain(c); err != nil {
		return err
	}
	defer l.admit()
	if err := l.announce(c); err != nil {
		return err
	}
	readable := c.NewEnd
	if !c.EmptiesLog {
		readable = min(c.NewEnd, l.Readable().Load())
	}
	l.swapMarks(newMarks(c.NewEnd, c.NewEnd, readable), watermark.ErrTruncated)
	if err := l.carryOut(c); err != nil {
		return l.fail(err)
	}
	l.writeLimit, l.tail, l.made = c.NewEnd+writeLimitStep, nil, -1
	l.endAt(c.NewEnd)
	return nil
}

// endAt makes appends go on at the offset to which the log was truncated. mu is held.
func (l *Log) endAt(end int64) {
	l.own.Store(min(l.own.Load(), end))
	l.end, l.lastStamp = end, 0
	l.stops, l.lastStop = l.stops[:l.firstStopFrom(end)], end
}

// drain waits for the readers of all files that the truncation touches.
func (l *Log) drain(c truncation.Op) error {
	deadline := time.Now().Add(l.o.Grace)
	for _, f := range l.queue.Files() {
		if !c.EmptiesLog && f.End() <= c.NewEnd {
			continue
		}
		if err := f.Drain(time.Until(deadline)); err != nil {
			l.admit()
			return err
		}
	}
	return nil
}

func (l *Log) admit() {
	for _, f := range l.queue.Files() {
		f.Admit()
	}
}

// announce writes the truncation down. A full disk is survived: the note is surely not there.
func (l *Log) announce(c truncation.Op) error {
	return l.failUnlessScarce(truncation.WriteIntent(l.fsys, l.root, c))
}

func (l *Log) failUnlessScarce(err error) error {
	if err != nil && !vfs.IsScarce(err) {
		return l.fail(err)
	}
	return err
}

// finishTruncation carries out a truncation that a crash interrupted.
func (l *Log) finishTruncation() error {
	c, err := truncation.ReadIntent(l.fsys, l.root)
	if err != nil || c == nil {
		return err
	}
	if err := l.carryOut(*c); err != nil {
		return err
	}
	l.o.Log.Warn("interrupted truncation finished", "reset", c.EmptiesLog, "to", c.NewEnd, "kept_in", c.RollbackDir)
	return nil
}

// carryOut may be repeated after a crash at any point of it.
func (l *Log) carryOut(c truncation.Op) error {
	l.lowerCheckpoint(c)
	if err := l.cp.Write(); err != nil {
		return err
	}
	if err := truncation.Apply(l.fsys, l.root, l.queue, c); err != nil {
		return err
	}
	return truncation.RemoveIntent(l.fsys, l.root)
}

// lowerCheckpoint takes back what the checkpoint says about bytes that go.
func (l *Log) lowerCheckpoint(c truncation.Op) {
	l.lowerDerived(c)
	l.cp.SetFlushed(c.NewEnd, 0)
	l.cp.SetWriteLimit(c.NewEnd + writeLimitStep)
}

// lowerDerived takes back what the checkpoint says about the readers and the queues of bytes that go.
func (l *Log) lowerDerived(c truncation.Op) {
	readable := min(l.cp.Get(checkpoint.Confirm), c.NewEnd)
	if f := l.queue.Find(c.NewEnd - 1); f != nil && !c.EmptiesLog { // what comes next may be older than what goes
		first, _ := recovery.FirstStamp(f)
		l.cp.Set(checkpoint.Logics, min(first, l.cp.Get(checkpoint.Logics)))
	}
	if c.EmptiesLog {
		readable = c.NewEnd
		for _, field := range []checkpoint.Field{checkpoint.Physic, checkpoint.Logics, checkpoint.Index} {
			l.cp.Set(field, 0)
		}
	}
	l.cp.Set(checkpoint.Confirm, readable)
}
