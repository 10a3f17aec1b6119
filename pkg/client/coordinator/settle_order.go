package coordinator

import (
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/receipt"
)

// This file decides which calls of Settle overlap. Such calls may overtake each other, above all when they are
// repeated, so a submission waits for each call that has a report which must come first. The others pass it.

const (
	// maxCalls bounds the calls that are under way.
	maxCalls = 32
	// gatherStep is how long reports gather after the start of a call, for each call that is under way. So a near
	// coordinator gets one call at a time, and the wait for a far one is a small part of its round trip.
	gatherStep = time.Millisecond
)

// beginCall makes a round of the submissions that may be sent now, and says how long the next one should gather.
// If there are none it returns nil, and the caller is no longer the sender.
func (q *reports) beginCall() (*round, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.sending = len(q.waiting) > 0 && len(q.calls) < maxCalls; !q.sending {
		return nil, 0
	}
	ahead := reportsAhead{}
	for _, earlier := range q.calls {
		ahead.add(earlier.submissions...)
	}
	next, isFull := &round{since: q.waiting[0].since}, false
	q.waiting = slices.DeleteFunc(q.waiting, func(s *submission) (taken bool) {
		isFull = isFull || len(next.reports) > 0 && len(next.reports)+len(s.reports) > maxReports
		if isFull {
			return false
		}
		if len(ahead) > 0 && ahead.mustPrecede(s) {
			ahead.add(s)
			return false
		}
		s.round, s.at = next, len(next.reports)
		next.reports, next.submissions = append(next.reports, s.reports...), append(next.submissions, s)
		return true
	})
	if q.sending = len(next.submissions) > 0; !q.sending {
		return nil, 0
	}
	q.count -= len(next.reports)
	q.calls = append(q.calls, next)
	return next, time.Duration(len(q.calls)) * gatherStep
}

// endCall notes that no report of a round will be repeated any more. If submissions wait and there is no sender, it
// reports that the caller is now the sender.
func (q *reports) endCall(r *round) (resumes bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.calls = slices.DeleteFunc(q.calls, func(other *round) bool { return other == r })
	resumes = !q.sending && len(q.waiting) > 0
	q.sending = q.sending || resumes
	return resumes
}

// subject says what a report is about.
type subject struct {
	queue          groupQueue
	offset         int64
	outcome        configsyncv1.Outcome
	isOrderedBatch bool
}

type groupQueue struct {
	group, topic string
	source       receipt.Source
	id           int32
}

// parsed reads the handles once, and only if calls overlap. The caller holds the lock of the reports.
func (s *submission) parsed() []subject {
	for _, x := range s.reports[len(s.subjects):] {
		r, _ := receipt.Parse(x.GetHandle()) // This client has made or checked each handle.
		queue := groupQueue{r.Group, r.Topic, r.Source, r.QueueID}
		s.subjects = append(s.subjects, subject{queue, r.QueueOffset, x.GetOutcome(), x.GetTerms() != nil})
	}
	return s.subjects
}

// reportsAhead has the reports that are under way or held back.
type reportsAhead map[groupQueue]*queueReports

type queueReports struct {
	hasOrderedBatch bool
	outcomes        map[int64]uint32 // For each queue offset, it has a bit for each reported outcome.
}

func (ahead reportsAhead) add(all ...*submission) {
	for _, s := range all {
		for _, x := range s.parsed() {
			q := ahead[x.queue]
			if q == nil {
				q = &queueReports{outcomes: map[int64]uint32{}}
				ahead[x.queue] = q
			}
			q.hasOrderedBatch = q.hasOrderedBatch || x.isOrderedBatch
			q.outcomes[x.offset] |= 1 << x.outcome
		}
	}
}

// mustPrecede reports whether it matters that these reports come first. It does for two reports about one message,
// except that an acknowledgement also says that its message was sent. It also does for all reports about the queue of
// an ordered batch, from which a coordinator restores that queue after a crash.
func (ahead reportsAhead) mustPrecede(s *submission) bool {
	return slices.ContainsFunc(s.parsed(), func(x subject) bool {
		q := ahead[x.queue]
		if q == nil {
			return false
		}
		first := q.outcomes[x.offset]
		return q.hasOrderedBatch || x.isOrderedBatch || first != 0 && (first != 1<<sent || x.outcome != acknowledged)
	})
}
