package overload

import (
	"container/list"
	"sync/atomic"
	"time"
)

// A claim first waits for its own client: until the client's earlier claims are granted, and enough of its answers are
// written. It then joins a queue of the budget. So each client has at most one claim there, and clients take turns.

// slowTurn says that one in so many grants goes to a slow client although prompt ones wait. A prompt client gives its
// memory back at once, so it loses little by that, and slow ones lose little by letting it go first.
const slowTurn = 8

// claim is an answer that waits for memory. Answers.mu guards its place.
type claim struct {
	share     *Share
	bytes     int64
	granted   func()
	isGranted atomic.Bool

	in       *list.List // is nil when it waits no longer.
	place    *list.Element
	queuedAt time.Time
}

func (s *Share) claim(n int64, granted func()) *claim {
	c, a := &claim{share: s, bytes: n, granted: granted}, s.answers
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
	for a := s.answers; !s.isQueued && s.deferred.Len() > 0; {
		c := claimAt(s.deferred.Front())
		switch {
		case !s.isWithinShare(s.held.Load(), c.bytes):
			return
		case c.bytes <= s.offer(0):
			c.grant()
			continue
		}
		s.deferred.Remove(c.place)
		if c.in, c.queuedAt = &a.prompt, time.Now(); c.queuedAt.Sub(s.slowAt) < slowFor {
			c.in = &a.slow
		}
		c.place, s.isQueued = c.in.PushBack(c), true
		a.queued.Add(1)
	}
}

// grantClaims grants the queued claims in their order, as long as they fit.
func (a *Answers) grantClaims() {
	for c := a.nextClaim(); c != nil && a.fits(c.bytes); c = a.nextClaim() {
		a.grants++
		c.grant()
		c.share.advanceClaims()
	}
}

// nextClaim returns nil if no claim is queued. While connections are being ended, the older claims probably come from
// the same frozen crowd, so the newest goes first.
func (a *Answers) nextClaim() *claim {
	switch {
	case a.slow.Len() > 0 && (a.prompt.Len() == 0 || a.grants%slowTurn == 0):
		return claimAt(a.slow.Front())
	case a.prompt.Len() == 0:
		return nil
	case a.newestFirst:
		return claimAt(a.prompt.Back())
	}
	return claimAt(a.prompt.Front())
}

func (c *claim) grant() {
	c.leave()
	c.share.take(c.bytes)
	c.isGranted.Store(true)
	c.granted()
}

func (c *claim) leave() {
	s := c.share
	if c.in != &s.deferred {
		s.isQueued = false
		s.answers.queued.Add(-1)
	}
	c.in.Remove(c.place)
	c.in = nil
	s.claims.Add(-1)
}

func claimAt(place *list.Element) *claim {
	c, _ := place.Value.(*claim) // The lists hold nothing else.
	return c
}
