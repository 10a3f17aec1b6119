package commitlog

import (
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/recovery"
)

// dropGrace is how long DropBefore waits for the readers of a file.
const dropGrace = 20 * time.Millisecond

// DropBefore removes the files that end at or before offset, but not the one with the last durable byte, and returns
// the new first offset. A crash leaves no gap. Views of a removed file stay valid; a later call frees its space. Only
// a failed sync ends the log.
func (l *Log) DropBefore(offset int64) (int64, error) {
	for m := l.marks.Load(); ; {
		f, err := l.unlink(m, offset)
		if f != nil {
			l.droppedMu.Lock()
			l.dropped = append(l.dropped, f)
			l.droppedMu.Unlock()
		}
		// The close frees the blocks, which takes long: flushes do not wait for it.
		if cerr := l.closeDropped(dropGrace); err == nil && !errors.Is(cerr, mappedfile.ErrBusy) {
			err = cerr
		}
		if f == nil || err != nil {
			return l.FirstOffset(), err
		}
	}
}

// unlink removes one file, unless the log was truncated since it had the marks m.
func (l *Log) unlink(m *marks, offset int64) (*mappedfile.File, error) {
	l.lockFlush()
	defer l.flushMu.Release()
	if err := l.usable(); err != nil || m != l.marks.Load() {
		return nil, err
	}
	f, err := l.queue.Unlink(min(offset, m.flushed.Load()-1))
	if errors.Is(err, mappedfile.ErrSync) {
		err = l.fail(err)
	}
	return f, err
}

// closeDropped closes the removed files whose readers leave within grace.
func (l *Log) closeDropped(grace time.Duration) (err error) {
	l.droppedMu.Lock()
	defer l.droppedMu.Unlock()
	l.dropped = slices.DeleteFunc(l.dropped, func(f *mappedfile.File) bool {
		cerr := f.CloseUnlinked(grace)
		err = errors.Join(err, cerr)
		return !errors.Is(cerr, mappedfile.ErrBusy)
	})
	return err
}

// FileStartTime returns the store time of the first record in the file at start, which has to be written completely;
// false when that record is damaged or gone.
func (l *Log) FileStartTime(start int64) (time.Time, bool) {
	f, _, _ := l.acquire(start, 1)
	if f == nil {
		return time.Time{}, false
	}
	defer f.Release()
	ms, ok := recovery.FirstStamp(f)
	return time.UnixMilli(ms), ok
}

// Space returns the bytes of the log's files, and the used and the free bytes of their disk. It needs a file.
func (l *Log) Space() (own, used, free int64, err error) {
	own = int64(len(l.queue.Files())) * l.FileSize()
	if used, err = l.fsys.UsedSpace(l.path(logDir)); err == nil {
		free, err = l.fsys.FreeSpace(l.path(logDir))
	}
	return own, used, free, err
}
