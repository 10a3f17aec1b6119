package inflight

import "math"

// Result says what a report about a delivery has met.
type Result uint8

// Results.
const (
	Applied    Result = iota
	Unchanged         // the message is finished, or the report was made before
	Superseded        // the message was handed out again since
)

// current returns the entry of an offset if this delivery has it.
func (q *Queue) current(offset int64, delivery uint64) (*entry, Result) {
	switch i, open := q.search(offset); {
	case !open:
		return nil, Unchanged
	case !q.open[i].of(delivery):
		return nil, Superseded
	default:
		return &q.open[i], Applied
	}
}

// advance moves an entry to a phase in which it is counted.
func (q *Queue) advance(e *entry, to phase, until int64) {
	if e.phase < moving && e.attempts < math.MaxInt32-1 {
		e.attempts++
	}
	e.phase, e.until = to, until
	q.due = min(q.due, e.deadline())
}

// Sent counts the attempt and begins the invisible time.
func (q *Queue) Sent(now, offset int64, delivery uint64) Result {
	e, result := q.current(offset, delivery)
	if e == nil {
		return result
	}
	if e.phase >= moving {
		return Unchanged
	}
	q.advance(e, sent, now+e.lease.Invisible)
	return Applied
}

// Return ends the lease of a message that was not sent.
func (q *Queue) Return(offset int64, delivery uint64) Result {
	e, _ := q.current(offset, delivery)
	if e == nil || e.phase != leased && e.phase != moving {
		return Unchanged
	}
	e.lease, e.until, q.due = nil, 0, 0
	return Applied
}

// Postpone sets the time at which a message is due again. It may overtake Sent.
func (q *Queue) Postpone(offset int64, delivery uint64, until int64) Result {
	e, result := q.current(offset, delivery)
	if e != nil {
		q.advance(e, postponed, until)
	}
	return result
}

// MayFinish returns what Acknowledge would. In an ordered queue only the current delivery may finish a message.
func (q *Queue) MayFinish(offset int64, delivery uint64) Result {
	if _, result := q.current(offset, delivery); result != Superseded || q.ordered {
		return result
	}
	return Applied
}

// Acknowledge finishes a message.
func (q *Queue) Acknowledge(offset int64, delivery uint64) Result {
	result := q.MayFinish(offset, delivery)
	if result == Applied {
		i, _ := q.search(offset)
		q.remove(i, i+1)
	}
	return result
}
