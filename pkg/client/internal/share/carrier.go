package share

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const (
	// idleTime is how long a stream stays open that carries nothing.
	idleTime = time.Second
	// forever is a time that never passes, and to which the age of a carrier can be added.
	forever time.Duration = 1 << 62
)

// call belongs to the carrier while it is in queue or sent. Whoever removes it sets the outcome and signals done.
type call[Q, A any] struct {
	request  Q
	bytes    int
	deadline time.Duration // since the carrier was opened
	number   uint64        // on the stream, from 1; 0: not sent
	outcome  Outcome[Q, A]
	done     chan struct{} // capacity 1; nil in the placeholder of a call that was given up
}

// carrier is an open stream with the calls that it carries.
type carrier[Q, A any] struct {
	l      *Lane[Q, A]
	stream Stream[Q, A]
	wake   chan struct{} // capacity 1: there is something for the writer
	ended  chan struct{} // closed when the reader has ended
	opened time.Time
	// waking counts callers that have their outcome and have not run yet. Many will call again at once, so the last of
	// them wakes the writer: one request costs the servers much less than two of half the size.
	waking atomic.Int64

	mu       sync.Mutex
	queue    []*call[Q, A] // not sent yet
	sent     []*call[Q, A] // without an answer yet, oldest first
	bytes    int           // of both
	calls    int           // that may be in both, and
	room     int           // bytes of them
	numbered uint64
	closed   bool // takes no more calls
	// One timer serves all calls: one for each would be a large part of what a call costs.
	timer *time.Timer
	due   time.Duration // when it fires; no deadline is earlier
}

func newCarrier[Q, A any](l *Lane[Q, A], stream Stream[Q, A]) *carrier[Q, A] {
	s := &carrier[Q, A]{
		l: l, stream: stream, wake: make(chan struct{}, 1), ended: make(chan struct{}), opened: time.Now(),
		calls: l.o.MaxCalls, room: l.o.MaxBytes, due: forever,
	}
	s.timer = time.AfterFunc(forever, s.expire)
	return s
}

// add queues a call; false: there is no room for it.
func (s *carrier[Q, A]) add(c *call[Q, A]) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || len(s.queue)+len(s.sent) >= s.calls || s.bytes+c.bytes > s.room {
		return false
	}
	s.queue = append(s.queue, c)
	s.bytes += c.bytes
	s.watch(c)
	if len(s.queue) == 1 && s.waking.Load() == 0 {
		s.ring()
	}
	return true
}

func (s *carrier[Q, A]) ring() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// await returns when c has its outcome.
func (s *carrier[Q, A]) await(ctx context.Context, c *call[Q, A]) {
	defer s.awake()
	if ended := ctx.Done(); ended != nil {
		select {
		case <-c.done:
			return
		case <-ended:
		}
		s.mu.Lock()
		s.giveUp(c, ctx.Err())
		s.mu.Unlock()
	}
	<-c.done
}

// awake notes that a caller has taken its outcome.
func (s *carrier[Q, A]) awake() {
	if s.waking.Add(-1) > 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) > 0 {
		s.ring()
	}
}

// watch has the timer fire at the deadline of c at the latest. s.mu is held.
func (s *carrier[Q, A]) watch(c *call[Q, A]) {
	if c.deadline < s.due {
		s.due = c.deadline
		s.timer.Reset(s.due - time.Since(s.opened))
	}
}

// expire gives up the calls whose time is over.
func (s *carrier[Q, A]) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due = forever
	now := time.Since(s.opened)
	for _, c := range slices.Concat(s.sent, s.queue) {
		if c.deadline <= now {
			s.giveUp(c, context.DeadlineExceeded)
		} else {
			s.watch(c)
		}
	}
}

// giveUp ends a call with the error of a context, unless it has its outcome. s.mu is held.
func (s *carrier[Q, A]) giveUp(c *call[Q, A], err error) {
	err = grpcx.FromStatus(status.FromContextError(err).Err()) // as gRPC reports it
	if i := slices.Index(s.sent, c); i >= 0 {
		s.sent[i] = &call[Q, A]{bytes: c.bytes, deadline: forever} // its answer is still to come
		c.outcome = Outcome[Q, A]{Result: Lost, Err: err, Stream: s.stream, Number: c.number}
	} else if i := slices.Index(s.queue, c); i >= 0 {
		s.queue = slices.Delete(s.queue, i, i+1)
		s.bytes -= c.bytes
		c.outcome = Outcome[Q, A]{Result: GivenUp, Err: err}
	} else {
		return
	}
	s.release([]*call[Q, A]{c})
}

