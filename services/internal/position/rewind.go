package position

import "slices"

// This file has the rules for a consumer that cannot return to its group's offset after a truncation, because it
// broadcasts, keeps its own offsets, or its group has none. It goes back to the first truncation that it has missed.

// MaxTruncations bounds the truncations that a coordinator remembers.
const MaxTruncations = 64

// TruncationLink is a truncation that has ended a log version.
type TruncationLink struct {
	PreviousID uint64 // the ID of the LastTruncation that it has ended
	LogOffset  int64  // the offset of the log, in bytes, up to which the present log is the same as in that log version
}

// TruncationChain lists the last truncations, the oldest first. It is immutable, and is saved in snapshots.
type TruncationChain []TruncationLink

// Extend returns the chain after a further truncation, which may reach back beyond earlier ones. A full chain keeps
// its oldest link, as a consumer whose link is missing goes back to that one.
func (c TruncationChain) Extend(last TruncationLink) TruncationChain {
	longer := append(slices.Clone(c), last)
	if len(longer) > MaxTruncations {
		longer = slices.Delete(longer, 1, 2)
	}
	for i := range longer {
		longer[i].LogOffset = min(longer[i].LogOffset, last.LogOffset)
	}
	return longer
}

// last returns the newest link, or the zero value.
func (c TruncationChain) last() TruncationLink {
	if len(c) == 0 {
		return TruncationLink{}
	}
	return c[len(c)-1]
}

// BroadcasterState is what a coordinator remembers of a broadcasting consumer in a queue, so that it outlasts the
// consumer's connection. The zero value says that nothing is known.
type BroadcasterState struct {
	// PositionAccepted says that a position of the consumer has been accepted, and TruncationID in which log version
	// that last happened.
	PositionAccepted bool
	TruncationID     uint64
	// RewoundFrom and RewoundTo are the offsets of its last rewind. A client never lowers the offset in its file, so it
	// can return to any offset between them until it has passed RewoundFrom.
	RewoundFrom, RewoundTo int64
}

// mayPredateRewind reports whether an offset may stem from before the last rewind.
func (r BroadcasterState) mayPredateRewind(offset int64) bool {
	return r.RewoundTo < offset && offset <= r.RewoundFrom
}

// AfterRewind returns the state after a further rewind.
func (r BroadcasterState) AfterRewind(from, to int64) BroadcasterState {
	if to < r.RewoundFrom { // the consumer may not have passed its earlier place either
		to = min(to, r.RewoundTo)
	}
	r.RewoundFrom, r.RewoundTo = max(r.RewoundFrom, from), to
	return r
}

// SavedState is what a coordinator remembers of truncations and of the consumers that have followed them.
type SavedState struct {
	Truncations TruncationChain
	// Broadcaster is the state of the consumer that is checked. UnnamedBroadcaster has the rewinds of the group's
	// consumers that no heartbeat had named yet; it is the BroadcasterState of the empty client id.
	Broadcaster, UnnamedBroadcaster BroadcasterState
	// Delivered is the range of that consumer if it broadcasts, or else of its group. UnnamedDelivered is the
	// DeliveredRange of the empty client id.
	Delivered, UnnamedDelivered DeliveredRange
	// AllMembersRewinds has the rewinds, and SharedDelivered the delivered range, of all consumers with this
	// SharedStateKey.
	AllMembersRewinds BroadcasterState
	SharedDelivered   DeliveredRange
	// QueueEndAt has the end that the queue had at each of the offsets that Situation.NeededLogOffsets returns.
	QueueEndAt map[int64]int64
}

// NeededLogOffsets returns the offsets of the log to which a consumer may have to go back. SavedState.QueueEndAt must
// have them all, and must have the LogEndsOfLostRanges before this call.
func (s Situation) NeededLogOffsets(c Report) []int64 {
	offsets := append(s.rewindLogOffsets(c), s.newcomerLogOffsets(c)...)
	if c.keepsOwnOffsets() && s.returnsFromOtherLog(c) {
		offsets = append(offsets, s.Saved.Truncations.last().LogOffset)
	}
	return offsets
}

// newcomerLogOffsets returns the log offsets that may count for a newcomer once its heartbeat has shown that it
// broadcasts. Only a push consumer waits for that, as RocketMQ serves all other consumers without a heartbeat.
func (s Situation) newcomerLogOffsets(c Report) []int64 {
	if !c.IsNewcomer || c.Kind != Push || c.HasCommitted || c.Validated.Known || c.FromLookup ||
		len(s.Saved.Truncations) == 0 {
		return nil
	}
	return []int64{s.Saved.Truncations[0].LogOffset}
}

// awaitsClientID reports whether a newcomer may have to go further back than can be known before its heartbeat. If it
// read on until then, it would get later messages before earlier ones.
func (s Situation) awaitsClientID(c Report) bool {
	return slices.ContainsFunc(s.newcomerLogOffsets(c), func(logOffset int64) bool {
		return s.Saved.QueueEndAt[logOffset] < s.RewindTo(c)
	})
}

