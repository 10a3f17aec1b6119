package inflight

// Merge adds what another coordinator has done in the same queue of the same log. A message is finished if it is
// finished in either state. The leases of other are not taken over: a message that only other has handed out stays
// invisible until its lease would have ended.
func (q *Queue) Merge(now int64, other *Queue) {
	if other.resetEpoch < q.resetEpoch {
		return
	}
	q.SyncCommitted(now, other.resetEpoch, 0)
	q.MarkUnsaved()
	var kept []entry
	for _, e := range q.openEntries {
		i, open := other.findEntry(e.offset)
		switch {
		case open && other.openEntries[i].postponedAfter(&e, now):
			q.removeFromCounts(&e)
			kept = append(kept, other.openEntries[i].withoutLease())
		case open || e.offset >= other.next:
			kept = append(kept, e)
		default:
			q.removeFromCounts(&e)
		}
	}
	unknown, _ := other.findEntry(q.next)
	for i := range other.openEntries[unknown:] {
		kept = append(kept, other.openEntries[unknown+i].withoutLease())
	}
	if other.next > q.next { // only a state that is further says whether the queue is ordered now
		q.next, q.ordered = other.next, q.ordered || other.ordered
	}
	q.openEntries, q.nextDeadline = kept, 0
}

// postponedAfter reports whether e is still postponed by a report that an earlier state of its message lacks.
func (e *entry) postponedAfter(earlier *entry, now int64) bool {
	if e.phase != postponed || e.dueAt <= now {
		return false
	}
	return e.attempts > earlier.attempts || earlier.isHeld() && e.hasDelivery(earlier.lease.DeliveryID)
}

// withoutLease returns an entry that no member holds, and that is due when e is.
func (e *entry) withoutLease() entry {
	free := entry{
		offset: e.offset, attempts: e.attempts, excusedTries: e.excusedTries, poisonSuspicion: e.poisonSuspicion,
		phase: postponed,
	}
	if e.phase != due {
		free.dueAt = e.deadline()
	}
	return free
}
