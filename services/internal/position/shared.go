package position

// This file has the rules for consumers that the coordinator cannot tell apart: broadcasting consumers that get a new
// client id at each start, and plain pull consumers. They are judged by what the log has delivered to all of them.

// The coordinator keeps its state of such consumers under these names, in the place of a client id.
const (
	AllBroadcasters = "#broadcasters"
	AllPlain        = "#plain"
)

// SharedStateKey returns the name of the saved state that the consumer may share with other members of its group.
func (c Report) SharedStateKey() string {
	if c.Kind == Plain {
		return AllPlain
	}
	return AllBroadcasters
}

// IsOfBroadcaster reports whether the progress also counts for AllBroadcasters.
func (p Progress) IsOfBroadcaster() bool { return p.BroadcasterID != "" && p.BroadcasterID != AllPlain }

// SharedDeliveredAfter returns SavedState.SharedDelivered after a verdict.
func (s Situation) SharedDeliveredAfter(c Report, verdict Verdict) DeliveredRange {
	if verdict != Stay || !c.Conn.IsReading || !c.broadcasts() && c.Kind != Plain {
		return s.Saved.SharedDelivered
	}
	c.Conn.ArrivalOffset = min(c.Conn.ArrivalOffset, s.arrivalOffset(c))
	const noLogEnd = 0 // The log's end matters only for a connection that stops reading.
	return s.Saved.SharedDelivered.Advance(Progress{
		Conn: c.Conn, TruncationID: s.Truncation.ID, NextOffset: c.NextOffset,
	}, noLogEnd)
}

// MayBeSameBroadcaster reports whether a new client id may belong to the broadcasting consumer of an earlier range.
func (s Situation) MayBeSameBroadcaster(c Report, earlier DeliveredRange) bool {
	return s.hasNewClientID(c) && (earlier.State == Lost || earlier.State == Left && s.arrivalOffset(c) <= earlier.Next)
}

// hasNewClientID reports whether a broadcasting consumer brings its position under an id that has never been accepted.
func (s Situation) hasNewClientID(c Report) bool {
	return c.broadcasts() && !c.Validated.Known && !c.FromLookup && !s.Saved.Broadcaster.PositionAccepted
}

// broadcasterState returns the BroadcasterState whose rewinds may have left an old offset in the consumer's file.
func (s Situation) broadcasterState(c Report) BroadcasterState {
	if s.hasNewClientID(c) {
		return s.Saved.AllMembersRewinds
	}
	return s.Saved.Broadcaster
}

// deliveredRange returns the delivered range by which a consumer is judged.
func (s Situation) deliveredRange(c Report) DeliveredRange {
	mayBroadcast := c.Kind == Push && !c.HasCommitted && !c.broadcasts()
	if c.Kind == Plain || s.hasNewClientID(c) || mayBroadcast {
		return s.Saved.SharedDelivered
	}
	return s.Saved.Delivered
}

// mayHaveDelivered reports whether the log can have given a consumer without a validated epoch its offset since the
// last truncation. While that is recent, and a rewind therefore short, only reported progress counts.
func (s Situation) mayHaveDelivered(c Report) bool {
	r, offset := s.deliveredRange(c), s.arrivalOffset(c)
	switch {
	case c.Validated.Known || c.Conn == Connection{} || r.State == Untracked || r.TruncationID != s.Truncation.ID:
		return false
	case !c.broadcasts() && s.Saved.AllMembersRewinds.mayPredateRewind(c.FirstUnfinished):
		return false // Its heartbeat comes too late.
	case offset > r.Next:
		return !s.Truncation.Recent && !s.comesFromUnknownLog(c)
	}
	return offset >= r.From || !s.hasNewClientID(c) || c.Kind == Plain
}
