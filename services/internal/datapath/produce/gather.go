package produce

import (
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// A try waits for further ones for twice the last round of a group, but within these bounds.
	shortestHold, longestHold = 2 * time.Millisecond, 8 * time.Millisecond
	// fewestSenders is the number of tries under way from which a link holds any back.
	fewestSenders = 4
	// fullTrust bounds gatherer.trust.
	fullTrust = 8
	// A gatherer that has lost its trust holds nothing back for a time within these bounds.
	shortestRest, longestRest = 10 * time.Millisecond, 4 * time.Second
)

// gatherer lets the senders that were just answered come back and share the next group. A group costs each process
// several wake-ups and each node a flush, whatever its size. The tries that are under way at an answer show how many
// senders there are. The next group waits for seven eighths of them, as some may be slow or gone.
//
// Senders that keep their own pace do not come back sooner for an answer. Their tries would only be delayed, and their
// number under way would grow with each hold. So holds for them soon run out, and then the gatherer rests.
//
// The zero value holds nothing back. The link's lock guards it.
type gatherer struct {
	wanted     int // It is the number of tries for which the next group waits.
	patience   time.Duration
	answeredAt time.Time
	heldUntil  time.Time // It is zero while no try is held.

	trust     int // It counts the holds that have got their tries, less those that have run out.
	rests     backoff.Backoff
	restUntil time.Time
}

// answered takes the number of tries that were queued or sent when an answer came, and the time of its round.
func (g *gatherer) answered(underWay int, round time.Duration, now time.Time) {
	g.answeredAt, g.patience = now, min(max(2*round, shortestHold), longestHold)
	if g.wanted = min(underWay*7/8, enoughSends); underWay < fewestSenders || now.Before(g.restUntil) {
		g.wanted = 0
	}
}

// holds reports whether the queued tries wait for further ones, while so many are sent.
func (g *gatherer) holds(queued []*Try, sent int, now time.Time) bool {
	switch {
	case g.isComplete(queued):
		return false
	case g.isHolding():
		return now.Before(g.heldUntil)
	case len(queued) == 0 || sent == 0 && now.Sub(g.answeredAt) >= g.patience: // The others may never come.
		return false
	}
	g.heldUntil = now.Add(g.patience)
	return true
}

func (g *gatherer) isHolding() bool { return !g.heldUntil.IsZero() }

func (g *gatherer) isComplete(queued []*Try) bool {
	if len(queued) >= g.wanted {
		return true
	}
	size := 0
	for _, t := range queued {
		size += t.estimatedBytes
	}
	return size >= groupBytes
}

// release ends the hold of the queued tries, which leave now.
func (g *gatherer) release(queued []*Try, now time.Time) {
	g.heldUntil = time.Time{}
	if g.isComplete(queued) {
		if g.trust = min(g.trust+1, fullTrust); g.trust == fullTrust {
			g.rests.Reset()
		}
	} else if g.trust--; g.trust < 0 {
		g.rests.Min, g.rests.Max = shortestRest, longestRest
		g.trust, g.wanted, g.restUntil = 0, 0, now.Add(g.rests.Next())
	}
}
