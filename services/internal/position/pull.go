package position

import (
	"slices"
	"time"
)

// OffsetLookup is what a connection has looked up in a queue since its last jump there. No request says "seek", so a
// lookup is the only sign that an application has chosen an offset on purpose. The zero value is no lookup.
type OffsetLookup struct {
	groupStart     *NewGroupStart // the last lookup of the queue's end or of a time; nil: there was none
	offset         int64          // the offset that this lookup has returned
	askedMinOffset bool           // it has asked for the queue's first offset, as clients do to validate a seek
	// unusedOffsets has earlier answers that no pull has taken up, the newest first, each plus 1. The consumers of one
	// process share a connection, and may all look their starts up before the first of them pulls.
	unusedOffsets [8]int64
}

// ObserveMaxOffset records that the client was given the end of the queue.
func (l *OffsetLookup) ObserveMaxOffset(offset int64) {
	l.keepAsUnused()
	l.groupStart, l.offset = &NewGroupStart{}, offset
}

// ObserveTimeSearch records that the client was given the offset for a time, in ms since 1970.
func (l *OffsetLookup) ObserveTimeSearch(timestamp, offset int64) {
	l.keepAsUnused()
	l.groupStart, l.offset = &NewGroupStart{Timestamp: &timestamp}, offset
}

// ObserveMinOffset records that the client was given the first offset of the queue.
func (l *OffsetLookup) ObserveMinOffset() { l.askedMinOffset = true }

// ExplainsJump reports whether the lookup accounts for a jump to an offset.
func (l OffsetLookup) ExplainsJump(offset int64) bool {
	return l.askedMinOffset || l.groupStart != nil && l.offset == offset
}

// ExplainsStart is ExplainsJump for the first pull of a broadcasting consumer.
func (l OffsetLookup) ExplainsStart(offset int64) bool {
	return l.ExplainsJump(offset) || slices.Contains(l.unusedOffsets[:], offset+1)
}

// keepAsUnused adds the offset of the last lookup to those that no pull has used yet.
func (l *OffsetLookup) keepAsUnused() {
	if l.groupStart != nil {
		copy(l.unusedOffsets[1:], l.unusedOffsets[:])
		l.unusedOffsets[0] = l.offset + 1
	}
}

// RemainderAfterJump returns what is left of the lookup after a jump to an offset.
func (l OffsetLookup) RemainderAfterJump(offset int64) OffsetLookup {
	l.keepAsUnused()
	if i := slices.Index(l.unusedOffsets[:], offset+1); i >= 0 {
		l.unusedOffsets[i] = 0
	}
	return OffsetLookup{unusedOffsets: l.unusedOffsets}
}

// ObserveOffsetQuery records that the consumer has asked for the group's offset (request 14), and got one or NoOffset.
// A consumer that has pulled before may only be looking, so it counts as being there only when it pulls there.
func (p *Position) ObserveOffsetQuery(a CheckAnswer, given int64, now time.Time) {
	p.offered = offeredOffset{kind: queriedOffset, offset: given, epoch: a.validatedEpoch()}
	p.commitState.restart(given)
	if p.location.hasPulled {
		return
	}
	// Java clients up to 4.4 pull on another connection, so on this one no pull may ever follow.
	p.location = queueLocation{firstUnfinished: max(given, 0), nextOffset: max(given, 0)}
	p.origin.epoch, p.absence.certainty = a.validatedEpoch(), NotAbsent
	p.absence.lastRequestAt, p.absence.wasSilent = now, false
	p.checkState.verdict, p.checkState.resetEpoch = Stay, a.ResetEpoch
	p.Invalidate()
}

// IsOffsetJump reports whether a pull at an offset neither continues nor repeats the pull before it.
func (p *Position) IsOffsetJump(offset int64) bool {
	return !p.location.hasPulled || offset != p.location.nextOffset && offset != p.location.lastPullOffset
}

// ObservePull records a pull at an offset. The lookup counts only if IsOffsetJump is true.
//
// The cases below are the ways in which a consumer begins anew for a known reason, the strongest reason first.
func (p *Position) ObservePull(from Client, offset int64, lookup OffsetLookup, now time.Time) {
	p.absence.observeRequest(now)
	if p.absence.wasSilent { // The coordinator regards the delivered range as Left, even after a check in the pause.
		p.Invalidate()
	}
	if p.IsOffsetJump(offset) {
		p.location.arrivalOffset = offset
	}
	switch {
	case p.offered.isTakenByPullAt(offset): // it goes where a query or a correction has sent it
		p.restartAt(offset, p.offered.epoch)
	case p.offered.seenByApplication && from.Kind == Plain: // its application is free to go on elsewhere
		p.restartAt(offset, p.offered.epochWhenSeen)
	case p.IsOffsetJump(offset) && lookup.ExplainsJump(offset), // The application has sought.
		!p.location.hasPulled && from.BroadcasterID != "" && lookup.ExplainsStart(offset):
		p.restartAtLookup(from, offset, lookup)
	default:
		p.continueAt(offset)
	}
	p.ObserveClient(from)
	p.lastActiveAt, p.origin.lastUsedEpoch, p.absence.wasSilent = now, p.origin.epoch, false
	p.location.hasPulled, p.location.lastPullOffset, p.location.nextOffset = true, offset, offset
}

