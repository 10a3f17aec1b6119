package store

import (
	"context"
	"errors"
	"slices"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// These bounds keep a read with Get.NonBlocking well below a millisecond.
const (
	maxScanAtOnce  = 1024 // units
	maxBytesAtOnce = 512 << 10
)

// ErrWouldBlock says that a read has to be repeated without Get.NonBlocking.
var ErrWouldBlock = errors.New("the read may take long")

// getNonBlocking is Get within the local bounds of a queue, from memory. It leaves all else to the read that may wait,
// also the search for the cause of a failure.
func (s *Store) getNonBlocking(ctx context.Context, q *queue.Queue, g *Get, readable int64) (GetResult, error) {
	lo, hi, known := q.CachedBounds(s.log.FirstOffset(), readable)
	if !known || g.QueueOffset < lo || g.QueueOffset > hi || g.Select != nil && hi-g.QueueOffset > int64(g.MaxMessages) {
		return GetResult{}, ErrWouldBlock
	}
	r := GetResult{Status: NoNewMessage, Next: g.QueueOffset, Max: hi}
	if r.Min, _ = s.oldestOffset(q, lo); r.Next == hi {
		return r, nil
	}
	picks, size, err := s.selectUnits(ctx, q, g, &r, make([]selectedUnit, 0, 64))
	if err != nil || size > maxBytesAtOnce || r.NeededBytes > 0 {
		return GetResult{}, ErrWouldBlock
	}
	if len(picks) > 0 && (!s.areCached(picks, readable) || s.copyRecords(q, g, &r, picks) != nil) {
		return GetResult{}, ErrWouldBlock
	}
	r.Status = NoMatchedMessage
	if len(r.Records) > 0 {
		r.Status = Found
	}
	s.countRead(ctx, g, r.Records)
	return r, nil
}

// areCached reports whether records are in memory, so that their reader is neither throttled nor sent to a slave.
func (s *Store) areCached(picks []selectedUnit, readable int64) bool {
	first := picks[0].LogOffset
	if o := s.o.SlaveReads; o.Slaves != nil && readable-first > o.Cached || s.log.Cold(first) {
		return false
	}
	return !slices.ContainsFunc(picks, func(p selectedUnit) bool { return !s.log.Cached(p.LogOffset, int(p.Size)) })
}

// fillFromCache is fill for a record that is in memory.
func (s *Store) fillFromCache(r *Record) error {
	if !s.log.CopyCached(r.Bytes, r.Offset) {
		return ErrWouldBlock
	}
	return r.check(len(r.Bytes))
}
