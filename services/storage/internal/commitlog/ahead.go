package commitlog

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// A slave asks for its next file when 1/slaveLead of the one in use is left.
const slaveLead = 4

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

// zeroAhead prepares the blocks for the next flushes of SyncFlush. mu is held.
func (l *Log) zeroAhead() {
	if l.o.SyncFlush { // A fault reaches those who wait for the flush.
		_ = l.failUnlessScarce(l.zeros.KeepAhead(l.tail, l.end, l.end-l.Flushed().Load()))
	}
}
