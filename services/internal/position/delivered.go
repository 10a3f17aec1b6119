package position

import "time"

// This file has the rules for an offset from a log that the coordinator does not know, such as the log of a
// standby that was promoted and then given up. Such an offset lies beyond what the present log has given the consumer.

// ConnectionID names a connection at a proxy.
type ConnectionID struct{ Proxy, Connection uint64 }

// Connection describes the connection on which a consumer uses a queue. It is zero if the proxy reports no Progress.
type Connection struct {
	ID ConnectionID
	// IsReading says that the connection is open, and that the consumer has pulled there and has not paused since.
	IsReading bool
	// ArrivalOffset is the offset of the last pull that did not continue the pull before it.
	ArrivalOffset int64
}

// Progress is how far a connection has read in a queue.
type Progress struct {
	Conn          Connection
	BroadcasterID string // a client id, or AllPlain; empty for the delivered range of the group
	TruncationID  uint64
	NextOffset    int64 // the offset after the messages that the consumer has been given
}

// progressState is the state from which TakeUnreportedProgress makes a Progress.
type progressState struct {
	broadcasterID string
	truncationID  uint64
	nextOffset    int64
	pullAccepted  bool // a check has accepted a pull
	reported      bool // nothing of this has changed since the last call of TakeUnreportedProgress
	wasReading    bool // Connection.IsReading at that call
}

// Connection returns the Connection of a position report. isOpen says that the connection is open.
func (p *Position) Connection(by ConnectionID, isOpen bool, now time.Time) Connection {
	reading := isOpen && p.location.hasPulled && now.Sub(p.lastActiveAt) < pauseTime
	return Connection{ID: by, IsReading: reading, ArrivalOffset: p.location.arrivalOffset}
}

// recordAccepted records that a check has accepted the place of a consumer that has pulled.
func (p *Position) recordAccepted(id uint64) {
	p.progress = progressState{
		broadcasterID: p.progress.broadcasterID, truncationID: id, nextOffset: p.location.nextOffset,
		pullAccepted: true,
	}
	if p.client.BroadcasterID != "" { // A consumer that stops may pull once more after it has given up its name.
		p.progress.broadcasterID = p.client.BroadcasterID
	}
}

// TakeUnreportedProgress returns what has to be reported to the coordinator, if that has changed since the last call.
func (p *Position) TakeUnreportedProgress(by ConnectionID, isOpen bool, now time.Time) (_ Progress, changed bool) {
	known, conn := p.progress, p.Connection(by, isOpen, now)
	uncertain := conn.IsReading && p.State() != Accepted // The progress would vouch for an unchecked offset.
	if !known.pullAccepted || uncertain || known.reported && known.wasReading == conn.IsReading {
		return Progress{}, false
	}
	p.progress.reported, p.progress.wasReading = true, conn.IsReading
	if isOpen && !conn.IsReading { // The coordinator has to learn of the consumer's return before it reads on.
		p.Invalidate()
	}
	if p.client.Kind == Plain {
		known.broadcasterID = AllPlain
	}
	return Progress{
		Conn: conn, BroadcasterID: known.broadcasterID, TruncationID: known.truncationID, NextOffset: known.nextOffset,
	}, true
}

// RangeState says how exact a DeliveredRange is. The numbers are saved in snapshots.
type RangeState uint8

// The states of a DeliveredRange.
const (
	// Untracked says that nothing is known.
	Untracked RangeState = iota
	// Reading says that a connection reads on, so the consumer may be anywhere.
	Reading
	// Left says that the consumer has left, and that its connection has reported the final offset.
	Left
	// Lost says that progress has stopped without a final offset, as after a crash, or if OldConnMayBeAhead.
	Lost
)

// DeliveredRange is the range of a queue that the present log has delivered to a group or a broadcasting consumer.
type DeliveredRange struct {
	State        RangeState
	TruncationID uint64
	// From is where the consumer has begun to read without a gap. Next is the last offset that was reported.
	From, Next int64
	ReaderConn ConnectionID // the connection that is Reading; snapshots keep neither it nor OldConnMayBeAhead
	// OldConnMayBeAhead says that ReaderConn has not read on since it replaced a connection without a final offset.
	OldConnMayBeAhead bool
	// LogEndWhenLost is the end that the log had when the range became Lost, in bytes.
	LogEndWhenLost int64
}

