package position

import "time"

const (
	// correctionTimeout is how long a consumer may go on with its old offset after it got a correction to move. Most need
	// 10 s.
	correctionTimeout = 15 * second
	// queueDropDelay is how long after a correction to move the Go client forgets the queue.
	queueDropDelay = 10*second + second/2
)

// offerKind says why a consumer is offered an offset.
type offerKind uint8

const (
	noOffer          offerKind = iota
	queriedOffset              // it has asked for the group's offset
	moveCorrection             // the verdict was Move
	rewindCorrection           // the verdict was Rewind
)

// offeredOffset is an offset from the coordinator at which the consumer may go on. A consumer that pulls there gets the
// offer's validated epoch. So the next check finds a reset or a truncation that has happened after the offer, and no
// earlier one.
type offeredOffset struct {
	kind               offerKind
	offset             int64 // NoOffset if a query has found none
	epoch              ValidatedEpoch
	deliveredAt        time.Time      // when the consumer last got the correction; zero: not yet
	epochWhenDelivered ValidatedEpoch // the validated epoch that the correction had then

	// seenByApplication says that the application of a plain consumer has got the correction in the answer to a pull.
	// epochWhenSeen is the correction's validated epoch then; a later reset or truncation may have renewed it since.
	seenByApplication bool
	epochWhenSeen     ValidatedEpoch
}

func (o offeredOffset) isCorrection() bool {
	return o.kind == moveCorrection || o.kind == rewindCorrection
}

func (o offeredOffset) isTakenByPullAt(offset int64) bool {
	// Before a correction is delivered, a pull at its offset is a coincidence, and the consumer still holds its old
	// messages.
	known := o.kind == queriedOffset || o.isCorrection() && !o.deliveredAt.IsZero()
	return known && offset == o.offset
}

// setCorrection applies the verdict Move or Rewind. What the consumer has committed from its old location is dropped.
func (p *Position) setCorrection(kind offerKind, offset int64, validated ValidatedEpoch) {
	if p.offered.kind != kind { // otherwise the correction is only renewed, and keeps what is known of its delivery
		p.offered = offeredOffset{kind: kind}
	}
	p.offered.offset, p.offered.epoch = offset, validated
	p.origin.fromLookup = false // the choice has been refused, and must not hide later events from the next checks
	p.commitState.restart(NoOffset)
}

// DeliverCorrection returns the offset at which the consumer must go on, and records that the caller passes it on: in
// the answer to a pull if the state is Moving or Rewinding, or in a notice if NeedsResetNotice says so.
func (p *Position) DeliverCorrection(now time.Time) int64 {
	p.offered.deliveredAt, p.offered.epochWhenDelivered = now, p.offered.epoch
	if p.offered.isCorrection() && p.location.hasPulled && p.client.Kind == Plain { // such a consumer gets no notice
		p.offered.seenByApplication, p.offered.epochWhenSeen = true, p.offered.epoch
	}
	if p.offered.kind == moveCorrection {
		p.movedAt = now
		p.recordMove(p.offered.offset)
	}
	return p.offered.offset
}

// recordMove records that the consumer is sent to an offset. Until it shows up there, it may be at either place. Its
// position reports must cover both, or a second reset back to the old location would look as if it changed nothing.
func (p *Position) recordMove(to int64) {
	p.location.movedTo = max(p.location.movedTo, to)
	if p.location.hasPulled { // otherwise it asks for the group's offset before it reads anything
		p.commitState.expectsStaleCommits = true
		// Without a validated epoch, a pull consumer that is behind its group passes for one that has sought backwards.
		if p.origin.epoch.Known || p.client.Kind == Push {
			p.location.firstUnfinished = min(p.location.firstUnfinished, to)
		}
	}
	if p.NeedsCheck() { // a position report that is under way names only the old location
		p.Invalidate()
	}
}

// NeedsResetNotice reports whether a correction to move must be sent as a notice (request 220), because no pull has
// fetched it. A push consumer does not pull while its cache is full. Only push consumers obey a notice.
func (p *Position) NeedsResetNotice(now time.Time) bool {
	mayBePush := !p.location.hasPulled || p.client.Kind == Push
	if p.offered.kind != moveCorrection || !mayBePush {
		return false
	}
	if p.offered.deliveredAt.IsZero() {
		return p.MayBeUsingQueue(now)
	}
	return p.lastActiveAt.Sub(p.offered.deliveredAt) > correctionTimeout // The consumer ignores the correction.
}

// IsGoClientDroppingQueue reports whether a Go client has yet to forget the queue after a correction to move. It must
// not be given the group's offset until then: it would take the queue up a second time, and consume it twice at once.
func (p *Position) IsGoClientDroppingQueue(now time.Time) bool {
	return now.Sub(p.movedAt) < queueDropDelay
}
