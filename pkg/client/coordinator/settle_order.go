package coordinator

import (
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/receipt"
)

// This file decides which calls of Settle overlap. Such calls may overtake each other, above all when they are
// repeated, so a round waits for each call that has a report which must come first.

const (
	// maxCalls bounds the calls that are under way.
	maxCalls = 32
	// gatherStep is how long reports gather after the start of a call, for each call that is under way. So a near
	// coordinator gets one call at a time, and the wait for a far one is a small part of its round trip.
	gatherStep = time.Millisecond
)

// settleCall is a round that is under way.
type settleCall struct {
	round *round
	ended chan struct{} // It is closed when no report of the round will be repeated any more.
	// queues is made when a later round needs it. The lock of the reports guards it.
	queues reportedQueues
}

// beginCall takes the first round when it may be sent, and says how long the next one should gather. Without rounds it
// returns nil, and the caller is no longer the sender.
func (q *reports) beginCall() (*settleCall, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.sending = len(q.rounds) > 0; !q.sending {
		return nil, 0
	}
	next := &settleCall{round: q.rounds[0], ended: make(chan struct{})}
	for earlier := q.callToAwait(next); earlier != nil; earlier = q.callToAwait(next) {
		q.mu.Unlock()
		<-earlier.ended
		q.mu.Lock()
		next.queues = nil // The round may have grown.
	}
	q.rounds, q.calls = slices.Delete(q.rounds, 0, 1), append(q.calls, next)
	return next, time.Duration(len(q.calls)) * gatherStep
}

func (q *reports) endCall(c *settleCall) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.calls = slices.DeleteFunc(q.calls, func(other *settleCall) bool { return other == c })
	close(c.ended)
}

// callToAwait returns a call that has to end before the next one begins, or nil. The caller holds the lock.
func (q *reports) callToAwait(next *settleCall) *settleCall {
	if len(q.calls) == maxCalls {
		return q.calls[0]
	}
	for _, earlier := range slices.Backward(q.calls) {
		if next.reportedQueues().mustFollow(earlier.reportedQueues()) {
			return earlier
		}
	}
	return nil
}

func (c *settleCall) reportedQueues() reportedQueues {
	if c.queues == nil {
		c.queues = queuesOf(c.round.reports)
	}
	return c.queues
}

// reportedQueues says what the reports of a round are about.
type reportedQueues map[groupQueue]*queueReports

type groupQueue struct {
	group, topic string
	source       receipt.Source
	id           int32
}

type queueReports struct {
	hasOrderedBatch bool
	outcomes        map[int64]uint32 // For each queue offset, it has a bit for each reported outcome.
}

func queuesOf(all []*report) reportedQueues {
	queues := reportedQueues{}
	for _, x := range all {
		r, _ := receipt.Parse(x.GetHandle()) // This client has made or checked each handle.
		key := groupQueue{r.Group, r.Topic, r.Source, r.QueueID}
		q := queues[key]
		if q == nil {
			q = &queueReports{outcomes: map[int64]uint32{}}
			queues[key] = q
		}
		q.hasOrderedBatch = q.hasOrderedBatch || x.GetTerms() != nil
		q.outcomes[r.QueueOffset] |= 1 << x.GetOutcome()
	}
	return queues
}

// mustFollow reports whether it matters that the earlier reports come first. It does for two reports about one message,
// except that an acknowledgement also says that its message was sent. It also does for all reports about the queue of
// an ordered batch, from which a coordinator restores that queue after a crash.
func (queues reportedQueues) mustFollow(earlier reportedQueues) bool {
	for key, q := range queues {
		before := earlier[key]
		if before == nil {
			continue
		}
		if q.hasOrderedBatch || before.hasOrderedBatch {
			return true
		}
		for offset, outcomes := range q.outcomes {
			if first := before.outcomes[offset]; first != 0 && (first != 1<<sent || outcomes != 1<<acknowledged) {
				return true
			}
		}
	}
	return false
}
