package position

import "time"

// This file has the rules for a consumer that goes on at another connection while its old one stays open.

// Trail is what one connection knows of a consumer in a queue, for the other connections that the consumer may use.
// Proxies exchange it as JSON.
type Trail struct {
	Unfinished int64 `json:"unfinished"`
	Next       int64 `json:"next"` // the offset after the messages that the consumer has been given
	// Basis is the basis of that place. It is not known unless the consumer has pulled there, and has no order.
	Basis Basis `json:"basis"`
	// Ordered is the basis of an order that the consumer has just been given, and may still be carrying out.
	Ordered Basis `json:"ordered"`
}

// Trail returns what other connections may learn from this position.
func (p *Position) Trail(now time.Time) Trail {
	t := Trail{Unfinished: p.place.unfinished, Next: p.place.next}
	switch {
	case p.offer.isOrder() && now.Sub(p.offer.deliveredAt) < obeyTime:
		t.Ordered = p.offer.deliveredBasis
	case p.place.hasPulled && p.checks.verdict == Stay && p.presence.absence == NotAbsent:
		t.Basis = p.origin.basis
	}
	return t
}

// MayFollowTrail reports whether a trail could spare the consumer what an answer demands of it.
func (p *Position) MayFollowTrail(a Answer) bool {
	isUnproven := p.origin.basis != a.basis() || p.presence.absence != NotAbsent
	return a.Verdict != Stay && p.place.hasPulled && a.basis().Known && isUnproven
}

// FollowTrail takes the place of TakeAnswer if the consumer's pull continues exactly where a trail ends, and that trail
// has missed no reset and no truncation. The position then gets the trail's basis, and a check is due again. The caller
// passes only trails at which no pull waits, as a consumer has one pull for each queue.
func (p *Position) FollowTrail(t Trail, a Answer, ticket Ticket) bool {
	if ticket != p.checks.doubts || !p.MayFollowTrail(a) || t.Basis != a.basis() || t.Next != p.place.next {
		return false
	}
	p.arrive(min(t.Unfinished, t.Next), t.Basis)
	p.origin.brought = true
	// What the consumer has committed on this connection may be from before the order that it has followed elsewhere.
	p.commits.restart(NoOffset)
	p.commits.mayBeStale = true
	return true
}

// HasOrderElsewhere reports whether a trail shows that the consumer has got its present order on another connection. A
// notice would stop it a second time.
func (p *Position) HasOrderElsewhere(t Trail) bool {
	return p.offer.basis.Known && (t.Basis == p.offer.basis || t.Ordered == p.offer.basis)
}

// noteReadElsewhere notes that the consumer is beyond the messages that this connection has given it. The checks since
// its last pull have judged only the place that it had left, so their basis does not count.
//
// Even the basis of that pull says nothing about the log in which the consumer has read since: a deposed master may
// still serve its own. A push consumer cannot have sought, so it is judged as if it had connected anew.
func (p *Position) noteReadElsewhere() {
	switch {
	case p.client.Kind != Plain && p.origin.basis != p.origin.used:
		p.origin.basis = p.origin.used
		p.Doubt()
	case p.client.Kind == Push:
		p.origin.basis, p.origin.used, p.origin.brought = Basis{}, Basis{}, true
		p.Doubt()
	}
}
