package replica

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/tracing"
)

const (
	// mostQuestions bounds the questions that are under way. It suffices for a round trip of 150 ms.
	mostQuestions = 32
	// recentFor is how long a commit index serves for new ids. An id with an older one could expire before its first use.
	recentFor = 2 * probeInterval
)

// question asks the ledger for its bounds. It is sent after all its callers have joined it.
type question struct {
	answered chan struct{}
	bounds   *ledger.Bounds
	err      error
}

// questions lets concurrent callers share one call of the ledger, and remembers what the ledger has answered.
type questions struct {
	bell bell

	mu          sync.Mutex
	next        *question // It is nil while nobody waits for a new one.
	bounds      *ledger.Bounds
	committed   int64
	committedAt time.Time
	outage      error // It says why the ledger has not answered lately.
}

func (qs *questions) join() *question {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.next == nil {
		qs.next = &question{answered: make(chan struct{})}
		qs.bell.ring()
	}
	return qs.next
}

func (qs *questions) take() (q *question) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q, qs.next = qs.next, nil
	return q
}

// noteAnswer takes the ledger's bounds, or the reason why there are none.
func (qs *questions) noteAnswer(bounds *ledger.Bounds, err error) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.outage = err; err == nil {
		qs.bounds, qs.committed, qs.committedAt = bounds, bounds.GetCommittedIndex(), time.Now()
	}
}

func (qs *questions) noteCommitted(index int64) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.committed, qs.committedAt = index, time.Now()
}

// latest returns the last answer, or nil.
func (qs *questions) latest() *ledger.Bounds {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return qs.bounds
}

func (qs *questions) lastCommitted() (index int64, recent bool) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return qs.committed, time.Since(qs.committedAt) < recentFor
}

// explain adds the cause of an outage to the error of a caller's context.
func (qs *questions) explain(err error) error {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return explained(err, qs.outage)
}

// ask sends the questions until ctx ends.
func (r *Replica) ask(ctx context.Context) {
	underWay := make(chan struct{}, mostQuestions)
	for r.questions.bell.wait(ctx) {
		underWay <- struct{}{}
		q := r.questions.take()
		r.overlap(func() {
			q.bounds, q.err = r.client.Bounds(tracing.Untraced(ctx), ledger.Linearizable)
			if ctx.Err() == nil { // Otherwise the callers get ErrStopped.
				r.questions.noteAnswer(q.bounds, q.err)
				close(q.answered)
			}
			<-underWay
		})
	}
}

// bounds returns the ledger's bounds, as of a moment within the call. It waits through outages.
func (r *Replica) bounds(ctx context.Context) (*ledger.Bounds, error) {
	return persist(ctx, r, func() (*ledger.Bounds, error) {
		q := r.questions.join()
		if err := r.await(ctx, q.answered); err != nil {
			return nil, r.questions.explain(err)
		}
		return q.bounds, q.err
	})
}
