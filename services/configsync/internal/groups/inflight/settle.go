package inflight

import "math"

// SettleResult says what effect a report about a delivery, such as an acknowledgement, has had.
type SettleResult uint8

// The results of a report.
const (
	Applied    SettleResult = iota
	Unchanged               // the message is finished, or the report was made before
	Superseded              // the message was handed out again since
)

// entryOfDelivery returns the entry of an offset if this delivery has it. The caller may change it and its lease.
func (q *Queue) entryOfDelivery(offset int64, delivery uint64) (*entry, SettleResult) {
	switch i, open := q.findEntry(offset); {
	case !open:
		return nil, Unchanged
	case !q.openEntries[i].hasDelivery(delivery):
		return nil, Superseded
	default:
		q.markChanged(&q.openEntries[i])
		return &q.openEntries[i], Applied
	}
}

// countAttempt counts the attempt of the current delivery, unless that was done. A report may come after its lease has
// ended.
func (e *entry) countAttempt() bool {
	if e.attemptCounted || e.phase == moving {
		return false
	}
	e.attemptCounted, e.attempts = true, min(e.attempts+1, math.MaxInt32-1)
	e.lease.sentCount++
	return true
}

// ProlongWhileSending keeps a message leased that is still being sent.
func (q *Queue) ProlongWhileSending(now, offset int64, delivery uint64) {
	switch e, _ := q.entryOfDelivery(offset, delivery); {
	case e == nil:
	case e.phase < sent:
		e.dueAt = now + UnsentTimeout
	case e.phase == sent && e.lease.arrivalDeadline > 0:
		e.lease.arrivalDeadline = now + ArrivalTimeout
	}
}

// MarkSent counts the attempt and begins the invisible time. Unless arrived, the lease ends after ArrivalTimeout, if
// neither MarkArrived nor a report by its member comes first.
func (q *Queue) MarkSent(now, offset int64, delivery uint64, arrived bool) SettleResult {
	e, result := q.entryOfDelivery(offset, delivery)
	if e == nil {
		return result
	}
	l := e.lease
	if !arrived && !l.hasSettlement {
		l.arrivalDeadline = now + ArrivalTimeout
	}
	result = Unchanged
	if e.countAttempt() {
		result, e.dueAt, l.lastWorkAt = Applied, now+l.InvisibleMs, now
		q.setPhase(e, sent)
	}
	q.nextDeadline = min(q.nextDeadline, e.deadline())
	return result
}

// MarkArrived records that the member has got a delivery.
func (q *Queue) MarkArrived(offset int64, delivery uint64) {
	if e, _ := q.entryOfDelivery(offset, delivery); e != nil {
		e.lease.arrivalDeadline = 0
	}
}

// ReturnUnsent ends the lease of a message that was not sent. With leftOut its member is known to lack it, even if an
// earlier answer to the same request had it.
func (q *Queue) ReturnUnsent(offset int64, delivery uint64, leftOut bool) SettleResult {
	switch e, _ := q.entryOfDelivery(offset, delivery); {
	case e == nil:
	case e.phase == leased, e.phase == moving, leftOut && e.isHeld():
		if e.phase == sent {
			e.attempts--
			e.lease.sentCount--
		}
		e.retryOrDLQFailed = e.phase == moving
		q.setPhase(e, due)
		e.lease = nil
		return Applied
	}
	return Unchanged
}

// ReturnUnsentOfCalls ends the leases of the calls whose answers were lost, and reports whether the queue had one.
func (q *Queue) ReturnUnsentOfCalls(isLost func(callID uint64) bool) (found bool) {
	for _, e := range q.openEntries {
		if e.lease != nil && isLost(e.lease.CallID) {
			found = q.ReturnUnsent(e.offset, e.lease.DeliveryID, false) == Applied || found
		}
	}
	return found
}

// Postpone sets the time at which a message is due again. It may overtake MarkSent.
func (q *Queue) Postpone(now, offset int64, delivery uint64, until int64) SettleResult {
	e, result := q.entryOfDelivery(offset, delivery)
	if e == nil {
		return result
	}
	l := e.lease
	first := e.countAttempt() || e.phase == sent
	q.setPhase(e, postponed)
	e.dueAt, q.nextDeadline = until, min(q.nextDeadline, until)
	l.recordSettlement(now)
	if !first {
		return Applied
	}
	// A member that fails on one message may postpone the rest of its batch with it. So in an ordered queue only the
	// first counts, and the last attempt is made alone.
	suspect := q.ordered
	if q.ordered && e != &q.openEntries[0] {
		e.excusedTries, suspect = e.excusedTries+1, e.addUnexplainedFailure()
	} else {
		e.unexplainedFails = 0
	}
	last := !l.autoRenews() && e.attempts-e.excusedTries == l.MaxAttempts-1
	e.poisonSuspicion = 0
	if suspect || last {
		e.poisonSuspicion = alone
	}
	return Applied
}

// PredictAcknowledge predicts Acknowledge's result. In an ordered queue only the current delivery may finish a message.
func (q *Queue) PredictAcknowledge(offset int64, delivery uint64) SettleResult {
	if _, result := q.entryOfDelivery(offset, delivery); result != Superseded || q.ordered {
		return result
	}
	return Applied
}

// Acknowledge finishes a message.
func (q *Queue) Acknowledge(now, offset int64, delivery uint64) SettleResult {
	result := q.PredictAcknowledge(offset, delivery)
	if result != Applied {
		return result
	}
	i, _ := q.findEntry(offset)
	e := q.openEntries[i]
	q.finishEntries(i, i+1)
	if e.hasDelivery(delivery) && e.phase != moving {
		e.countAttempt()
		e.lease.ackCount++
		e.lease.recordSettlement(now)
		if e.poisonSuspicion == isolated && !e.lease.autoRenews() {
			q.endIsolation(e.attempts - e.excusedTries - 1)
		}
	}
	return Applied
}

// SetOrdered makes a queue ordered before its first lease.
func (q *Queue) SetOrdered() { q.ordered = true }

// PostponeWithoutFailure postpones all messages that a delivery holds, given one of its offsets. That is no failure of
// these messages, so no attempt counts, and they come again together. It may overtake MarkSent.
func (q *Queue) PostponeWithoutFailure(now, offset int64, delivery uint64, until int64) SettleResult {
	named, result := q.entryOfDelivery(offset, delivery)
	if named == nil {
		return result
	}
	l := named.lease
	for i := range q.openEntries {
		e := &q.openEntries[i]
		if e != named && (!e.hasDelivery(delivery) || e.phase == moving || e.phase == due) {
			continue
		}
		if e.countAttempt() || e.phase == sent {
			e.excusedTries, e.poisonSuspicion, e.unexplainedFails = e.excusedTries+1, 0, 0
		}
		q.setPhase(e, postponed)
		e.dueAt = until
	}
	q.nextDeadline = min(q.nextDeadline, until)
	l.recordSettlement(now)
	return Applied
}
