package inflight

// UnfinishedRange is the unfinished offsets in [From, To), which all have the same number of failures.
type UnfinishedRange struct {
	From, To int64
	Failures int32
}

// AttemptedRanges returns the open offsets before the first that was never sent, for consumers that know only a
// committed offset. These go on at next. A message that was never sent may not have passed the group's filter yet.
func (q *Queue) AttemptedRanges() (spans []UnfinishedRange, next int64) {
	for i := range q.openEntries {
		e := &q.openEntries[i]
		if e.attempts == 0 {
			return spans, e.offset
		}
		spans = append(spans, e.toRange())
	}
	return spans, q.next
}

// UnfinishedRanges returns all unfinished offsets below end.
func (q *Queue) UnfinishedRanges(end int64) (spans []UnfinishedRange) {
	last, _ := q.findEntry(end)
	for i := range last {
		spans = append(spans, q.openEntries[i].toRange())
	}
	if q.next < end {
		spans = append(spans, UnfinishedRange{From: q.next, To: end})
	}
	return spans
}

func (e *entry) toRange() UnfinishedRange {
	failures := e.attempts - e.excusedTries
	if e.phase == sent && e.lease != nil && e.lease.autoRenews() { // it may have only waited in the member's cache
		failures--
	}
	return UnfinishedRange{e.offset, e.offset + 1, max(failures, 0)}
}
