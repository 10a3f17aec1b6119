package retention

import "time"

// This file says which files have expired. That takes a second clock, as this node's clock may be wrong.

// clockTolerance is by how much another node's clock may be behind without holding a file.
const clockTolerance = time.Minute

// PeerClocks is what the other nodes say about the age of files. The zero value leaves it to this node's clock.
type PeerClocks struct {
	// Now is the time by another node's clock; zero: none is known.
	Now time.Time
	// Undecided says that the node has neither led nor followed yet, so it knows no other clock.
	Undecided bool
	// Follows says that the node has an upstream, whose log begins at UpstreamFirst.
	Follows       bool
	UpstreamFirst int64
}

// expiry is the end of the files that have expired by one clock. It saves reading their times in each round.
type expiry struct {
	offset int64
	at     time.Time // when the last of these files has expired
}

// expiredAt returns the end of the files that have expired at a time. A file's age is that of the first record of the
// next readable file, which is the same on all nodes and in a copy.
func (c *Cleaner) expiredAt(now time.Time, known *expiry, f Facts) int64 {
	if now.Before(known.at) { // The clock has been set back.
		*known = expiry{}
	}
	for at := max(known.offset, f.First) + f.FileSize; at < f.Dispatched; at += f.FileSize {
		begun, ok := c.log.FileStartTime(at)
		if !ok {
			continue
		}
		if now.Sub(begun) < c.o.Policy.Age {
			break
		}
		*known = expiry{at, begun.Add(c.o.Policy.Age)}
	}
	return known.offset
}

// findExpired fills in the facts about the age of files.
func (c *Cleaner) findExpired(f *Facts, now time.Time) {
	f.Expired = c.expiredAt(now, &c.expired, *f)
	if c.o.PeerClocks == nil || f.Expired <= f.First {
		return
	}
	g, agreed := c.o.PeerClocks(), f.Expired
	switch {
	case g.Undecided:
		agreed = f.First
	case !g.Now.IsZero():
		agreed, f.ClockAhead = c.expiredAt(g.Now.Add(clockTolerance), &c.expiredByPeer, *f), now.Sub(g.Now)
	case g.Follows: // The store times in the log are readings of the master's clock.
		agreed = f.First
		if stored, ok := c.log.FileStartTime(f.fileOf(f.Dispatched - 1)); ok {
			agreed = c.expiredAt(stored.Add(clockTolerance), &c.expiredByPeer, *f)
		}
	}
	f.UnconfirmedBytes = max(0, f.Expired-max(agreed, g.UpstreamFirst, f.First))
}
