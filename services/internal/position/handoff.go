package position

import "time"

// This file has the rules for a consumer that goes on at another connection while its old one stays open.

// Handoff is what one connection knows of a consumer in a queue, for the other connections that the consumer may use.
// Proxies exchange it as JSON.
type Handoff struct {
	Unfinished int64 `json:"unfinished"`
	Next       int64 `json:"next"` // the offset after the messages that the consumer has been given
	// Validated is the validated epoch of that place. It is not known unless the consumer has pulled there, and has no
	// correction.
	Validated ValidatedEpoch `json:"basis"`
	// Corrected is the validated epoch of a recent correction, which the consumer may still be carrying out.
	Corrected ValidatedEpoch `json:"ordered"`
}

// Handoff returns what other connections may learn from this position.
func (p *Position) Handoff(now time.Time) Handoff {
	t := Handoff{Unfinished: p.location.unfinished, Next: p.location.next}
	switch {
	case p.offer.isCorrection() && now.Sub(p.offer.deliveredAt) < correctionTimeout:
		t.Corrected = p.offer.deliveredEpoch
	case p.location.hasPulled && p.checks.verdict == Stay && p.presence.absence == NotAbsent:
		t.Validated = p.origin.validated
	}
	return t
}

// MayAdoptHandoff reports whether a handoff could spare the consumer what an answer demands of it.
func (p *Position) MayAdoptHandoff(a Answer) bool {
	isUnproven := p.origin.validated != a.validated() || p.presence.absence != NotAbsent
	return a.Verdict != Stay && p.location.hasPulled && a.validated().Known && isUnproven
}

// AdoptHandoff takes the place of ApplyAnswer if the consumer's pull continues exactly where a handoff ends, and that
// handoff has missed no reset and no truncation. The position then gets the handoff's validated epoch, and a check is
// due again. The caller passes only handoffs at which no pull waits, as a consumer has one pull for each queue.
func (p *Position) AdoptHandoff(t Handoff, a Answer, checkID CheckID) bool {
	if checkID != p.checks.invalidations || !p.MayAdoptHandoff(a) || t.Validated != a.validated() ||
		t.Next != p.location.next {
		return false
	}
	p.restartAt(min(t.Unfinished, t.Next), t.Validated)
	p.origin.fromOtherConn = true
	// The commits on this connection may be older than the correction that the consumer has followed elsewhere.
	p.commits.restart(NoOffset)
	p.commits.mayBeStale = true
	return true
}

// WasCorrectedElsewhere reports whether a handoff shows that the consumer has got its present correction on another
// connection. A notice would stop it a second time.
func (p *Position) WasCorrectedElsewhere(t Handoff) bool {
	return p.offer.validated.Known && (t.Validated == p.offer.validated || t.Corrected == p.offer.validated)
}

// observeReadElsewhere records that the consumer is beyond the messages that this connection has given it. The checks
// since its last pull have judged only the place that it had left, so their validated epoch does not count.
//
// Even the validated epoch of that pull says nothing about the log in which the consumer has read since: a deposed
// master may still serve its own. A push consumer cannot have sought, so it is judged as if it had connected anew.
func (p *Position) observeReadElsewhere() {
	switch {
	case p.client.Kind != Plain && p.origin.validated != p.origin.lastUsed:
		p.origin.validated = p.origin.lastUsed
		p.Invalidate()
	case p.client.Kind == Push:
		p.origin.validated, p.origin.lastUsed, p.origin.fromOtherConn = ValidatedEpoch{}, ValidatedEpoch{}, true
		p.Invalidate()
	}
}
