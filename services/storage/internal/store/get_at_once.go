package store

import (
	"context"
	"errors"
	"slices"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// These bounds keep a read with Get.AtOnce well below a millisecond.
const (
	maxScanAtOnce  = 1024 // units
	maxBytesAtOnce = 512 << 10
)

// ErrNotAtOnce says that a read has to be repeated without Get.AtOnce.
var ErrNotAtOnce = errors.New("the read may take long")

// getAtOnce is Get within the local bounds of a queue, from memory. It leaves all else to the read that may wait, also
// the search for the cause of a failure.
func (s *Store) getAtOnce(ctx context.Context, q *queue.Queue, g *Get, readable int64) (GetResult, error) {
	lo, hi, known := q.CachedBounds(s.log.FirstOffset(), readable)
	if !known || g.QueueOffset < lo || g.QueueOffset > hi {
		return GetResult{}, ErrNotAtOnce
	}
	r := GetResult{Status: NoNewMessage, Next: g.QueueOffset, Max: hi}
	if r.Min, _ = s.oldest(q, lo); r.Next == hi {
		return r, nil
	}
	picks, size, err := s.choose(ctx, q, g, &r, make([]pick, 0, 64))
	if err != nil || size > maxBytesAtOnce {
		return GetResult{}, ErrNotAtOnce
	}
	if len(picks) > 0 && (!s.areWarm(picks, readable) || s.copyRecords(q, g, &r, picks, size) != nil) {
		return GetResult{}, ErrNotAtOnce
	}
	r.Status = NoMatchedMessage
	if len(r.Records) > 0 {
		r.Status = Found
	}
	s.count(ctx, g, r.Records)
	return r, nil
}

// areWarm reports whether records are in memory, and their reader needs neither a turn nor a hint at a slave.
func (s *Store) areWarm(picks []pick, readable int64) bool {
	first := picks[0].Offset
	if o := s.o.SlaveReads; o.Slaves != nil && readable-first > o.Cached || s.log.Cold(first) {
		return false
	}
	return !slices.ContainsFunc(picks, func(p pick) bool { return !s.log.Cached(p.Offset, int(p.Size)) })
}

// fillAtOnce is fill for a record that is in memory.
func (s *Store) fillAtOnce(r *Record) error {
	if !s.log.CopyCached(r.Bytes, r.Offset) {
		return ErrNotAtOnce
	}
	return r.check(len(r.Bytes))
}
