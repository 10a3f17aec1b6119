package inflight

import "container/list"

// Member is a consumer. Its owner keeps the exported fields up to date.
type Member struct {
	ID   string
	Seen int64 // the time of its last call
	Left bool

	// A member that renews its leases fetches ahead and processes them in order. These fields say how far it is.
	leases         list.List     // of *Lease: those that hold messages, the oldest first
	firstCached    *list.Element // the first lease on which the member has shown no work yet
	reportedAt     int64         // the time of its last report
	deliveredCount int64         // how many messages it has ever got
	startedCount   int64         // deliveredCount at the end of the latest lease that it has reported about
	held           int
	holdsOnlyOne   bool   // it held exactly one message when it last got or reported one
	suspectLease   *Lease // its latest lease of a suspect message
}

// Lease is one delivery: the terms on which a request gets messages, and what has become of them. The exported fields
// are not changed once it holds one.
type Lease struct {
	Delivery    uint64 // no other lease ever has it, and later ones have higher numbers
	AttemptID   uint64 // a retried request has the same id; 0: none
	Member      *Member
	Invisible   int64
	Timeout     int64 // the member's calls renew the lease until it has been idle so long; 0: no renewal
	MaxAttempts int32 // 0: no limit
	MaxOpen     int32 // with so many open offsets a queue gives no new ones
	Ordered     bool

	suspicion      uint8 // the level of suspicion against its message, if that was handed out alone
	reported       bool  // the member has acknowledged or postponed one of its messages
	begun          bool  // the member has reported about this lease or a later one
	couldNotReport bool  // the member could not report when the lease's time ended
	staysUncertain bool  // its uncertainty is from an earlier crash, whose callers this coordinator may not know
	hasShortWait   bool  // Queue.ShortenRecoveryWait has shortened its wait after a crash
	isShortSingle  bool  // Queue.ShortenWaitIfSingle has shortened its wait after a crash

	held, sent, acknowledged int32 // numbers of messages
	activeAt                 int64 // when it was sent, or last known to be worked on
	arriveBy                 int64 // it ends then, unless it is known to have arrived; 0: it has
	uncertainSince           int64 // a crash may have lost reports about it; 0: none was lost
	position                 int64 // Member.deliveredCount at the start of the lease
	leasedAt                 int64 // 0: an earlier coordinator has given the lease
	element                  *list.Element

	writer  *Writer // the writer that has saved the lease, or nil
	changed bool    // the lease has changed since it was saved
}

func (l *Lease) autoRenews() bool { return l.Timeout > 0 }

// addMessage records that the lease has got a message.
func (l *Lease) addMessage() {
	l.held++
	if !l.autoRenews() {
		return
	}
	m := l.Member
	if l.held == 1 {
		l.position, l.element = m.deliveredCount, m.leases.PushBack(l)
		if m.firstCached == nil && !l.begun {
			m.firstCached = l.element
		}
	}
	m.deliveredCount, m.held = m.deliveredCount+1, m.held+1
	m.holdsOnlyOne = m.held == 1
}

// releaseMessage records that the lease holds one message less.
func (l *Lease) releaseMessage() {
	l.held--
	if !l.autoRenews() {
		return
	}
	m := l.Member
	m.held--
	if l.held == 0 {
		if m.firstCached == l.element {
			m.firstCached = l.element.Next()
		}
		m.leases.Remove(l.element)
	}
}

// recordReport records that the member has acknowledged or postponed a message, which the lease has released. The
// member has the whole lease then, and has begun the older ones. Answers that were on their way together may have
// overtaken each other, so they say nothing about each other.
func (l *Lease) recordReport(now int64) {
	l.reported, l.begun, l.arriveBy, l.activeAt = true, true, 0, now
	if l.hasShortWait && l.uncertainSince > 0 {
		l.uncertainSince = now
	}
	m := l.Member
	if m == nil {
		return
	}
	m.Seen = now
	if !l.autoRenews() {
		return
	}
	m.reportedAt, m.startedCount, m.holdsOnlyOne = now, max(m.startedCount, l.position+int64(l.sent)), m.held == 1
	for ; m.firstCached != nil; m.firstCached = m.firstCached.Next() {
		older, _ := m.firstCached.Value.(*Lease)
		if older != l && !older.begun && older.leasedAt+reorderWindow > l.leasedAt || older.position > l.position {
			break
		}
		older.markChanged()
		older.begun, older.activeAt = true, now
	}
}

// idleSince returns the time from which the member has shown no work on the lease. The wait in its cache does not count
// while it processes older leases.
func (l *Lease) idleSince() int64 {
	if l.begun || !l.autoRenews() {
		return l.activeAt
	}
	return max(l.activeAt, l.Member.reportedAt)
}

// MayRepeat reports whether RepeatAttempt can find anything for the lease. It spares most requests of a renewing member
// a scan of all open offsets.
func (l *Lease) MayRepeat() bool {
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
	if d := l.Member.suspectLease; d != nil && d.held > 0 && now < d.idleSince()+trialTime {
		return d
	}
	return nil
}

// Blocked reports whether the lease must stay empty, as its member is trying a message in isolation.
func (l *Lease) Blocked(now int64) bool {
	d := l.suspectInProgress(now)
	return d != nil && d.suspicion >= isolated
}
