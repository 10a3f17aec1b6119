package position

import "time"

// This file has the rules for a consumer that returns to a connection, and may meanwhile have read in the log of a
// second master. Its validated epoch cannot show that, because nothing has happened to the present log.

// pauseTime is the silence after which a consumer may have been elsewhere. It is longer than a proxy holds a pull, and
// shorter than the 30 s after which clients give a pull up or ask for a new route.
const pauseTime = 27 * second

// AbsenceCertainty says how certain it is that a consumer has read elsewhere. The numbers are the same as on the wire.
type AbsenceCertainty int32

// The degrees of an AbsenceCertainty.
const (
	// NotAbsent says that nothing points to an absence.
	NotAbsent AbsenceCertainty = iota
	// MaybeAbsent says that a slow consumer, or one whose application seeks, could have sent the same requests.
	MaybeAbsent
	// SurelyAbsent says that the consumer names an offset that it can have got only on another connection.
	SurelyAbsent
)

// absenceTracker is what a connection knows about whether its consumer has stayed with it.
type absenceTracker struct {
	lastRequestAt time.Time // the time of the last pull or commit, or of a query before the first pull
	wasSilent     bool      // the consumer was silent for pauseTime, and has not pulled since
	// highestOffset is the highest offset that the consumer has been accepted at or led to. After a seek backwards, a
	// client still commits offsets up to there.
	highestOffset int64
	// commitsByTimer says that the client's library commits every 5 s, however slow its application is.
	commitsByTimer bool
	// rewoundAtTruncationID is the log version in which the consumer has last got a correction after a mere pause.
	rewoundAtTruncationID uint64

	// certainty and leftAtOffset are for position reports, until the position is accepted or the consumer begins anew.
	certainty    AbsenceCertainty
	leftAtOffset int64
}

// observeRequest records the time of a pull or a commit.
func (p *absenceTracker) observeRequest(now time.Time) {
	p.wasSilent = p.wasSilent || !p.lastRequestAt.IsZero() && now.Sub(p.lastRequestAt) >= pauseTime
	p.lastRequestAt = now
}

// absenceBeforePull says what a pull shows that follows neither an offered offset nor a lookup.
func (p *Position) absenceBeforePull(offset int64) AbsenceCertainty {
	switch {
	case !p.location.hasPulled:
		return NotAbsent
	case !p.IsOffsetJump(offset):
		return p.absenceByPause()
	case p.client.Kind != Plain:
		return SurelyAbsent
	case p.absence.wasSilent:
		return MaybeAbsent
	}
	return NotAbsent
}

// absenceBeforeCommit says what a commit shows that comes as a request of its own.
func (p *Position) absenceBeforeCommit(offset int64) AbsenceCertainty {
	switch kind, paused := p.client.Kind, p.absence.wasSilent; {
	case !p.location.hasPulled || offset <= p.location.nextOffset:
		return p.absenceByPause()
	case kind == Push, kind == MaySeek && paused:
		return SurelyAbsent
	case paused, kind == MaySeek && offset > p.absence.highestOffset:
		return MaybeAbsent
	}
	return NotAbsent
}

// absenceByPause judges a request whose offset fits this connection. The consumer may still have missed the last
// answer, and have got other messages with those offsets. A consumer that may only be slow goes back for that once in
// each log version, because it would otherwise never advance.
func (p *Position) absenceByPause() AbsenceCertainty {
	if p.absence.wasSilent &&
		(p.absence.commitsByTimer || p.absence.rewoundAtTruncationID != p.origin.epoch.TruncationID) {
		return MaybeAbsent
	}
	return NotAbsent
}

// recordAbsence has the position checked if a request passes messages that the consumer may lack. It is called before
// the request changes the place.
func (p *Position) recordAbsence(absence AbsenceCertainty, offset int64) {
	if absence == NotAbsent {
		return
	}
	if p.absence.certainty == NotAbsent {
		p.absence.leftAtOffset = p.location.lastPullOffset // the answer to that pull may not have arrived
		if p.commitState.hasCommitted || !p.location.hasPulled {
			// The consumer may have dropped the messages that it held.
			p.absence.leftAtOffset = min(p.location.firstUnfinished, p.location.nextOffset)
		}
	}
	if offset > p.absence.leftAtOffset {
		p.absence.certainty = max(p.absence.certainty, absence)
		p.Invalidate()
	}
}

// applyVerdictToAbsence records what a verdict means for an absence. After a correction, only restartAt ends it.
func (p *Position) applyVerdictToAbsence(verdict Verdict, truncationID uint64) {
	switch {
	case verdict == Stay:
		if p.absence.certainty != NotAbsent && !p.location.hasPulled { // no pull may ever come to end the pause
			p.absence.wasSilent = false
		}
		p.absence.certainty = NotAbsent
		p.absence.highestOffset = max(p.absence.highestOffset, p.location.firstUnfinished, p.location.nextOffset)
	case verdict.isCorrection() && p.absence.certainty == MaybeAbsent:
		p.absence.rewoundAtTruncationID = truncationID
	}
}

// returnsFromOtherLog reports whether an absent consumer has to go back. A peer can also be silent during planned work,
// so that alone counts only where a new connection of the consumer would be moved too.
func (s Situation) returnsFromOtherLog(c Report) bool {
	return s.OtherLog == DeposedLog && c.Absence != NotAbsent ||
		s.OtherLog == SuspectedLog && c.Absence == SurelyAbsent && s.drivesGroupOffset(c)
}

// drivesGroupOffset reports whether the group's offset follows the consumer. An application that commits nothing may
// read far from that offset.
func (s Situation) drivesGroupOffset(c Report) bool {
	return s.fallsBackToGroupOffset(c) && (c.HasCommitted || c.Kind == Push)
}

// rewindForAbsence returns the offset to which an absence rewinds a consumer, or c.NextOffset if it does not.
func (s Situation) rewindForAbsence(c Report) int64 {
	switch {
	case !s.returnsFromOtherLog(c) || s.drivesGroupOffset(c):
		return c.NextOffset
	case c.keepsOwnOffsets(): // Its last commit may be of any age.
		return min(max(c.LeftAtOffset, s.Saved.QueueEndAt[s.Saved.Truncations.last().LogOffset]), c.NextOffset)
	}
	return min(c.LeftAtOffset, c.NextOffset)
}
