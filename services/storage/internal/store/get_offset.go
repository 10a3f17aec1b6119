package store

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

var errOtherSize = ErrNoRecord.WithMsg("the record there has another size")

// GetByOffset reads the record that starts at offset in the local log; size is its size where known, else 0.
func (s *Store) GetByOffset(offset int64, size int) (Record, error) {
	r, err := s.recordAt(offset, size)
	if errors.Is(err, ErrDamaged) || errors.Is(err, ErrNoRecord) {
		s.o.Inspector.InspectOffset(offset)
	}
	return r, err
}

func (s *Store) recordAt(offset int64, size int) (Record, error) {
	readable := s.log.Readable().Load()
	if offset < 0 || offset >= readable {
		return Record{}, ErrNotReadable.With("offset", offset).With("readable", readable)
	}
	most := int(min(readable-offset, int64(s.maxBody()+recordRoom)))
	b, release, err := s.log.View(offset, min(most, record.BlankSize))
	if err != nil {
		return Record{}, err
	}
	claims := record.Claims(b)
	release()
	if b, release, err = s.log.View(offset, min(most, max(claims, peek))); err != nil {
		return Record{}, err
	}
	defer release()
	n, kind, err := record.Check(b, offset, record.CheckOptions{CRC: true, Offset: true})
	if err != nil || kind != record.Record {
		if bad := s.log.Unreadable(offset, len(b)); bad != nil {
			return Record{}, damagedAt(offset, bad)
		}
	}
	switch {
	case err != nil:
		if record.Begins(b, offset) {
			return Record{}, damagedAt(offset, err)
		}
		return Record{}, ErrNoRecord.With("offset", offset)
	case kind != record.Record:
		return Record{}, ErrNoRecord.With("offset", offset)
	case size > 0 && size != n:
		return Record{}, errOtherSize.With("offset", offset).With("size", n)
	}
	r := Record{Offset: offset, Bytes: append([]byte(nil), b[:n]...)}
	return r, record.Decode(r.Bytes, &r.View)
}

// readableTimeout bounds the wait for a record that the master's log has, and that is not readable yet.
const readableTimeout = 2 * time.Second

// AwaitByOffset is GetByOffset for a caller that may have the offset from a put, whose answer can come before Readable
// has followed. The writable master waits for that, for half of the caller's time at most. It also reads the archive.
func (s *Store) AwaitByOffset(ctx context.Context, offset int64, size int) (Record, error) {
	r, err := s.GetByOffset(offset, size)
	if err != nil && s.archive != nil && offset >= 0 && offset < s.log.FirstOffset() {
		return s.archivedByOffset(ctx, offset, size, err)
	}
	early := errors.Is(err, ErrNotReadable) || errors.Is(err, ErrDamaged) // Readable may lie inside the record
	if !early || offset < 0 || offset >= s.log.End() || s.gate.CheckWritable() != nil {
		return r, err
	}
	until := time.Now().Add(boundedWait(ctx, readableTimeout))
	_ = s.log.Readable().WaitUntil(ctx, s.log.End(), until) // the read says what is wrong
	return s.GetByOffset(offset, size)
}

// boundedWait shortens a wait to half of the caller's time, so that the answer still reaches it.
func boundedWait(ctx context.Context, wait time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(wait, time.Until(deadline)/2)
	}
	return wait
}

// CheckQueued returns ErrNoRecord unless the queue that a record claims names it. The record must be dispatched.
func (s *Store) CheckQueued(r *Record) error {
	if r.archived && record.Queued(r.View.SysFlag) { // the archive finds no record within the body of another
		return nil
	}
	if q := s.queues.Lookup(string(r.View.Topic), r.View.QueueID); q != nil {
		var unit [1]queue.Unit
		if n, err := q.Read(r.View.QueueOffset, unit[:]); err == nil && n == 1 && unit[0].LogOffset == r.Offset {
			return nil
		}
	}
	return ErrNoRecord.With("offset", r.Offset)
}

func damagedAt(offset int64, why error) error {
	return ErrDamaged.WithMsg("%s: %v", ErrDamaged.Msg, why).With("offset", offset)
}

// peek is how much of a record identifies it, bytes.
const peek = 256

// recordRoom is what a record has besides its body at most, bytes (RocketMQ: maxMessageSize + 64 KiB).
const recordRoom = 64 << 10

// maxBody is the largest body, bytes.
func (s *Store) maxBody() int {
	if s.o.Limits.MaxBody > 0 {
		return s.o.Limits.MaxBody
	}
	return record.DefaultMaxBody
}
