package idempotency

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/internal/census"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

const (
	// turnBytes is what a stream adds to a proposal before it is the next one's turn; a single request may be larger.
	turnBytes = 64 << 10
	// All streams together may have under way what one proposal carries, and each stream its share: more makes all wait longer for the
	// same sum. No share is below the least, as small requests cost more than they spare.
	leastEntries = 128
	leastBytes   = 128 << 10
)

// queue gathers requests until the loop takes them. Single calls are refused when too many wait. Streams are not: each reads on only
// while its part of the queue is short, and all of them are served in turn.
type queue struct {
	wake        syncx.Wakeup
	maxBytes    int64
	maxRequests int

	mu     sync.Mutex
	calls  line
	turns  []*Stream // that have something queued, in the order of their turn
	closed bool
	census census.Census // of the streams
}

// line is requests in their order.
type line struct {
	next    []*Pending
	entries int
	bytes   int64
}

func (l *line) put(p *Pending) {
	l.next = append(l.next, p)
	l.entries += len(p.entries)
	l.bytes += p.bytes
}

func (l *line) pop() *Pending {
	p := l.next[0]
	l.next[0] = nil
	if l.next = l.next[1:]; len(l.next) == 0 {
		l.next = nil
	}
	l.entries -= len(p.entries)
	l.bytes -= p.bytes
	return p
}

// Stream is a client's stream of appends.
type Stream struct {
	a       *Appender
	room    syncx.Wakeup // the line has become shorter
	line    line         // under the queue's lock, as is
	counted int          // see census.Count
}

// Append queues a request after the stream's earlier requests.
func (s *Stream) Append(r Request) (*Pending, error) {
	p := newPending(&r)
	return p, s.a.queue.join(s, p)
}

// Ready waits until the stream may queue another request.
func (s *Stream) Ready(ctx context.Context) error {
	for {
		if !s.a.queue.long(s) {
			return nil
		}
		select {
		case <-s.room:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Share is how many entries, and bytes of them, the stream may have under way at a time, so that others get their part.
func (s *Stream) Share() (entries int, bytes int64) {
	s.a.queue.mu.Lock()
	defer s.a.queue.mu.Unlock()
	return s.a.queue.share()
}

// share is what each stream may have under way. mu is held.
func (q *queue) share() (entries int, bytes int64) {
	n := q.census.Active()
	return max(leastEntries, batchEntries/n), max(leastBytes, batchBytes/int64(n))
}

// put takes a single call.
func (q *queue) put(p *Pending) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return ErrStopped
	case len(q.calls.next) >= q.maxRequests || q.calls.bytes > 0 && q.calls.bytes+p.bytes > q.maxBytes:
		return ErrBusy
	}
	q.calls.put(p)
	q.wake.Send()
	return nil
}

// join takes a request of a stream.
func (q *queue) join(s *Stream, p *Pending) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return ErrStopped
	}
	s.counted = q.census.Count(time.Now(), s.counted)
	if len(s.line.next) == 0 {
		q.turns = append(q.turns, s)
	}
	s.line.put(p)
	q.wake.Send()
	return nil
}

// long reports whether a stream has its share of the queue.
func (q *queue) long(s *Stream) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	entries, bytes := q.share()
	return !q.closed && (s.line.entries >= entries || s.line.bytes >= bytes)
}

// batch is what one proposal carries.
type batch struct {
	requests []*Pending
	entries  int
	bytes    int64
}

// move takes the first request of a line, if the batch stays within 1/part of a proposal.
func (b *batch) move(l *line, part int) bool {
	if len(l.next) == 0 {
		return false
	}
	p := l.next[0]
	if len(b.requests) > 0 && (b.entries+len(p.entries) > batchEntries/part || b.bytes+p.bytes > batchBytes/int64(part)) {
		return false
	}
	b.requests = append(b.requests, l.pop())
	b.entries += len(p.entries)
	b.bytes += p.bytes
	return true
}

// take returns what one proposal can carry: single calls, which up to half of it need not wait for streams, and each stream in turn.
func (q *queue) take() []*Pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	var b batch
	for b.move(&q.calls, 2) {
	}
	for len(q.turns) > 0 && q.turn(q.turns[0], &b) {
	}
	for b.move(&q.calls, 1) {
	}
	return b.requests
}

// turn moves what a stream may add; false: the proposal is full, and its turn goes on with the next one.
func (q *queue) turn(s *Stream, b *batch) bool {
	end := b.bytes + turnBytes
	for len(s.line.next) > 0 && b.bytes < end {
		if !b.move(&s.line, 1) {
			return false
		}
	}
	s.room.Send()
	q.turns = q.turns[1:]
	if len(s.line.next) > 0 {
		q.turns = append(q.turns, s)
	}
	return true
}

// close refuses what comes and returns what is left.
func (q *queue) close() []*Pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	left := q.calls.next
	for _, s := range q.turns {
		left = append(left, s.line.next...)
		s.room.Send()
	}
	q.calls, q.turns = line{}, nil
	return left
}