// continueAt records a pull that follows neither an offered offset nor a lookup. An ordinary pull, which continues the
// last one, matches no case.
func (p *Position) continueAt(offset int64) {
	p.recordAbsence(p.absenceBeforePull(offset), offset)
	switch jumps := p.IsOffsetJump(offset); {
	case !p.location.hasPulled: // the consumer brings its position from another connection
		p.location.firstUnfinished, p.origin.epoch, p.origin.fromOtherConn = offset, ValidatedEpoch{}, true
		p.Invalidate()
	case p.hasCorrection(): // the correction is to be repeated, and the group's offset may have changed since it was given
		p.Invalidate()
	case jumps && offset > p.location.nextOffset: // it has read elsewhere, or its application skips messages
		p.location.firstUnfinished = offset
		p.observeReadElsewhere()
	case jumps: // the application has gone elsewhere, after the check that has accepted its position in this log
		p.location.firstUnfinished = offset
	}
}

// ObserveClient records what has become known of the consumer, also while its pull is held.
func (p *Position) ObserveClient(from Client) {
	if from.BroadcasterID != p.client.BroadcasterID {
		p.observeBroadcasterID()
	}
	p.setClient(from)
}

// setClient ends the wait of a consumer that is no longer a newcomer, even if the verdict Wait is still on its way.
func (p *Position) setClient(from Client) {
	if p.client.IsNewcomer && !from.IsNewcomer && (p.checkState.verdict == Wait || p.NeedsCheck()) {
		p.Invalidate()
	}
	p.client = from
}

// observeBroadcasterID has the position checked again, as a heartbeat has shown who the broadcasting consumer is. Only
// by that name can the coordinator know what the consumer has missed on earlier connections, so an earlier validation
// of a position from another connection does not count.
func (p *Position) observeBroadcasterID() {
	if p.origin.fromOtherConn && p.client.BroadcasterID == "" {
		p.origin.epoch, p.origin.lastUsedEpoch = ValidatedEpoch{}, ValidatedEpoch{}
	}
	p.Invalidate()
}

// restartAtLookup records that the consumer begins anew at an offset that it has looked up.
func (p *Position) restartAtLookup(from Client, offset int64, lookup OffsetLookup) {
	beginsGroup := p.startsNewGroup(from, lookup)
	p.restartAt(offset, ValidatedEpoch{})
	p.origin.fromLookup, p.origin.fromOtherConn = true, false
	if beginsGroup {
		p.origin.newGroupStart = lookup.groupStart
	}
	// The next check accepts the choice whatever has happened, so it must not let a commit from the old location through.
	if p.commitState.pendingOffset > offset {
		p.DropPendingCommit()
	}
}

// startsNewGroup reports whether a consumer has made its lookup because its group had no offset. It then follows its
// consumeFromWhere, which is meant for the whole group.
func (p *Position) startsNewGroup(from Client, lookup OffsetLookup) bool {
	foundNoOffset := p.offered.kind != noOffer && p.offered.offset == NoOffset
	return foundNoOffset && !lookup.askedMinOffset && from.Kind != Plain && from.BroadcasterID == ""
}

// restartAt records that the consumer begins anew at an offset. That ends its correction, if it has one.
func (p *Position) restartAt(offset int64, validated ValidatedEpoch) {
	if p.hasCorrection() {
		p.commitState.expectsStaleCommits, p.origin.newGroupStart = true, nil
	}
	if p.offered.kind == rewindCorrection {
		p.commitState.recordRewind(p.location.nextOffset, offset)
	} else { // The consumer has dropped its old offset.
		p.commitState.rewoundFrom = 0
	}
	p.location.firstUnfinished, p.location.movedTo, p.origin.epoch = offset, 0, validated
	if p.absence.certainty != NotAbsent && p.commitState.pendingOffset > offset { // The commit may be from another log.
		p.DropPendingCommit()
	}
	p.origin.lastUsedEpoch, p.absence.certainty = validated, NotAbsent
	p.origin.fromOtherConn = p.origin.fromOtherConn && p.offered.kind == rewindCorrection
	p.offered, p.checkState.verdict = offeredOffset{}, Stay
	p.Invalidate()
}

// ObservePullAnswer records that the answer to a pull lets the consumer go on at an offset.
func (p *Position) ObservePullAnswer(next int64) {
	p.location.nextOffset, p.origin.lastUsedEpoch = next, p.origin.epoch
	p.progress.nextOffset, p.progress.reported = next, p.progress.reported && next == p.progress.nextOffset
	p.absence.highestOffset = max(p.absence.highestOffset, next)
}
