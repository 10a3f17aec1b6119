package sends

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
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
func (s *sendDeadlines) deadline(r *sendRequest, now time.Time) (deadline, first time.Time) {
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
func (s *sendDeadlines) recordFailure(r *sendRequest, first time.Time) {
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
func (r *sendRequest) javaMessageID() string {
	if id := r.uniqueKey(); r.Language == frame.Java && len(id) <= wire.MaxIDLength {
		return id
	}
	return ""
}

// sendContext returns the context of a send. If the client awaits the answer, it ends within the client's timeout.
func (s *Service) sendContext(r *sendRequest) context.Context {
	now := r.StartedAt
	if r.OneWay() {
		return r.conn.oneWaySendContexts.WithTimeout(now,
			max(requests.Timeout, s.sendDeadlines.clientTimeout-s.sendDeadlines.margin()))
	}
	contexts := &r.conn.twoWaySendContexts
	if r.MayBeOneWay() { // its client may close the connection at once
		contexts = &r.conn.oneWaySendContexts
	}
	var deadline time.Time
	deadline, r.clientFirstTryAt = s.sendDeadlines.deadline(r, now)
	return contexts.WithTimeout(now, deadline.Sub(now))
}
