package overload

import (
	"container/list"
	"slices"
	"sync/atomic"
	"time"
)

// A claim first waits for its own client: until the client's earlier claims are granted, and enough of its answers are
// written. It then joins a queue at its source, for memory and for the source's window. So each client has at most one
// claim in a queue, and clients take turns, as do the sources.

// slowTurn says that one in so many grants goes to a slow client although prompt ones wait. A prompt client gives its
// memory back at once, so it loses little by that, and slow ones lose little by letting it go first.
const slowTurn = 8

// claim is an answer that waits for memory. Answers.mu guards its place.
type claim struct {
	share     *Share
	source    *Source
	bytes     int64
	granted   func()
	isGranted atomic.Bool

	in       *list.List // is nil when it waits no longer.
	place    *list.Element
	queuedAt time.Time
}

func (s *Share) claim(from *Source, n int64, granted func()) *claim {
	c, a := &claim{share: s, source: from, bytes: n, granted: granted}, s.answers
	a.mu.Lock()
	defer a.mu.Unlock()
	s.claims.Add(1)
	c.in, c.place = &s.deferred, s.deferred.PushBack(c)
	s.advanceClaims()
	a.grantClaims()
	return c
}

// withdraw reports false if the claim was granted first.
func (c *claim) withdraw() bool {
	a := c.share.answers
	a.mu.Lock()
	defer a.mu.Unlock()
	if c.in == nil {
		return false
	}
	c.leave()
	c.share.advanceClaims()
	a.grantClaims()
	return true
}

// The following methods need Answers.mu.

// advanceClaims grants the client's next claims if they are small, and else puts one into a queue.
func (s *Share) advanceClaims() {
	for !s.isQueued && s.deferred.Len() > 0 {
		switch c := claimAt(s.deferred.Front()); {
		case !s.isWithinShare(s.held.Load(), c.bytes):
			return
		case c.bytes <= s.smallOffer(0):
			c.grant()
		default:
			c.joinQueue()
		}
	}
}

func (c *claim) joinQueue() {
	s, from := c.share, c.source
	s.deferred.Remove(c.place)
	if c.in, c.queuedAt = &from.prompt, time.Now(); c.queuedAt.Sub(s.slowAt) < slowFor {
		c.in = &from.slow
	}
	c.place, s.isQueued = c.in.PushBack(c), true
	s.answers.queued.Add(1)
	if from.queued.Add(1) == 1 {
		s.answers.sources = append(s.answers.sources, from)
	}
}

// grantClaims grants the queued claims in their order, as long as they fit.
func (a *Answers) grantClaims() {
	c := a.nextClaim()
	for ; c != nil && a.fits(c.bytes); c = a.nextClaim() {
		c.source.grants++
		i := slices.Index(a.sources, c.source)
		a.sources = append(slices.Delete(a.sources, i, i+1), c.source)
		c.grant()
		c.share.advanceClaims()
	}
	a.isShort.Store(c != nil)
}

// nextClaim returns the next claim of the first source whose window has room for it, or nil.
func (a *Answers) nextClaim() *claim {
	for _, from := range a.sources {
		if c := from.nextClaim(a.newestFirst); hasRoom(from.large.Load(), c.bytes) {
			return c
		}
	}
	return nil
}

func (from *Source) nextClaim(newestFirst bool) *claim {
	switch {
	case from.slow.Len() > 0 && (from.prompt.Len() == 0 || from.grants%slowTurn == 0):
		return claimAt(from.slow.Front())
	case newestFirst:
		return claimAt(from.prompt.Back())
	}
	return claimAt(from.prompt.Front())
}

func (c *claim) grant() {
	c.leave()
	c.share.take(c.bytes)
	c.share.answers.countAt(c.source, c.bytes).Add(c.bytes)
	c.isGranted.Store(true)
	c.granted()
}

func (c *claim) leave() {
	s, a := c.share, c.share.answers
	if c.in != &s.deferred {
		s.isQueued = false
		a.queued.Add(-1)
		if c.source.queued.Add(-1) == 0 {
			a.sources = slices.DeleteFunc(a.sources, func(other *Source) bool { return other == c.source })
		}
	}
	c.in.Remove(c.place)
	c.in = nil
	s.claims.Add(-1)
}

func claimAt(place *list.Element) *claim {
	c, _ := place.Value.(*claim) // The lists hold nothing else.
	return c
}
