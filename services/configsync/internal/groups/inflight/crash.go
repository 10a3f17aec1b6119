package inflight

// After a crash the snapshot lacks the last second. In an ordered queue that matters: a member may hold a batch that
// the snapshot does not know, or have finished one that it shows as held. This file applies the reports about such
// batches, until the queue hands out messages again. In other queues, only acknowledgements count for such a batch.

// maxGap bounds the offsets that a report about an unknown delivery opens. An unordered queue risks only a duplicate,
// so it opens fewer: a filter passes over open offsets only one batch at a time.
const maxGap, maxUnorderedGap = 10_000, 1000

// IsBlocked reports whether an ordered queue still waits for a batch from before a reset or a crash.
func (q *Queue) IsBlocked(now int64) bool { return max(q.blockedUntil, q.awaitsLostBatchUntil) > now }

// BlockOrderedUntil keeps an ordered queue from leasing any message before a time.
func (q *Queue) BlockOrderedUntil(until int64) { q.blockedUntil = max(q.blockedUntil, until) }

// EndRecoveryWait ends the wait after a crash. It is called when all reports that the crash has lost were made again.
func (q *Queue) EndRecoveryWait(hold int64) {
	if q.heldCountAtReset == 0 { // Otherwise the queue also waits for a batch from before a reset.
		q.blockedUntil = min(q.blockedUntil, hold)
	}
	for i := range q.openEntries {
		if l := q.openEntries[i].lease; l != nil && !l.spansEarlierCrash && l.acksUncertainSince > 0 {
			l.markChanged()
			l.acksUncertainSince = 0
		}
	}
}

// DoubtReports says that another coordinator may have taken reports about the present leases, which nobody repeats.
func (q *Queue) DoubtReports(now int64) {
	for i := range q.openEntries {
		if e := &q.openEntries[i]; e.isHeld() {
			e.lease.markChanged()
			e.lease.acksUncertainSince, e.lease.spansEarlierCrash, q.nextDeadline = max(now, 1), true, 0
		}
	}
}

// ShortenRecoveryWait shortens the wait for the restored leases that were active since a time shortly before the crash.
// Their acknowledgements are the likeliest to be lost. An older lease belongs to a slow listener, and keeps its wait.
func (q *Queue) ShortenRecoveryWait(since int64) {
	for i := range q.openEntries {
		if l := q.openEntries[i].lease; l != nil && l.acksUncertainSince > 0 && l.lastWorkAt >= since {
			l.hasShortRecoveryWait, q.nextDeadline = true, 0
		}
	}
}

// ShortenOrderedWait is ShortenRecoveryWait for an ordered queue whose lease holds a single message. A larger
// batch keeps its wait: its member may hang in an acknowledgement to a silent proxy, and go on with the rest
// afterwards.
func (q *Queue) ShortenOrderedWait(since int64) {
	if !q.ordered || len(q.openEntries) != 1 || !q.openEntries[0].isHeld() {
		return
	}
	if l := q.openEntries[0].lease; l.heldCount == 1 && l.acksUncertainSince > 0 && l.lastWorkAt >= since {
		l.hasShortOrderedWait, q.nextDeadline = true, 0
	}
}

// openThroughLostOffset makes all offsets unfinished up to one that a lost delivery had. The earlier ones are probably
// finished, but only their own acknowledgements may say so.
func (q *Queue) openThroughLostOffset(offset int64) *entry {
	if offset-q.next > maxGap {
		return nil
	}
	q.markNewDueThrough(offset)
	if i, open := q.findEntry(offset); open {
		return &q.openEntries[i]
	}
	return nil
}

// AdoptLostDelivery leases an offset on the terms of an ordered delivery that the snapshot may lack. MarkSent follows.
// trusted says that EndRecoveryWait was called.
func (q *Queue) AdoptLostDelivery(now int64, l *Lease, offset int64, trusted bool) {
	if q.hasLeased || l.DeliveryID < q.lastDeliveryID {
		return
	}
	e := q.openThroughLostOffset(offset)
	if e == nil || e.hasDelivery(l.DeliveryID) {
		return
	}
	for i := range q.openEntries {
		switch other := &q.openEntries[i]; {
		case other.hasDelivery(l.DeliveryID):
			if other.isHeld() {
				l = other.lease
			}
		case other.lease != nil: // the queue was free when this delivery began
			q.setPhase(other, due)
			other.lease = nil
		}
	}
	if !trusted {
		l.acksUncertainSince = now
	}
	q.ordered = true
	q.leaseEntry(now, l, nil, e, Deliver)
	q.hasLeased = false
}

// AcknowledgeLostDelivery finishes a message by a delivery that the snapshot lacks. It reports whether it has: then the
// member may hold more of that delivery.
func (q *Queue) AcknowledgeLostDelivery(offset int64, delivery uint64) bool {
	// In an unordered queue, Acknowledge takes any delivery for an offset that was handed out.
	if q.ordered && q.hasLeased || !q.ordered && (offset < q.next || offset-q.next > maxUnorderedGap) {
		return false
	}
	e := q.openThroughLostOffset(offset)
	if e == nil || e.isHeld() && e.lease.DeliveryID >= delivery {
		return false
	}
	i, _ := q.findEntry(offset)
	q.finishEntries(i, i+1)
	return true
}

// MayHaveLostDelivery reports whether an offset is unfinished, and a delivery that the snapshot lacks may have it.
func (q *Queue) MayHaveLostDelivery(offset int64, delivery uint64) bool {
	if q.hasLeased || q.IsBelowMin(offset) {
		return false
	}
	if i, open := q.findEntry(offset); open {
		e := &q.openEntries[i]
		return !e.isHeld() || e.lease.DeliveryID < delivery
	}
	return offset >= q.next
}

// BlockIfLostBeforeReset applies any report about a delivery from before a reset. If the snapshot may lack that
// delivery, the size of its batch is unknown, so the queue waits until such reports stop.
func (q *Queue) BlockIfLostBeforeReset(now int64, delivery uint64) {
	if !q.hasLeased && delivery != q.lastDeliveryID {
		q.BlockForLostBatch(now)
	}
}
