package retention

import "time"

// This file says which files have expired. That takes a second clock, as this node's clock may be wrong.

// clockTolerance is by how much another node's clock may be behind without holding a file.
const clockTolerance = time.Minute

// AgeEvidence is what the other nodes say about the age of files. The zero value leaves it to this node's clock.
type AgeEvidence struct {
	// PeerTime is the time by another node's clock; zero: none is known.
	PeerTime time.Time
	// RoleUnknown says that the node has neither led nor followed yet, so it knows no other clock.
	RoleUnknown bool
	// HasUpstream says that the node has an upstream, whose log begins at UpstreamFirstOffset.
	HasUpstream         bool
	UpstreamFirstOffset int64
}

// expiredFiles is the end of the files that have expired by one clock. It saves reading their times in each round.
type expiredFiles struct {
	end       int64
	expiredAt time.Time // when the last of these files has expired
}

// expiredEndAt returns the end of the files that have expired at a time. A file is as old as the first record of
// the next readable file, which is the same on all nodes and in a copy.
func (c *Cleaner) expiredEndAt(now time.Time, known *expiredFiles, f Facts) int64 {
	if now.Before(known.expiredAt) { // The clock has been set back.
		*known = expiredFiles{}
	}
	for at := max(known.end, f.FirstOffset) + f.FileSize; at < f.DispatchedEnd; at += f.FileSize {
		begun, ok := c.log.FileStartTime(at)
		if !ok {
			continue
		}
		if now.Sub(begun) < c.opts.Policy.MaxAge {
			break
		}
		*known = expiredFiles{at, begun.Add(c.opts.Policy.MaxAge)}
	}
	return known.end
}

func (c *Cleaner) findExpired(f *Facts, now time.Time) {
	f.ExpiredEnd = c.expiredEndAt(now, &c.expiredByOwnClock, *f)
	if c.opts.AgeEvidence == nil || f.ExpiredEnd <= f.FirstOffset {
		return
	}
	g, agreed := c.opts.AgeEvidence(), f.ExpiredEnd
	switch {
	case g.RoleUnknown:
		agreed = f.FirstOffset
	case !g.PeerTime.IsZero():
		agreed, f.ClockAheadOfPeer = c.expiredEndAt(g.PeerTime.Add(clockTolerance), &c.expiredByPeerClock, *f),
			now.Sub(g.PeerTime)
	case g.HasUpstream: // The store times in the log are readings of the master's clock.
		agreed = f.FirstOffset
		if stored, ok := c.log.FileStartTime(f.fileStart(f.DispatchedEnd - 1)); ok {
			agreed = c.expiredEndAt(stored.Add(clockTolerance), &c.expiredByPeerClock, *f)
		}
	}
	f.UnconfirmedAgeBytes = max(0, f.ExpiredEnd-max(agreed, g.UpstreamFirstOffset, f.FirstOffset))
}
