package position

import "time"

// This file has the rules for a consumer that goes on at another connection while its old one stays open.

// Handoff is what one connection knows of a consumer in a queue, for the other connections that the consumer may use.
// Proxies exchange it as JSON.
type Handoff struct {
	FirstUnfinished int64 `json:"unfinished"`
	NextOffset      int64 `json:"next"` // the offset after the messages that the consumer has been given
	// Validated is the validated epoch of that place. It is not known unless the consumer has pulled there, and has no
	// correction.
	Validated ValidatedEpoch `json:"basis"`
	// CorrectionEpoch is the validated epoch of a recent correction, which the consumer may still be carrying out.
	CorrectionEpoch ValidatedEpoch `json:"ordered"`
}

// Handoff returns what other connections may learn from this position.
func (p *Position) Handoff(now time.Time) Handoff {
	t := Handoff{FirstUnfinished: p.location.firstUnfinished, NextOffset: p.location.nextOffset}
	switch {
	case p.offered.isCorrection() && now.Sub(p.offered.deliveredAt) < correctionTimeout:
		t.CorrectionEpoch = p.offered.epochWhenDelivered
	case p.location.hasPulled && p.checkState.verdict == Stay && p.absence.certainty == NotAbsent:
		t.Validated = p.origin.epoch
	}
	return t
}

// MayAdoptHandoff reports whether a handoff could spare the consumer what an answer demands of it.
func (p *Position) MayAdoptHandoff(a CheckAnswer) bool {
	isUnproven := p.origin.epoch != a.validatedEpoch() || p.absence.certainty != NotAbsent
	return a.Verdict != Stay && p.location.hasPulled && isUnproven
}

// AdoptHandoff takes the place of ApplyAnswer if the consumer's pull continues exactly where a handoff ends, and that
// handoff has missed no reset and no truncation. The position then gets the handoff's validated epoch, and a check is
// due again. The caller passes only handoffs at which no pull waits, as a consumer has one pull for each queue.
func (p *Position) AdoptHandoff(t Handoff, a CheckAnswer, checkID CheckID) bool {
	if checkID != p.checkState.invalidations || !p.MayAdoptHandoff(a) || t.Validated != a.validatedEpoch() ||
		t.NextOffset != p.location.nextOffset {
		return false
	}
	p.restartAt(min(t.FirstUnfinished, t.NextOffset), t.Validated)
	p.origin.fromOtherConn = true
	// The commits on this connection may be older than the correction that the consumer has followed elsewhere.
	p.commitState.restart(NoOffset)
	p.commitState.expectsStaleCommits = true
	return true
}

// WasCorrectedElsewhere reports whether a handoff shows that the consumer has got its present correction on another
// connection. A notice would stop it a second time.
func (p *Position) WasCorrectedElsewhere(t Handoff) bool {
	return p.offered.epoch.Known && (t.Validated == p.offered.epoch || t.CorrectionEpoch == p.offered.epoch)
}

// observeReadElsewhere records that the consumer is beyond the messages that this connection has given it. The checks
// since its last pull have judged only the place that it had left, so their validated epoch does not count.
//
// Even the validated epoch of that pull says nothing about the log in which the consumer has read since: a deposed
// master may still serve its own. A push consumer cannot have sought, so it is judged as if it had connected anew.
func (p *Position) observeReadElsewhere() {
	switch {
	case p.client.Kind != Plain && p.origin.epoch != p.origin.lastUsedEpoch:
		p.origin.epoch = p.origin.lastUsedEpoch
		p.Invalidate()
	case p.client.Kind == Push:
		p.origin.epoch, p.origin.lastUsedEpoch, p.origin.fromOtherConn = ValidatedEpoch{}, ValidatedEpoch{}, true
		p.Invalidate()
	}
}
