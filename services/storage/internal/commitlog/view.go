package commitlog

import "github.com/tandemlog/tandem/services/internal/mappedfile"

func nothing() {}

// View returns bytes of one file from offset on, at most limit and at most up to Written. They are valid, and must not be
// changed, until release is called, exactly once; hold them for moments only: a truncation waits for it. At the end of the log b
// is empty and err nil. ErrOutOfRange names first and end; ErrTruncating means: look again. What the disk cannot read is zeros, a
// damaged record like any other, see Unreadable and Intact. What is not in memory is waited for without a processor.
// View allocates nothing for a message unless it fails.
func (l *Log) View(offset int64, limit int) (b []byte, release func(), err error) {
	f, n, err := l.acquire(offset, limit)
	if f == nil {
		return nil, nothing, err
	}
	pos := offset - f.Start()
	f.Load(pos, n, l.endIn(f))
	f.Touch(pos, n)
	return f.BytesFrom(pos, n)[:n:n], f.ReleaseFunc(), nil
}

// Unreadable returns mappedfile.ErrUnreadable, with file and offset, when the disk could not read some of the n bytes from offset on
// for a View.
func (l *Log) Unreadable(offset int64, n int) error {
	f := l.queue.Find(offset)
	if f == nil {
		return nil
	}
	return f.Unreadable(offset-f.Start(), int64(n))
}

// Intact is a log for callers that send or compare its bytes: where the disk cannot read, View returns an error.
type Intact struct{ *Log }

// View is Log.View, or mappedfile.ErrUnreadable.
func (l Intact) View(offset int64, limit int) (b []byte, release func(), err error) {
	b, release, err = l.Log.View(offset, limit)
	if err == nil && len(b) > 0 {
		if err = l.Unreadable(offset, len(b)); err != nil {
			release()
			return nil, nothing, err
		}
	}
	return b, release, err
}

// FileAt is View for sendfile: the descriptor, the position in the file and the number of bytes. n is 0 without an error
// at the end of the log, and where the file system has no descriptors: then use View.
func (l *Log) FileAt(offset int64, limit int) (fd uintptr, pos int64, n int, release func(), err error) {
	f, m, err := l.acquire(offset, limit)
	if f == nil {
		return 0, 0, 0, nothing, err
	}
	fd, ok := f.Fd()
	if !ok {
		f.Release()
		return 0, 0, 0, nothing, nil
	}
	return fd, offset - f.Start(), int(m), f.ReleaseFunc(), nil
}

// acquire leases the file that holds offset and says how many bytes of it may be used; nil, 0, nil at the end.
func (l *Log) acquire(offset int64, limit int) (*mappedfile.File, int64, error) {
	for {
		m, writes := l.marks.Load(), l.writer.Writes()
		first, end := l.FirstOffset(), m.written.Load()
		if l.closed.Load() {
			return nil, 0, ErrClosed
		}
		if offset < first || offset > end {
			return nil, 0, ErrOutOfRange.With("offset", offset).With("first", first).With("end", end)
		}
		if offset == end || limit <= 0 {
			return nil, 0, nil
		}
		f := l.queue.Find(offset)
		leased := f != nil && f.Acquire()
		// The log was truncated in between, and these bytes may be zeros now. Or a write was under way, and has ended.
		// Or the file was dropped.
		if m != l.marks.Load() || !leased && (offset < l.FirstOffset() || l.writer.Wait(writes)) {
			if leased {
				f.Release()
			}
			continue
		}
		if !leased {
			return nil, 0, ErrTruncating.With("offset", offset).WithRetry(retryTruncating)
		}
		return f, min(int64(limit), end-offset, f.End()-offset), nil
	}
}
