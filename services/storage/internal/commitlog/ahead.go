package commitlog

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/pkg/mappedfile"
)

const (
	// zeroPiece is how many zeros are written at a time, and zeroGroup how many between two syncs, bytes. A sync of all
	// at once would keep every other write to the disk waiting for seconds.
	zeroPiece = 1 << 20
	zeroGroup = 8 * zeroPiece
	// A slave asks for its next file when 1/slaveLead of the one in use is left: it fills none, so it needs little time.
	slaveLead = 4
)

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
		fill := l.o.SyncFlush && l.ahead.Load()
		f, err := l.makeNext()
		if f != nil && fill && f.InPlace() {
			err = l.fillAhead(ctx, f)
		}
		if err != nil && ctx.Err() == nil {
			l.o.Log.WarnContext(ctx, "next file not made ahead", "error", err)
		}
	}
}

// makeNext returns the file that it made, nil when there is none to make.
func (l *Log) makeNext() (*mappedfile.File, error) {
	l.makeMu.Lock()
	defer l.makeMu.Unlock()
	start := l.tailEnd.Load()
	if last := l.queue.Last(); last == nil || last.End() != start {
		return nil, nil
	}
	f, err := l.queue.Create(start, nil)
	if errors.Is(err, mappedfile.ErrSync) {
		return nil, l.fail(err)
	}
	if err == nil {
		l.made = start
	}
	return f, err
}

// fillAhead writes zeros into a file that was made ahead, until an append takes it. It is only for SyncFlush: a sync of
// blocks that were never written must also change the file system's tables, and every send would wait for that.
func (l *Log) fillAhead(ctx context.Context, f *mappedfile.File) error {
	size := f.End() - f.Start()
	zeros := make([]byte, min(size, zeroPiece))
	for pos := int64(0); pos < size && ctx.Err() == nil; {
		piece := zeros[:min(zeroPiece, size-pos)]
		if unused, err := l.writeUnused(f, piece, pos); !unused || err != nil {
			return err
		}
		pos += int64(len(piece))
		if pos%zeroGroup != 0 && pos < size {
			continue
		}
		if !f.Acquire() { // a truncation removes it
			return nil
		}
		err := f.Sync()
		f.Release()
		if err != nil {
			return l.fail(err)
		}
	}
	return nil
}

// writeUnused writes into the file that was made ahead; false: an append or a truncation has taken it.
func (l *Log) writeUnused(f *mappedfile.File, p []byte, pos int64) (bool, error) {
	l.makeMu.Lock()
	defer l.makeMu.Unlock()
	if l.made != f.Start() {
		return false, nil
	}
	_, err := f.WriteAt(p, pos)
	return true, err
}
