package inflight

import "container/list"

// Member is a consumer. Its owner keeps the exported fields up to date.
type Member struct {
	ID      string
	SeenAt  int64 // the time of its last call
	HasLeft bool

	// A member that renews its leases fetches ahead and processes them in order. These fields say how far it is.
	leases              list.List     // of *Lease: those that hold messages, the oldest first
	firstUnstartedLease *list.Element // the first lease on which the member has shown no work yet
	lastSettledAt       int64         // the time of its last report
	deliveredCount      int64         // how many messages it has ever got
	startedMessages     int64         // deliveredCount at the end of the latest lease that it has reported about
	heldCount           int
	lastHeldOnlyOne     bool   // it held exactly one message when it last got or reported one
	suspectLease        *Lease // its latest lease of a suspect message
}

// Lease is one delivery: the terms on which a request gets messages, and what has become of them. The exported fields
// are not changed once it holds one.
type Lease struct {
	DeliveryID      uint64 // no other lease ever has it, and later ones have higher numbers
	AttemptID       uint64 // a retried request has the same id; 0: none
	CallID          uint64 // the call that has got the lease, which is not saved; 0: none
	Member          *Member
	InvisibleMs     int64
	MaxRenewMs      int64 // the member's calls renew the lease until it has been idle so long; 0: no renewal
	MaxAttempts     int32 // 0: no limit
	MaxOpenPerQueue int32 // with so many open offsets a queue gives no new ones
	Ordered         bool
	FilterNumber    uint8       // the place of its filter in Ring
	Ring            *FilterRing // the filters of the group's members; nil: they all have the same one

	poisonSuspicion      uint8 // the level of suspicion against its message, if that was handed out alone
	hasSettlement        bool  // the member has acknowledged or postponed one of its messages
	workStarted          bool  // the member has reported about this lease or a later one
	endedInOutage        bool  // the member could not report when the lease's time ended
	spansEarlierCrash    bool  // its uncertainty is from an earlier crash, whose callers this coordinator may not know
	hasShortRecoveryWait bool  // Queue.ShortenRecoveryWait has shortened its wait after a crash
	hasShortOrderedWait  bool  // Queue.ShortenOrderedWait has shortened its wait after a crash

	heldCount, sentCount, ackCount int32 // numbers of messages
	lastWorkAt                     int64 // when it was sent, or last known to be worked on
	arrivalDeadline                int64 // it ends then, unless it is known to have arrived; 0: it has
	acksUncertainSince             int64 // a crash may have lost reports about it; 0: none was lost
	memberMessagesBefore           int64 // Member.deliveredCount at the start of the lease
	leasedAt                       int64 // 0: an earlier coordinator has given the lease
	listElement                    *list.Element

	snapshotWriter *Writer // the writer that has saved the lease, or nil
	isDirty        bool    // the lease has changed since it was saved
}

func (l *Lease) autoRenews() bool { return l.MaxRenewMs > 0 }

// addMessage records that the lease has got a message.
func (l *Lease) addMessage() {
	l.heldCount++
	if !l.autoRenews() {
		return
	}
	m := l.Member
	if l.heldCount == 1 {
		l.memberMessagesBefore, l.listElement = m.deliveredCount, m.leases.PushBack(l)
		if m.firstUnstartedLease == nil && !l.workStarted {
			m.firstUnstartedLease = l.listElement
		}
	}
	m.deliveredCount, m.heldCount = m.deliveredCount+1, m.heldCount+1
	m.lastHeldOnlyOne = m.heldCount == 1
}

// releaseMessage records that the lease holds one message less.
func (l *Lease) releaseMessage() {
	l.heldCount--
	if !l.autoRenews() {
		return
	}
	m := l.Member
	m.heldCount--
	if l.heldCount == 0 {
		if m.firstUnstartedLease == l.listElement {
			m.firstUnstartedLease = l.listElement.Next()
		}
		m.leases.Remove(l.listElement)
	}
}

// recordSettlement records that the member has acknowledged or postponed a message, which the lease has released. The
// member has the whole lease then, and has begun the older ones. Answers that were on their way together may have
// overtaken each other, so they say nothing about each other.
func (l *Lease) recordSettlement(now int64) {
	l.hasSettlement, l.workStarted, l.arrivalDeadline, l.lastWorkAt = true, true, 0, now
	if l.hasShortRecoveryWait && l.acksUncertainSince > 0 {
		l.acksUncertainSince = now
	}
	m := l.Member
	if m == nil {
		return
	}
	m.SeenAt = now
	if !l.autoRenews() {
		return
	}
	m.lastSettledAt, m.startedMessages = now, max(m.startedMessages, l.memberMessagesBefore+int64(l.sentCount))
	m.lastHeldOnlyOne = m.heldCount == 1
	for ; m.firstUnstartedLease != nil; m.firstUnstartedLease = m.firstUnstartedLease.Next() {
		older, _ := m.firstUnstartedLease.Value.(*Lease)
		if older != l && !older.workStarted && older.leasedAt+reorderWindow > l.leasedAt ||
			older.memberMessagesBefore > l.memberMessagesBefore {
			break
		}
		older.markChanged()
		older.workStarted, older.lastWorkAt = true, now
	}
}

// idleSince returns the time from which the member has shown no work on the lease. The wait in its cache does not count
// while it processes older leases.
func (l *Lease) idleSince() int64 {
	if l.workStarted || !l.autoRenews() {
		return l.lastWorkAt
	}
	return max(l.lastWorkAt, l.Member.lastSettledAt)
}

// MayRepeatReceive reports whether RepeatReceive can find anything for the lease. It spares most requests of a renewing
// member a scan of all open offsets.
func (l *Lease) MayRepeatReceive() bool {
	if !l.autoRenews() {
		return l.AttemptID != 0
	}
	for e := l.Member.leases.Back(); e != nil && l.AttemptID != 0; e = e.Prev() {
		if earlier, _ := e.Value.(*Lease); earlier.AttemptID == l.AttemptID {
			return true
		}
	}
	return false
}

// suspectInProgress returns the lease of a suspect message that a renewing member is probably working on, or nil.
func (l *Lease) suspectInProgress(now int64) *Lease {
	if !l.autoRenews() {
		return nil
	}
	if d := l.Member.suspectLease; d != nil && d.heldCount > 0 && now < d.idleSince()+trialTime {
		return d
	}
	return nil
}

// IsBlockedBySuspect reports whether the lease must stay empty, as its member is trying a message in isolation.
func (l *Lease) IsBlockedBySuspect(now int64) bool {
	d := l.suspectInProgress(now)
	return d != nil && d.poisonSuspicion >= isolated
}
