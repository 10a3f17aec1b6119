package inflight

// KeepOrder makes a queue ordered before its first lease.
func (q *Queue) KeepOrder() { q.ordered = true }

// Suspend puts off all that a delivery holds, given one of its offsets. That is no failure of these messages, so no
// attempt counts, and they come again together. It may overtake Sent.
func (q *Queue) Suspend(now, offset int64, delivery uint64, until int64) Result {
	named, result := q.currentEntry(offset, delivery)
	if named == nil {
		return result
	}
	l := named.lease
	for i := range q.open {
		e := &q.open[i]
		if e != named && (!e.hasDelivery(delivery) || e.phase == moving || e.phase == due) {
			continue
		}
		if e.countAttempt() || e.phase == sent {
			e.excused, e.suspicion, e.unexplained = e.excused+1, 0, 0
		}
		q.setPhase(e, postponed)
		e.until = until
	}
	q.nextDeadline = min(q.nextDeadline, until)
	l.recordReport(now)
	return Applied
}
