package commitlog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// A disk with a limit delivers in bursts, and the readers of a burst keep all processors busy. Go looks at the network
// only every 10 ms then, so each step of a send waits that long. Therefore, while the log grows, cold readers need a
// slot, so that their whole cost takes half of the time on half of the processors. They also wait for sends that are
// under way, but keep a fifth of the time even if sends never end.

const (
	// coldLife is how long a Fetch makes its part of the log cold, and how long a log that has grown counts as growing.
	coldLife = time.Second
	// liveBytes at the end of the log are never cold.
	liveBytes = 4 << 20
	// longestPause bounds each wait for sends, and the work for which one rest is taken.
	longestPause = 5 * time.Millisecond
	// slotPatience is after what a reader goes on without a slot, as the holders may be waiting for the disk.
	slotPatience = 250 * time.Millisecond
	// wholeCost is the work that a cold message causes, as a multiple of the time in its slot. The rest of that work is
	// done by the kernel's reads, by the sockets and by the proxy.
	wholeCost = 2
	// shortestRest is the shortest rest that is worth a timer.
	shortestRest = 500 * time.Microsecond
)

// sighting is an offset, and when it was noted.
type sighting struct {
	offset int64
	at     time.Time
}

// coldSlots decides who is a cold reader, and has the slots that are free.
type coldSlots struct {
	// fetched is the highest offset that was lately read from the disk. A reader is cold if it is nearer to that
	// offset than to the end of the log: the disk reads ahead, so a cold reader may go far without a Fetch.
	fetched atomic.Pointer[sighting]
	grown   atomic.Pointer[sighting] // the end of the log, and when a cold reader first saw it
	free    chan *ColdSlot
}

// ColdSlot is the permission to use a processor for a cold read. Other reads get a nil ColdSlot.
type ColdSlot struct {
	free      chan<- *ColdSlot
	began     time.Time
	restUntil time.Time
	workUntil time.Time // before that, sends are not waited for again
}

func newColdSlots(count int) *coldSlots {
	s := &coldSlots{free: make(chan *ColdSlot, count)}
	for range count {
		s.free <- &ColdSlot{free: s.free}
	}
	return s
}

// noteFetch notes that the disk is asked for the bytes at an offset.
func (s *coldSlots) noteFetch(offset int64) {
	if last, now := s.fetched.Load(), time.Now(); last == nil || offset >= last.offset || now.Sub(last.at) > coldLife {
		s.fetched.Store(&sighting{offset, now})
	}
}

// fetchedNear returns the last fetch if a read at an offset is nearer to it than to the end of the log, else nil.
func (s *coldSlots) fetchedNear(offset, end int64) *sighting {
	fetched := s.fetched.Load()
	if fetched == nil || offset >= min((fetched.offset+end)/2, end-liveBytes) {
		return nil
	}
	return fetched
}

// needed reports whether a read at an offset is cold, and the log grows.
func (s *coldSlots) needed(offset, end int64) bool {
	fetched := s.fetchedNear(offset, end)
	if fetched == nil {
		return false
	}
	now, grown := time.Now(), s.grown.Load()
	switch {
	case now.Sub(fetched.at) > coldLife:
		s.fetched.CompareAndSwap(fetched, nil)
		return false
	case grown == nil:
		s.grown.Store(&sighting{offset: end})
		return false
	case grown.offset != end:
		s.grown.Store(&sighting{end, now})
		return true
	}
	return now.Sub(grown.at) <= coldLife
}

// AwaitColdSlot returns when the caller may copy records from an offset on. It must have fetched them, and calls End
// when it has its copies. The only error is that ctx has ended.
func (l *Log) AwaitColdSlot(ctx context.Context, offset int64) (*ColdSlot, error) {
	var s *ColdSlot
	if !l.coldSlots.needed(offset, l.End()) {
		return s, nil
	}
	select {
	case s = <-l.coldSlots.free:
	case <-time.After(slotPatience):
		return s, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if rest := time.Until(s.restUntil); rest > shortestRest {
		backoff.Sleep(ctx, rest)
	}
	if !time.Now().Before(s.workUntil) {
		s.workUntil = l.awaitSends(ctx)
	}
	s.began = time.Now()
	if earliest := s.began.Add(-2 * shortestRest); s.restUntil.Before(earliest) { // idle time is not saved up
		s.restUntil = earliest
	}
	if err := ctx.Err(); err != nil {
		s.free <- s
		return nil, err
	}
	return s, nil
}

// awaitSends waits for the sends that are under way, and returns until when further ones are not waited for.
func (l *Log) awaitSends(ctx context.Context) (workUntil time.Time) {
	began := time.Now()
	_ = l.Readable().WaitUntil(ctx, l.End(), began.Add(longestPause)) // the read goes on in any case
	return time.Now().Add(time.Since(began) / 4)
}

// End passes the slot on. The next reader rests for as long as this one's messages keep a processor busy.
func (s *ColdSlot) End() {
	if s != nil {
		s.restUntil = s.restUntil.Add(2 * wholeCost * min(time.Since(s.began), longestPause))
		s.free <- s
	}
}
