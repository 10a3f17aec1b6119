package inflight

// After a crash the snapshot lacks the last second. In an ordered queue that matters: a member may hold a batch that
// the snapshot does not know, or have finished one that it shows as held. This file applies the reports about such
// batches, until the queue hands out messages again.

// maxGap bounds the offsets that a report about an unknown delivery opens.
const maxGap = 10_000

// BlockUntil keeps an ordered queue from leasing any message before a time.
func (q *Queue) BlockUntil(until int64) { q.blockedUntil = max(q.blockedUntil, until) }

// EndRecoveryWait ends the wait after a crash. It is called when all reports that the crash has lost were made again.
func (q *Queue) EndRecoveryWait(hold int64) {
	if q.heldAtReset == 0 { // Otherwise the queue also waits for a batch from before a reset.
		q.blockedUntil = min(q.blockedUntil, hold)
	}
	for i := range q.open {
		if l := q.open[i].lease; l != nil && !l.spansEarlierCrash && l.uncertainSince > 0 {
			l.markChanged()
			l.uncertainSince = 0
		}
	}
}

// ShortenRecoveryWait shortens the wait for the restored leases that were active since a time shortly before the crash.
// Their acknowledgements are the likeliest to be lost. An older lease belongs to a slow listener, and keeps its wait.
func (q *Queue) ShortenRecoveryWait(since int64) {
	for i := range q.open {
		if l := q.open[i].lease; l != nil && l.uncertainSince > 0 && l.activeAt >= since {
			l.hasShortWait, q.nextDeadline = true, 0
		}
	}
}

// ShortenWaitIfSingle is ShortenRecoveryWait for an ordered queue whose lease holds a single message. A larger batch
// keeps its wait: its member may hang in an acknowledgement to a silent proxy, and go on with the rest afterwards.
func (q *Queue) ShortenWaitIfSingle(since int64) {
	if !q.ordered || len(q.open) != 1 || !q.open[0].isHeld() {
		return
	}
	if l := q.open[0].lease; l.heldCount == 1 && l.uncertainSince > 0 && l.activeAt >= since {
		l.hasShortSingleWait, q.nextDeadline = true, 0
	}
}

// openLostOffset makes all offsets unfinished up to one that a lost delivery had. The earlier ones are probably
// finished, but only their own acknowledgements may say so.
func (q *Queue) openLostOffset(offset int64) *entry {
	if q.hasLeased || offset-q.next > maxGap {
		return nil
	}
	q.openThrough(offset)
	if i, open := q.search(offset); open {
		return &q.open[i]
	}
	return nil
}

// AdoptLostDelivery leases an offset on the terms of an ordered delivery that the snapshot may lack. MarkSent follows.
// trusted says that EndRecoveryWait was called.
func (q *Queue) AdoptLostDelivery(now int64, l *Lease, offset int64, trusted bool) {
	if l.Delivery < q.lastDelivery {
		return
	}
	e := q.openLostOffset(offset)
	if e == nil || e.hasDelivery(l.Delivery) {
		return
	}
	for i := range q.open {
		switch other := &q.open[i]; {
		case other.hasDelivery(l.Delivery):
			if other.isHeld() {
				l = other.lease
			}
		case other.lease != nil: // the queue was free when this delivery began
			q.setPhase(other, due)
			other.lease = nil
		}
	}
	if !trusted {
		l.uncertainSince = now
	}
	q.ordered = true
	q.leaseEntry(now, l, nil, e, Deliver)
	q.hasLeased = false
}

// AcknowledgeLost finishes a message of an ordered queue by a delivery that the snapshot lacks. It reports whether it
// has: then the member may hold more of that delivery.
func (q *Queue) AcknowledgeLost(offset int64, delivery uint64) bool {
	if !q.ordered {
		return false
	}
	e := q.openLostOffset(offset)
	if e == nil || e.isHeld() && e.lease.Delivery >= delivery {
		return false
	}
	i, _ := q.search(offset)
	q.remove(i, i+1)
	return true
}

// ObserveLostBeforeReset applies any report about a delivery from before a reset. If the snapshot may lack that
// delivery, the size of its batch is unknown, so the queue waits until such reports stop.
func (q *Queue) ObserveLostBeforeReset(now int64, delivery uint64) {
	if !q.hasLeased && delivery != q.lastDelivery {
		q.BlockForLostBatch(now)
	}
}
