package classic

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// sendDeadlines keeps the work on a send within the time of its client. All tries of a Java client's send share that
// time, and only the message's id shows that a request is a further try, which may come on another connection.
type sendDeadlines struct {
	clientTimeout time.Duration // the clients' sendMsgTimeout

	mu            sync.Mutex
	firstTryTimes map[string]time.Time // by message id; kept until the client's timeout has passed
	trackedCount  atomic.Int64         // is len(firstTryTimes), and can be read without the lock
}

// deadline returns when a try that has come now must be answered, and when the first try of its message came.
func (s *sendDeadlines) deadline(r *Request, now time.Time) (deadline, first time.Time) {
	first = now
	if s.trackedCount.Load() > 0 {
		s.mu.Lock()
		if at, ok := s.firstTryTimes[r.javaMessageID()]; ok && now.Sub(at) < s.clientTimeout {
			first = at
		}
		s.mu.Unlock()
	}
	// The first try leaves time to try another broker group. A later try leaves half of the rest for its answer.
	left := first.Add(s.clientTimeout).Sub(now)
	return now.Add(max(left-s.margin(), left/2)), first
}

func (s *sendDeadlines) margin() time.Duration { return min(s.clientTimeout/6, 500*time.Millisecond) }

// recordFailure remembers when the first try of a failed send came. A quick failure leaves the next try its full time
// and is not recorded, so no more ids are kept than requests have waited.
func (s *sendDeadlines) recordFailure(r *Request, first time.Time) {
	id, took := r.javaMessageID(), time.Since(first)
	if id == "" || took < s.margin()/4 {
		return
	}
	id = strings.Clone(id) // The map must not keep the whole header alive.
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.firstTryTimes[id].Equal(first) {
		return
	}
	if s.firstTryTimes == nil {
		s.firstTryTimes = map[string]time.Time{}
	}
	s.firstTryTimes[id] = first
	s.trackedCount.Store(int64(len(s.firstTryTimes)))
	time.AfterFunc(s.clientTimeout-took, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.firstTryTimes[id].Equal(first) {
			delete(s.firstTryTimes, id)
			s.trackedCount.Store(int64(len(s.firstTryTimes)))
		}
	})
}

// javaMessageID returns the message id of a Java client's send, else "". Only Java's retries share a timeout.
func (r *Request) javaMessageID() string {
	if id := r.uniqueKey(); r.Language == frame.Java && len(id) <= maxIDLength {
		return id
	}
	return ""
}

// contextFor returns the context of a request that is not a send.
func (s *Server) contextFor(r *Request) (context.Context, context.CancelFunc) {
	if isPull(r.Code) {
		return s.pullContext(), func() {}
	}
	return requestContext()
}

// sendContext returns the context of a send. If the client awaits the answer, it ends within the client's timeout.
func (s *Server) sendContext(r *Request) context.Context {
	now := r.startedAt
	if r.OneWay() {
		return r.conn.oneWaySendContexts.withTimeout(now,
			max(requestTimeout, s.sendDeadlines.clientTimeout-s.sendDeadlines.margin()))
	}
	contexts := &r.conn.twoWaySendContexts
	if r.mayBeOneWay() { // its client may close the connection at once
		contexts = &r.conn.oneWaySendContexts
	}
	var deadline time.Time
	deadline, r.clientFirstTryAt = s.sendDeadlines.deadline(r, now)
	return contexts.withTimeout(now, deadline.Sub(now))
}

// pullContext returns a shared context for a step of a pull, which is too short to pay for a timer of its own.
func (s *Server) pullContext() context.Context {
	return s.sharedPullContexts.withTimeout(time.Now(), requestTimeout)
}

// sharedContexts lets the requests that come at about the same time share a context, and so a timer.
type sharedContexts struct {
	parent context.Context //nolint:containedctx // it has the life of its owner
	last   atomic.Pointer[sharedContext]
}

type sharedContext struct {
	ctx      context.Context    //nolint:containedctx // it is handed to the next requests
	cancel   context.CancelFunc // not called: a request may use ctx until its deadline
	deadline time.Time
}

// withTimeout returns a context that ends after limit, or up to a 64th of it earlier.
func (s *sharedContexts) withTimeout(now time.Time, limit time.Duration) context.Context {
	deadline := now.Add(limit)
	if last := s.last.Load(); last != nil && !last.deadline.After(deadline) && deadline.Sub(last.deadline) < limit/64 {
		return last.ctx
	}
	ctx, cancel := context.WithDeadline(s.parent, deadline)
	s.last.Store(&sharedContext{ctx, cancel, deadline})
	return ctx
}