// write sends what is queued until the stream ends, or is closed as it is not needed any more.
func (s *carrier[Q, A]) write() {
	idle := time.NewTimer(idleTime)
	defer idle.Stop()
	for {
		select {
		case <-s.wake:
		case <-idle.C:
			s.rest()
		case <-s.ended:
			return
		}
		s.gather()
		for {
			request, last := s.take()
			if request != nil && s.stream.SendMsg(request) != nil {
				return // the reader finds out why
			}
			if last {
				_ = s.stream.CloseSend() // fails only with the stream
				return
			}
			if request == nil {
				break
			}
		}
		idle.Reset(idleTime)
	}
}

// gather lets callers that are ready to run add their calls first.
func (s *carrier[Q, A]) gather() {
	for before := 0; s.l.callers.Load() > 1; {
		runtime.Gosched()
		s.mu.Lock()
		now := len(s.queue)
		s.mu.Unlock()
		if now <= before {
			return
		}
		before = now
	}
}

// rest closes the carrier if it carries nothing.
func (s *carrier[Q, A]) rest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue)+len(s.sent) == 0 {
		s.close()
	}
}

// close has new calls go another way. s.mu is held.
func (s *carrier[Q, A]) close() {
	s.closed = true
	s.l.open.CompareAndSwap(s, nil)
}

// take returns the next request to send, or nil; last says that nothing will follow.
func (s *carrier[Q, A]) take() (request any, last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		return nil, s.closed
	}
	calls, bytes := make([]Q, 0, min(len(s.queue), s.l.o.MaxCalls)), 0
	for _, c := range s.queue[:cap(calls)] {
		if len(calls) > 0 && bytes+c.bytes > s.l.o.MaxBytes {
			break
		}
		calls, bytes = append(calls, c.request), bytes+c.bytes
	}
	front := s.queue[:len(calls)]
	if encoded, err := s.stream.Encode(calls); err != nil {
		s.bytes -= bytes
		s.release(front) // they go alone, which shows whose error it is; awake wakes the writer for the rest
	} else {
		for _, c := range front {
			s.numbered++
			c.number = s.numbered
		}
		request, s.sent = encoded, append(s.sent, front...)
	}
	s.queue = slices.Delete(s.queue, 0, len(front))
	return request, s.closed && len(s.queue) == 0
}

// read hands out answers until the stream ends, and then settles what is left.
func (s *carrier[Q, A]) read() {
	defer close(s.ended)
	for {
		a, err := s.stream.Recv()
		if err == nil {
			err = s.answer(a)
		}
		if err != nil {
			s.fail(err)
			return
		}
	}
}

func (s *carrier[Q, A]) answer(a Answers[A]) error {
	s.mu.Lock()
	n := len(a.Results)
	if n > len(s.sent) {
		defer s.mu.Unlock()
		return errdefs.Newf(errdefs.Internal, "STREAM_OUT_OF_STEP", "%d answers for %d calls", n, len(s.sent))
	}
	if a.Calls > 0 {
		s.calls = a.Calls
	}
	if a.Bytes > 0 {
		s.room = a.Bytes
	}
	if a.Closing {
		s.close()
		s.ring()
	}
	front := s.sent[:n]
	s.sent = s.sent[n:]
	for i, c := range front {
		s.bytes -= c.bytes
		c.outcome = Outcome[Q, A]{Result: Answered, Answer: a.Results[i], Stream: s.stream, Number: c.number}
	}
	s.mu.Unlock()
	s.release(front)
	return nil
}

// release lets the callers go on, and clears calls.
func (s *carrier[Q, A]) release(calls []*call[Q, A]) {
	calls = slices.DeleteFunc(calls, func(c *call[Q, A]) bool { return c.done == nil })
	s.waking.Add(int64(len(calls)))
	for i, c := range calls {
		calls[i] = nil
		c.done <- struct{}{}
	}
}

// fail settles the calls that an ended stream has left behind.
func (s *carrier[Q, A]) fail(err error) {
	if errors.Is(err, io.EOF) {
		err = errdefs.New(errdefs.Unavailable, "STREAM_ENDED", "the server ended the stream before it had answered everything")
	}
	notTaken := s.l.o.NotTaken(err)
	s.mu.Lock()
	s.close()
	left := append(slices.Clone(s.sent), s.queue...)
	s.sent, s.queue = nil, nil
	s.timer.Stop()
	for _, c := range left {
		if c.number > 0 && (notTaken == 0 || c.number < notTaken) {
			c.outcome = Outcome[Q, A]{Result: Lost, Err: err, Stream: s.stream, Number: c.number}
		}
	}
	s.mu.Unlock()
	s.release(left)
}
