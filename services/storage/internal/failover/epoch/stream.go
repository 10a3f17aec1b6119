package epoch

import "time"

// An overloaded master may miss its heartbeats for seconds while it still replicates and confirms puts. Its successor
// would get the same load, so confirmed puts count as a sign of life. Mere bytes do not, because a master that cannot
// receive still sends them.

// streamTimeouts is how many timeouts after a master's last answer its stream still counts. Without that limit, a
// master that answers no call in time would keep its role.
const streamTimeouts = 2

// streamProgress is the progress of replication as of the last tick.
type streamProgress struct {
	readableEnd int64
	// confirmedAt is the last tick after which enough slaves have confirmed more of this master's log.
	confirmedAt time.Time
}

// observeReplication records the progress since the last tick. It dates the progress at that tick, so that a silence is
// not noticed later than by heartbeats.
func (e *Elector) observeReplication(s LocalState) {
	hasGrown := s.ReadableEnd > e.streamProgress.readableEnd
	if e.streamProgress.readableEnd = s.ReadableEnd; !hasGrown {
		return
	}
	if s.Writable && !s.TooFewInSync {
		e.streamProgress.confirmedAt = e.lastTick
	}
	for i := range e.peers {
		c := &e.peers[i]
		hasServed := c.WritableMaster && c.Ballot.CannotServeReason == "" &&
			s.isRecent(streamTimeouts*e.Timeout, c.askedAt)
		if hasServed && s.UpstreamID == c.NodeID {
			c.servedAsMasterAt = latest(c.servedAsMasterAt, e.lastTick)
		}
	}
}