// rewindLogOffsets returns the log offsets of the truncations that the consumer may have missed.
func (s Situation) rewindLogOffsets(c Report) []int64 {
	link, found := s.firstMissedTruncation(c)
	_, isKnown := s.acceptedTruncationID(c)
	switch {
	case c.FromLookup || s.fallsBackToGroupOffset(c) || len(s.Saved.Truncations) == 0:
	case s.acceptedSinceTruncation(c):
		if s.hasNewClientID(c) && !s.mayHaveDelivered(c) { // Only other members of its group know the present log.
			return []int64{s.Saved.Truncations.last().LogOffset}
		}
	case found:
		return []int64{link.LogOffset}
	case isKnown, c.broadcasts(), s.beganInLostLog(c), s.usesGroupOffset(c) && s.missedTruncation(c):
		return []int64{s.Saved.Truncations[0].LogOffset} // No later link lies before it.
	}
	return nil
}

// RestartsAsNewGroup reports whether a consumer may be about to give its group a first offset from another log. It is
// not known where the logs diverge, so the consumer goes back to where a new group would begin.
func (s Situation) RestartsAsNewGroup(c Report) bool {
	_, isCertain := s.firstMissedTruncation(c)
	isFirstCommit := c.HasCommitted && s.Group.Offset == NoOffset && c.Kind != Plain && !c.broadcasts()
	uncertain := s.OtherLog != NoOtherLog || s.beganInLostLog(c)
	return uncertain && isFirstCommit && !c.FromLookup && !isCertain && !s.acceptedSinceTruncation(c)
}

// beganInLostLog reports whether a consumer commits for a group that has read nothing since the last truncation,
// however long ago that was. If the group has no offset, it may have lost that along with messages.
func (s Situation) beganInLostLog(c Report) bool {
	return c.HasCommitted && s.bringsOffsetFromElsewhere(c) && s.Truncation.ID != 0 &&
		s.Saved.Delivered.TruncationID != s.Truncation.ID
}

// RewindTo returns where a consumer that cannot return to its group's offset reads on. That is c.NextOffset if it has
// read nothing that a truncation may have removed.
func (s Situation) RewindTo(c Report) int64 {
	to := min(s.rewindForAbsence(c), s.rewindForUnknownLog(c))
	if s.fallsBackToGroupOffset(c) {
		return to
	}
	if s.RestartsAsNewGroup(c) {
		to = min(to, s.NewGroupOffset)
	}
	for _, logOffset := range s.rewindLogOffsets(c) {
		to = min(to, s.Saved.QueueEndAt[logOffset])
	}
	if s.Truncation.Recent && s.missedTruncation(c) && !s.mayHaveDelivered(c) {
		to = min(to, s.Truncation.QueueEnd)
	}
	if s.usesGroupOffset(c) {
		return min(c.NextOffset, max(to, s.Group.Offset))
	}
	for _, r := range [...]BroadcasterState{s.broadcasterState(c), s.Saved.UnnamedBroadcaster} {
		if c.broadcasts() && !c.Validated.Known && r.mayPredateRewind(c.FirstUnfinished) {
			to = min(to, r.RewoundTo)
		}
	}
	return to
}

// InitialGroupOffset returns the offset that a group without one has to get before the position report is judged, if
// there is any. A push consumer is then moved there. After a rewind it would keep its old offset, and its commits would
// not count until it has passed that, which may be never.
func (s Situation) InitialGroupOffset(c Report) (_ int64, needed bool) {
	if s.Group.Offset != NoOffset || c.Kind != Push || !c.HasCommitted || c.broadcasts() || s.Judge(c) != Rewind {
		return NoOffset, false
	}
	return max(0, min(c.FirstUnfinished, s.RewindTo(c))), true
}

// BroadcasterStateAfter returns the BroadcasterState of the report's client id after a verdict.
func (s Situation) BroadcasterStateAfter(c Report, verdict Verdict) BroadcasterState {
	r := s.Saved.Broadcaster
	switch {
	case verdict == Rewind:
		r = r.AfterRewind(c.NextOffset, s.RewindTo(c))
	case verdict == Stay && c.broadcasts():
		r.PositionAccepted, r.TruncationID = true, s.Truncation.ID
	}
	return r
}

// acceptedTruncationID returns the log version in which the consumer's position was last accepted, if that is known.
func (s Situation) acceptedTruncationID(c Report) (_ uint64, known bool) {
	if c.Validated.Known {
		return c.Validated.TruncationID, true
	}
	if r := s.deliveredRange(c); s.hasNewClientID(c) || c.keepsOwnOffsets() {
		return r.TruncationID, r.State != Untracked
	}
	return s.Saved.Broadcaster.TruncationID, s.Saved.Broadcaster.PositionAccepted
}

func (s Situation) acceptedSinceTruncation(c Report) bool {
	id, known := s.acceptedTruncationID(c)
	return known && id == s.Truncation.ID
}

// firstMissedTruncation returns the first truncation after the consumer's position was last accepted, if that is known.
func (s Situation) firstMissedTruncation(c Report) (_ TruncationLink, found bool) {
	id, known := s.acceptedTruncationID(c)
	i := slices.IndexFunc(s.Saved.Truncations, func(link TruncationLink) bool { return link.PreviousID == id })
	if !known || i < 0 {
		return TruncationLink{}, false
	}
	return s.Saved.Truncations[i], true
}