// Advance returns the range after a connection's progress; logEnd is the present end of the log. Progress from a
// connection that the consumer has left only widens the range.
func (r DeliveredRange) Advance(p Progress, logEnd int64) DeliveredRange {
	switch {
	case r.State == Untracked || r.TruncationID != p.TruncationID:
		r = DeliveredRange{TruncationID: p.TruncationID, From: p.Conn.ArrivalOffset, ReaderConn: p.Conn.ID}
	case r.ReaderConn != p.Conn.ID && p.Conn.IsReading && (r.State != Reading || p.NextOffset > r.Next):
		r.ReaderConn, r.OldConnMayBeAhead = p.Conn.ID, r.State != Left
	case r.ReaderConn == p.Conn.ID && p.NextOffset > r.Next:
		r.OldConnMayBeAhead = false
	}
	r.From, r.Next = min(r.From, p.Conn.ArrivalOffset), max(r.Next, p.NextOffset)
	switch {
	case r.ReaderConn != p.Conn.ID:
	case p.Conn.IsReading:
		r.State, r.LogEndWhenLost = Reading, 0
	case r.OldConnMayBeAhead:
		return r.MarkLost(logEnd)
	default:
		r.State, r.LogEndWhenLost = Left, 0
	}
	return r
}

// MarkLost returns the delivered range after its progress reports have stopped; logEnd is the end of the log.
func (r DeliveredRange) MarkLost(logEnd int64) DeliveredRange {
	if r.State == Reading {
		r.State, r.ReaderConn, r.LogEndWhenLost = Lost, ConnectionID{}, logEnd
	}
	return r
}

// Merge returns the further one of the delivered ranges that two coordinators have recorded.
func (r DeliveredRange) Merge(other DeliveredRange) DeliveredRange {
	if other.Next > r.Next || other.Next == r.Next && other.State == Reading && r.State != Reading {
		return other
	}
	return r
}

// DeliveredRangeAfter returns the delivered range of the report's group or broadcaster after a verdict.
func (s Situation) DeliveredRangeAfter(c Report, verdict Verdict) DeliveredRange {
	old := s.Saved.Delivered
	switch {
	case verdict != Stay:
		return old
	case c.Conn == Connection{} || c.Kind == Plain: // No proxy will report its progress.
		return DeliveredRange{}
	case !c.Conn.IsReading:
		return old
	}
	next := DeliveredRange{
		State: Reading, TruncationID: s.Truncation.ID, From: s.deliveredRangeStart(old, c), Next: c.NextOffset,
		ReaderConn: c.Conn.ID,
	}
	next.OldConnMayBeAhead = old.OldConnMayBeAhead || old.State == Lost ||
		old.State == Reading && old.ReaderConn != next.ReaderConn
	if old.TruncationID == next.TruncationID {
		next.Next = max(next.Next, old.Next)
	}
	return next
}

// deliveredRangeStart returns where a consumer has begun to read without a gap, perhaps on the earlier connection of r.
func (s Situation) deliveredRangeStart(r DeliveredRange, c Report) int64 {
	at := c.Conn.ArrivalOffset
	mayBeUnreported := r.State == Reading || r.State == Lost && at <= s.Saved.QueueEndAt[r.LogEndWhenLost]
	continues := r.ReaderConn == c.Conn.ID || at <= r.Next || mayBeUnreported && s.OtherLog != DeposedLog
	if r.State != Untracked && continues {
		return min(at, r.From)
	}
	return at
}

