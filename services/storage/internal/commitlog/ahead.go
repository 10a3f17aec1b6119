package commitlog

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

const (
	// zeroPiece is how many zeros are written ahead of the log at a time, in bytes.
	zeroPiece = 512 << 10
	// smallFlush is the largest flush that gets zeros ahead of it, or that a slave's writer does by itself, in bytes.
	// A larger flush gains less from either than it costs.
	smallFlush = zeroPiece / 4
	// A slave asks for its next file when 1/slaveLead of the one in use is left.
	slaveLead = 4
)

var zeros [zeroPiece]byte

// askAhead lets Run, once a file, make the next one. mu is held.
func (l *Log) askAhead() {
	if l.asked {
		return
	}
	l.asked = true
	l.kick.Send()
}

// runAhead makes the file after the one in use, so that appends do not wait for the syncs which that takes.
func (l *Log) runAhead(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.kick:
		}
		if err := l.makeNext(); err != nil && ctx.Err() == nil {
			l.o.Log.WarnContext(ctx, "next file not made ahead", "error", err)
		}
	}
}

// makeNext makes the file after the one in use, unless that exists.
func (l *Log) makeNext() error {
	l.makeMu.Lock()
	defer l.makeMu.Unlock()
	start := l.tailEnd.Load()
	if last := l.queue.Last(); last == nil || last.End() != start {
		return nil
	}
	_, err := l.queue.Create(start)
	if errors.Is(err, mappedfile.ErrSync) {
		return l.fail(err)
	}
	if err == nil {
		l.made = start
	}
	return err
}

// zeroAhead writes zeros behind the end of the log when that has passed the previous ones. It is only for SyncFlush: a
// sync of blocks that were never written must also change the file system's tables, which takes further writes. The
// next flush does that for all the zeros at once, and the following ones only overwrite. mu is held.
func (l *Log) zeroAhead() {
	if !l.o.SyncFlush || l.end < l.zeroedTo || l.end-l.Flushed().Load() > smallFlush || !l.tail.InPlace() {
		return
	}
	l.zeroedTo = min(l.end+zeroPiece, l.tail.End())
	_, err := l.tail.WriteAt(zeros[:l.zeroedTo-l.end], l.end-l.tail.Start())
	_ = l.failUnlessScarce(err) // The log works without the zeros, and a fault reaches those who wait for the flush.
}
