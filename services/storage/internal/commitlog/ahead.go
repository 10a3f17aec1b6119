package commitlog

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

const (
	// zeroPiece is how many zeros are written and synced at a time, bytes. The flush of a send waits for one piece at most.
	zeroPiece = 256 << 10
	// zeroRest is the usual pause after a piece, as a multiple of the time of its sync.
	zeroRest = 9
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
	f, err := l.queue.Create(start)
	if errors.Is(err, mappedfile.ErrSync) {
		return nil, l.fail(err)
	}
	if err == nil {
		l.made = start
	}
	return f, err
}

// fillAhead writes zeros into a file that was made ahead, until an append takes it. It is only for SyncFlush: a sync of
// blocks that were never written must also change the file system's tables, and every send would wait for that. A file
// that is filled only in part works as well, so the zeros give way to the sends.
func (l *Log) fillAhead(ctx context.Context, f *mappedfile.File) error {
	size := f.End() - f.Start()
	zeros := make([]byte, min(size, zeroPiece))
	for pos := int64(0); pos < size && ctx.Err() == nil; {
		piece := zeros[:min(zeroPiece, size-pos)]
		if unused, err := l.writeUnused(f, piece, pos); !unused || err != nil {
			return err
		}
		if !f.Acquire() { // a truncation removes it
			return nil
		}
		began, before := time.Now(), l.End()
		err := f.Sync()
		f.Release()
		if err != nil {
			return l.fail(err)
		}
		pos += int64(len(piece))
		end := l.End()
		isLate := size-pos > f.Start()-end
		l.rest(ctx, restAfterZeros(time.Since(began), isLate, end-min(before, l.Flushed().Load())))
	}
	return nil
}

// restAfterZeros returns the pause after a piece of zeros whose sync took that long. isLate says that the log has less
// left of its file than there is to fill of the next one. sent is how many bytes of the log wanted the disk meanwhile.
// The zeros hurry only for sends that are small: these gain most from them, and leave most of the disk's bandwidth.
func restAfterZeros(took time.Duration, isLate bool, sent int64) time.Duration {
	if isLate && sent < zeroPiece/2 {
		return took
	}
	return zeroRest * took
}

// rest waits for d, unless a further file is asked for.
func (l *Log) rest(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-l.kick:
		l.kick.Send()
	}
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
