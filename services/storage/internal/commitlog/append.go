package commitlog

import (
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// Cursor is the next queue offset of one queue. The log's append lock guards it.
type Cursor struct{ next int64 }

// NewCursor makes a cursor at next.
func NewCursor(next int64) *Cursor { return &Cursor{next: next} }

// Next returns the next queue offset. No Append with this cursor may run meanwhile.
func (c *Cursor) Next() int64 { return c.next }

// Skip passes over n queue offsets that records of other queues have taken. The rule of Next holds.
func (c *Cursor) Skip(n int64) { c.next += n }

// Batch holds records that are written side by side into one file, all of them or none.
type Batch struct {
	// Records are complete records as record.Append makes them; Append stamps them in place.
	Records [][]byte
	// Cursor gives the queue offsets and moves on by one a record; nil: all are 0, as for prepared and rollback records.
	Cursor *Cursor
	// Now is the caller's clock, read just before, so that it is not read under the lock. Zero: Append reads it.
	Now time.Time
	// At is set by the append, and is valid if that has succeeded.
	At Appended
}

func (b *Batch) size() (n int64) {
	for _, r := range b.Records {
		n += int64(len(r))
	}
	return n
}

// Appended says where the first record of a batch went; the others follow side by side.
type Appended struct {
	Offset         int64 // log offset of the first record
	Next           int64 // log offset after the last one
	QueueOffset    int64 // of the first record
	StoreTimestamp int64 // ms since 1970, of all
}

// Append is AppendGroup for one batch.
func (l *Log) Append(b *Batch) (Appended, error) {
	if _, err := l.AppendGroup([]*Batch{b}); err != nil {
		return Appended{}, err
	}
	return b.At, nil
}

// AppendGroup gives the records their places and times, and writes them by one call for each file. The first n batches
// are in the log when it returns, and are durable when Flushed has passed their At.Next. The error says why the other
// batches are not in the log: vfs.ErrNoSpace, after which the log goes on once there is space; ErrTooLarge; ErrFaulted;
// ErrClosed. It allocates nothing.
func (l *Log) AppendGroup(batches []*Batch) (n int, err error) {
	l.mu.Lock()
	for n < len(batches) && err == nil {
		var more int
		more, err = l.appendToFile(batches[n:])
		n += more
	}
	l.noteAppend(err)
	l.noteStop()
	m := l.marks.Load()
	l.mu.Unlock()
	if n > 0 {
		m.written.Advance(batches[n-1].At.Next)
		l.askFlush()
	}
	return n, err
}

// appendToFile writes the first batch, and the following ones that fit into the same file. It returns their number.
func (l *Log) appendToFile(batches []*Batch) (int, error) {
	n, total := 1, batches[0].size()
	if err := l.place(total); err != nil {
		return 0, err
	}
	for room := l.tail.End() - l.end - record.BlankSize; n < len(batches); n++ {
		size := batches[n].size()
		if size == 0 || total+size > room {
			break
		}
		total += size
	}
	if err := l.extend(l.end + total); err != nil {
		return 0, err
	}
	if l.ahead.Load() {
		l.askAhead()
	}
	pos, end, lastStamp := l.end-l.tail.Start(), l.end, l.lastStamp
	l.pieces = l.pieces[:0]
	for _, b := range batches[:n] {
		end = l.assign(b, end)
	}
	written, err := l.tail.WritevAt(l.pieces, pos)
	clear(l.pieces)
	if err != nil {
		l.lastStamp = lastStamp
		return l.takeBack(batches[:n], l.end+int64(written), err)
	}
	l.end = end
	l.zeroAhead()
	return n, nil
}

// takeBack undoes a write that failed at the log offset reached, and returns how many batches stay in the log. On a
// full copy-on-write disk the complete ones stay: it may have no room to erase them, and the next start would then find
// messages that were refused.
func (l *Log) takeBack(batches []*Batch, reached int64, err error) (kept int, _ error) {
	end := batches[len(batches)-1].At.Next
	// A reserved file that fills up within a write shares its blocks with a copy, even if it claims to be InPlace.
	keepsComplete := vfs.IsScarce(err) && (reached < end || !l.tail.InPlace())
	for _, b := range batches {
		if keepsComplete && b.At.Next <= reached {
			kept, l.end, l.lastStamp = kept+1, b.At.Next, b.At.StoreTimestamp
		} else if b.Cursor != nil {
			b.Cursor.next -= int64(len(b.Records))
		}
	}
	if kept == len(batches) { // Only the zeros over the rest of an earlier write are missing.
		return kept, nil
	}
	return kept, l.failed(err, end-l.end)
}

// assign stamps a batch that begins at a log offset, adds its records to l.pieces, and returns where it ends.
func (l *Log) assign(b *Batch, at int64) int64 {
	l.lastStamp = l.stamp(b.Now)
	b.At = Appended{Offset: at, StoreTimestamp: l.lastStamp}
	if b.Cursor != nil {
		b.At.QueueOffset = b.Cursor.next
	}
	queueOffset := b.At.QueueOffset
	for _, r := range b.Records {
		record.Stamp(r, queueOffset, at, l.lastStamp)
		at, l.pieces = at+int64(len(r)), appendPiece(l.pieces, r)
		if b.Cursor != nil {
			queueOffset++
			b.Cursor.next = queueOffset
		}
	}
	b.At.Next = at
	return at
}

// appendPiece lengthens the last piece if the record follows it in memory, as one system call takes only 1,024 pieces.
func appendPiece(pieces [][]byte, rec []byte) [][]byte {
	if n := len(pieces); n > 0 {
		last := pieces[n-1]
		if rest := last[len(last):cap(last)]; len(rest) >= len(rec) && &rest[0] == &rec[0] {
			pieces[n-1] = last[:len(last)+len(rec)]
			return pieces
		}
	}
	return append(pieces, rec)
}

// stamp returns the store time of a batch, ms. Store times do not decrease when callers append in another order than they read their
// clocks; but after the clock was set back, the new time is used.
func (l *Log) stamp(now time.Time) int64 {
	if now.IsZero() {
		now = l.o.Now()
	}
	if ms := now.UnixMilli(); ms > l.lastStamp || ms <= l.lastStamp-maxStale {
		return ms
	}
	return l.lastStamp
}

// place points tail at a file with room for total bytes and a blank record after them. Until the next
// file is ready nothing of the log is touched.
func (l *Log) place(total int64) error {
	if total == 0 {
		return errdefs.Invalid("records", "a batch needs at least one record")
	}
	if err := l.usable(); err != nil {
		return err
	}
	if size := l.FileSize(); total+record.BlankSize > size {
		return ErrTooLarge.With("bytes", total).With("file_size", size)
	}
	if err := l.begin(); err != nil {
		return err
	}
	free := l.tail.End() - l.end
	if total+record.BlankSize <= free {
		return nil
	}
	next, err := l.fileAt(l.tail.End())
	if err != nil {
		return err
	}
	if err := next.Reserve(); err != nil {
		return err
	}
	if err := l.fillUp(free); err != nil {
		return l.failed(err, record.BlankSize)
	}
	l.end = next.Start()
	l.setTail(next)
	return nil
}

// begin makes sure that the abort file is there, and that tail is a file with blocks for every byte.
func (l *Log) begin() error {
	if !l.abort {
		if err := l.writeAbort(); err != nil {
			return err
		}
	}
	if l.tail == nil {
		f, err := l.fileAt(l.end)
		if err != nil {
			return err
		}
		l.setTail(f)
	}
	err := l.tail.Reserve()
	if err == nil && !l.tail.InPlace() && !l.loggedNoReservation {
		l.loggedNoReservation = true
		l.o.Log.Info("the file system guarantees no space for log files, because it copies on write or lacks fallocate; " +
			"sends then cost more, and a full disk can stop them within a file")
	}
	return err
}

func (l *Log) setTail(f *mappedfile.File) {
	l.tail, l.asked = f, false
	l.tailEnd.Store(f.End())
}

// fileAt returns the file that holds offset, which is made unless it was made ahead.
func (l *Log) fileAt(offset int64) (*mappedfile.File, error) {
	l.makeMu.Lock()
	defer l.makeMu.Unlock()
	l.made = -1
	if f := l.queue.Find(offset); f != nil {
		return f, nil
	}
	f, err := l.queue.Create(offset)
	if errors.Is(err, mappedfile.ErrSync) {
		return nil, l.fail(err)
	}
	return f, err
}

// fillUp closes the tail by RocketMQ's blank record; a rest too small for one stays zero.
func (l *Log) fillUp(free int64) error {
	if free < record.BlankSize {
		return nil
	}
	_, err := l.tail.WriteAt(record.AppendBlank(nil, int32(free)), l.end-l.tail.Start())
	return err
}

// AppendRaw writes what a master sent: bodies side by side from offset, which must be the end (ErrGap). They may begin, end
// and cross files anywhere in a record. n is how much is in the log now: all of it, or what went before vfs.ErrNoSpace.
// Readable is not touched. It allocates nothing once the log has seen as many bodies at once.
func (l *Log) AppendRaw(offset int64, bodies [][]byte) (n int, err error) {
	l.mu.Lock()
	n, err = l.appendRaw(offset, bodies)
	l.noteAppend(err)
	l.noteStop()
	m, end := l.marks.Load(), l.end
	l.mu.Unlock()
	if n > 0 {
		m.written.Advance(end)
		l.askFlush()
	}
	return n, err
}

func (l *Log) appendRaw(offset int64, bodies [][]byte) (n int, err error) {
	if err := l.usable(); err != nil {
		return 0, err
	}
	if offset != l.end {
		return 0, ErrGap.With("offset", offset).With("end", l.end)
	}
	rest := mappedfile.NewBodies(bodies)
	for rest.More() {
		if err := l.begin(); err != nil {
			return n, err
		}
		l.pieces = rest.Take(l.pieces[:0], l.tail.End()-l.end)
		want := int64(0)
		for _, p := range l.pieces {
			want += int64(len(p))
		}
		if err := l.extend(l.end + want); err != nil {
			return n, err
		}
		m, err := l.tail.WritevAt(l.pieces, l.end-l.tail.Start())
		clear(l.pieces)
		if err != nil {
			return n, l.failed(err, want)
		}
		n += m
		l.end += int64(m)
		l.own.Store(l.end)
		l.lastStamp = 0
		if l.end == l.tail.End() {
			l.tail = nil
		} else if l.tail.End()-l.end < l.FileSize()/slaveLead {
			l.askAhead()
		}
	}
	if n > 0 && l.tail != nil {
		l.zeroAhead()
	}
	return n, nil
}

// failed handles a failed write of n bytes, some of which may be behind the end now. After a full disk the log goes on: they are zeroed,
// or overwritten by the next append.
func (l *Log) failed(err error, n int64) error {
	if !vfs.IsScarce(err) {
		return l.fail(err)
	}
	if zerr := l.tail.Discard(l.end-l.tail.Start(), n); zerr != nil {
		return l.fail(errors.Join(err, zerr))
	}
	return err
}
