package position

import "time"

// commitState is what the proxy knows of a consumer's commits.
type commitState struct {
	// pendingOffset is the last commit that counts, or NoOffset. It is kept after it is saved, as a crash may lose it.
	pendingOffset int64
	// mayLowerOffset says that pendingOffset follows a seek backwards, and so may lower the group's offset.
	mayLowerOffset bool
	// lastExplicitCommit is the offset below which a commit shows a seek backwards, or NoOffset if none is known. It is
	// the last commit that came as a request of its own, or before that the group's offset when the consumer began.
	lastExplicitCommit int64
	// expectsStaleCommits says that the consumer has been sent elsewhere on this connection, so commits from its old location may
	// still come. Nothing shows when the last of them has come, so it stays set.
	expectsStaleCommits bool
	// A rewind has taken the consumer from rewoundFrom back to rewoundTo. A push consumer never lowers its offset, so
	// its commits in between may stem from the lost log, even when it has been given those offsets again.
	rewoundTo, rewoundFrom int64
	hasCommitted           bool // a commit has counted, even if it was dropped since
}

// restart drops the pending commit, because the consumer is given an offset to go on from.
func (c *commitState) restart(offset int64) {
	c.pendingOffset, c.mayLowerOffset, c.lastExplicitCommit = NoOffset, false, offset
}

// recordRewind widens the range of the offsets that may stem from a lost log.
func (c *commitState) recordRewind(from, to int64) {
	if c.rewoundFrom > 0 {
		to = min(to, c.rewoundTo)
	}
	c.rewoundTo, c.rewoundFrom = to, max(from, c.rewoundFrom)
}

// ObserveCommit records a commit that comes as a request of its own (request 15), and reports whether it counts.
func (p *Position) ObserveCommit(from Client, offset int64, now time.Time) bool {
	if p.location.hasPulled {
		from.Kind = p.client.Kind // a pull shows the kind better than a commit does
	}
	p.setClient(from)
	p.lastActiveAt = now
	p.absence.observeRequest(now)
	p.absence.commitsByTimer = from.Kind != Plain
	if p.isStaleCommit(offset) {
		return false
	}
	p.recordAbsence(p.absenceBeforeCommit(offset), offset)
	if p.showsSeekBackwards(offset) {
		p.commitState.mayLowerOffset = true
	}
	p.commitState.lastExplicitCommit = offset
	p.acceptCommit(offset)
	return true
}

// ObserveCommitInPull records the commit that a pull carries, after ObservePull, and reports whether it counts. Pulls
// can overtake each other and the commits of ObserveCommit, so such a commit never lowers an earlier one.
func (p *Position) ObserveCommitInPull(offset int64) bool {
	if p.isStaleCommit(offset) {
		return false
	}
	p.acceptCommit(max(offset, p.commitState.pendingOffset))
	return true
}

// isStaleCommit reports whether a commit belongs to the place that a correction has sent the consumer away from. After
// the correction, such a commit lies beyond the messages that the consumer has been given since.
func (p *Position) isStaleCommit(offset int64) bool {
	rewound := p.client.Kind == Push && p.commitState.rewoundTo < offset && offset <= p.commitState.rewoundFrom
	return p.hasCorrection() || rewound || p.commitState.expectsStaleCommits && offset > p.location.nextOffset
}

// showsSeekBackwards reports whether a commit for ObserveCommit may lower the group's offset. Clients only raise their
// offset, unless the application seeks.
func (p *Position) showsSeekBackwards(offset int64) bool {
	switch {
	case p.client.Kind == Push:
		return false
	case p.commitState.lastExplicitCommit != NoOffset:
		return offset < p.commitState.lastExplicitCommit
	}
	// This is the first commit, so a seek may have come before it. The consumer is believed, unless a low commit may also
	// be a late one: from before a correction, or from a queue that another member has taken over.
	return !p.commitState.expectsStaleCommits && p.client.IsOnlyMember
}

func (p *Position) acceptCommit(offset int64) {
	p.commitState.pendingOffset, p.commitState.hasCommitted, p.location.firstUnfinished = offset, true, offset
	if p.location.hasPulled {
		if offset > p.location.nextOffset {
			p.observeReadElsewhere()
		}
		return
	}
	p.location.nextOffset = offset
	if !p.origin.epoch.Known { // what the consumer holds beyond this offset is not known, so each commit is checked
		p.Invalidate()
	}
}

// Commit is an offset that is to be saved as the group's.
type Commit struct {
	Offset int64
	// ResetEpoch is GroupPosition.ResetEpoch at the last check. The coordinator refuses the commit if the group has
	// been reset since.
	ResetEpoch uint32
	// MayLowerOffset lets the commit lower the group's offset. That is then a reset, which moves the other consumers.
	MayLowerOffset bool
}

// PendingCommit returns the commit that is to be saved. There is one only in the state Accepted. It must go to the
// coordinator that has made the last check, and a refusal is a reason for Invalidate.
func (p *Position) PendingCommit() (_ Commit, ok bool) {
	if !p.HasPendingCommit() || p.State() != Accepted {
		return Commit{}, false
	}
	return Commit{
		Offset: p.commitState.pendingOffset, ResetEpoch: p.checkState.resetEpoch,
		MayLowerOffset: p.commitState.mayLowerOffset,
	}, true
}

// HasPendingCommit reports whether a commit is pending, in whatever state.
func (p *Position) HasPendingCommit() bool { return p.commitState.pendingOffset != NoOffset }

// DropPendingCommit drops the pending commit, as the proxy does if the coordinator refuses to check the position.
func (p *Position) DropPendingCommit() { p.commitState.pendingOffset = NoOffset }

// ObserveLoweredOffset records that a commit with MayLowerOffset has been saved. resets is the new
// GroupPosition.ResetEpoch, or 0 if the commit has lowered nothing. The consumer has made this reset itself, so it must
// not be moved by it.
func (p *Position) ObserveLoweredOffset(offset int64, resets uint32) {
	if p.commitState.pendingOffset >= offset { // otherwise the application has meanwhile sought further back
		p.commitState.mayLowerOffset = false
	}
	if resets == 0 {
		return
	}
	p.checkState.resetEpoch = resets
	if p.origin.epoch.Known {
		p.origin.epoch.Resets = resets
		p.origin.lastUsedEpoch = p.origin.epoch
	}
}

// ObserveGroupOffsetSet records that the client has set the group's offset and awaited the result, as tools and
// connectors do. resets is as for ObserveLoweredOffset.
func (p *Position) ObserveGroupOffsetSet(offset int64, resets uint32) {
	p.commitState.pendingOffset, p.commitState.lastExplicitCommit = NoOffset, offset
	p.ObserveLoweredOffset(offset, resets)
}