// LogEndsOfLostRanges returns the offsets of the log that SavedState.QueueEndAt must have for the Lost ranges.
func (s Situation) LogEndsOfLostRanges(c Report) (offsets []int64) {
	for _, r := range [...]DeliveredRange{s.Saved.Delivered, s.Saved.UnnamedDelivered, s.Saved.SharedDelivered} {
		if r.State == Lost && c.NextOffset > r.Next && s.bringsOffsetFromElsewhere(c) {
			offsets = append(offsets, r.LogEndWhenLost)
		}
	}
	return offsets
}

// bringsOffsetFromElsewhere reports whether the offset is neither from this connection nor from the application.
func (s Situation) bringsOffsetFromElsewhere(c Report) bool {
	return c.Conn != Connection{} && !c.FromLookup && c.Kind != Plain &&
		(!c.Validated.Known || c.Absence == SurelyAbsent || s.hasUnknownEpoch(c))
}

// hasUnknownEpoch reports whether the report's validated epoch is of a log version that the present log has never had.
func (s Situation) hasUnknownEpoch(c Report) bool {
	_, found := s.firstMissedTruncation(c)
	return c.Validated.Known && !s.Truncation.precedesValidation(c) && !found
}

// arrivalOffset returns the offset with which a consumer has come to the present log.
func (s Situation) arrivalOffset(c Report) int64 {
	unnamed := s.Saved.UnnamedDelivered
	switch {
	case !c.broadcasts() || c.Validated.Known && c.Absence != SurelyAbsent:
		return c.NextOffset
	case unnamed.ReaderConn != c.Conn.ID && unnamed.Next < s.deliveredRange(c).Next: // The unnamed range is older.
		return c.Conn.ArrivalOffset
	}
	return s.deliveredRangeStart(unnamed, c) // It may have read on here before its heartbeat.
}

// exceedsDelivered reports whether a consumer has brought an offset that lies beyond its delivered range.
func (s Situation) exceedsDelivered(c Report) bool {
	r := s.deliveredRange(c)
	isJudgedByNameLater := !c.broadcasts() && !c.HasCommitted &&
		(c.Kind == Push || s.AllBroadcast || !s.usesGroupOffset(c))
	return r.State != Untracked && s.bringsOffsetFromElsewhere(c) && !isJudgedByNameLater && s.arrivalOffset(c) > r.Next
}

// comesFromUnknownLog reports whether the present log cannot have delivered the messages up to a consumer's offset.
func (s Situation) comesFromUnknownLog(c Report) bool {
	r := s.deliveredRange(c)
	// After a truncation, the rules for truncations decide where a consumer with a Lost range has to go.
	exceedsLoss := r.State == Lost && r.TruncationID == s.Truncation.ID &&
		s.arrivalOffset(c) > s.Saved.QueueEndAt[r.LogEndWhenLost]
	// Another connection to this log would have taken the delivered range over.
	jumps := r.ReaderConn == c.Conn.ID && !r.OldConnMayBeAhead && c.Kind == Push && c.Absence == SurelyAbsent &&
		!s.AllReplicasFollow
	return s.exceedsDelivered(c) && (r.State == Left || exceedsLoss || jumps)
}

// RevealsOtherLog reports whether a position report shows that its group has read in an unknown log. The group's other
// members may follow when this one reads again, and the delivered range then says nothing about them.
func (s Situation) RevealsOtherLog(c Report) bool {
	return s.drivesGroupOffset(c) && c.NextOffset > s.Group.Offset && s.comesFromUnknownLog(c)
}

// needsMasterToVerify reports whether an acting master lacks the part of the log needed to judge a foreign offset.
func (s Situation) needsMasterToVerify(c Report) bool {
	return s.ActingMaster != nil && s.exceedsDelivered(c) && s.arrivalOffset(c) > s.ActingMaster.QueueEnd
}

// rewindForUnknownLog returns the offset to which an unknown log rewinds a consumer, or c.NextOffset if it does not.
func (s Situation) rewindForUnknownLog(c Report) int64 {
	switch {
	case !s.comesFromUnknownLog(c):
		return c.NextOffset
	case s.usesGroupOffset(c):
		return min(c.NextOffset, max(s.Saved.Delivered.Next, s.Group.Offset))
	}
	return s.deliveredRange(c).Next
}
