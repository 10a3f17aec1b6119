package position

import "time"

const (
	// obeyTime is how long a consumer may go on with its old offset after it got an order to move. Most need 10 s.
	obeyTime = 15 * second
	// dropTime is how long after an order to move the Go client forgets the queue.
	dropTime = 10*second + second/2
)

// offerKind says why a consumer is offered an offset.
type offerKind uint8

const (
	noOffer       offerKind = iota
	queriedOffset           // it has asked for the group's offset
	moveOrder               // the verdict was Move
	rewindOrder             // the verdict was Rewind
)

// offer is an offset from the coordinator at which the consumer may go on. A consumer that pulls there gets the
// offer's basis. So the next check finds a reset or a truncation that has happened after the offer, and no earlier one.
type offer struct {
	kind           offerKind
	offset         int64 // NoOffset if a query has found none
	basis          ValidatedEpoch
	deliveredAt    time.Time      // when the consumer last got the order; zero: not yet
	deliveredBasis ValidatedEpoch // the basis that the order had then

	// seen says that the application of a plain consumer has got the order in the answer to a pull. seenBasis is the
	// basis that the order had then; it may have been renewed since, for a later reset or truncation.
	seen      bool
	seenBasis ValidatedEpoch
}

func (o offer) isOrder() bool { return o.kind == moveOrder || o.kind == rewindOrder }

// isTakenBy reports whether a pull at an offset takes the offer up.
func (o offer) isTakenBy(offset int64) bool {
	// Before an order is delivered, a pull at its offset is chance, and the consumer still holds its old messages.
	known := o.kind == queriedOffset || o.isOrder() && !o.deliveredAt.IsZero()
	return known && offset == o.offset
}

// order takes the verdict Move or Rewind. What the consumer has committed from its old place is dropped.
func (p *Position) order(kind offerKind, offset int64, basis ValidatedEpoch) {
	if p.offer.kind != kind { // otherwise the order is only renewed, and keeps what is known of its delivery
		p.offer = offer{kind: kind}
	}
	p.offer.offset, p.offer.basis = offset, basis
	p.origin.chosen = false // the choice has been refused, and must not hide later events from the next checks
	p.commits.restart(NoOffset)
}

// DeliverCorrection returns the offset at which the consumer must go on, and notes that the caller passes it on: in the
// answer to a pull if the state is Moving or Rewinding, or in a notice if NeedsResetNotice says so.
func (p *Position) DeliverCorrection(now time.Time) int64 {
	p.offer.deliveredAt, p.offer.deliveredBasis = now, p.offer.basis
	if p.offer.isOrder() && p.place.hasPulled && p.client.Kind == Plain { // such a consumer gets no notice
		p.offer.seen, p.offer.seenBasis = true, p.offer.basis
	}
	if p.offer.kind == moveOrder {
		p.orderedOffAt = now
		p.noteDeparture(p.offer.offset)
	}
	return p.offer.offset
}

// noteDeparture notes that the consumer is sent to an offset. Until it shows up there, it may be at either place. Its
// claims must cover both, or a second reset back to the old place would look as if it changed nothing.
func (p *Position) noteDeparture(to int64) {
	p.place.sentTo = max(p.place.sentTo, to)
	if p.place.hasPulled { // otherwise it asks for the group's offset before it reads anything
		p.commits.mayBeStale = true
		// Without a basis, a pull consumer that is behind its group passes for one that has sought backwards.
		if p.origin.basis.Known || p.client.Kind == Push {
			p.place.unfinished = min(p.place.unfinished, to)
		}
	}
	if p.NeedsCheck() { // a claim that is under way names only the old place
		p.Invalidate()
	}
}

// NeedsResetNotice reports whether an order to move must be sent as a notice (request 220), because no pull has fetched it.
// A push consumer does not pull while its cache is full. Only push consumers obey a notice.
func (p *Position) NeedsResetNotice(now time.Time) bool {
	mayBePush := !p.place.hasPulled || p.client.Kind == Push
	if p.offer.kind != moveOrder || !mayBePush {
		return false
	}
	if p.offer.deliveredAt.IsZero() {
		return p.MayHoldQueue(now)
	}
	return p.activeAt.Sub(p.offer.deliveredAt) > obeyTime // it has got the order, and still goes on as before
}

// IsDroppingQueue reports whether a Go client has yet to forget the queue after an order to move. It must not be given the
// group's offset until then: it would take the queue up a second time, and consume it twice, side by side.
func (p *Position) IsDroppingQueue(now time.Time) bool { return now.Sub(p.orderedOffAt) < dropTime }
