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
	readable int64
	// confirmed is the last tick after which enough slaves have confirmed more of this master's log.
	confirmed time.Time
}

// observeStream records the progress since the last tick. It dates the progress at that tick, so that a silence is not
// noticed later than by heartbeats.
func (e *Elector) observeStream(s LocalState) {
	hasGrown := s.Readable > e.stream.readable
	if e.stream.readable = s.Readable; !hasGrown {
		return
	}
	if s.Writable && !s.FewInSync {
		e.stream.confirmed = e.lastTick
	}
	for i := range e.peers {
		c := &e.peers[i]
		hasServed := c.WritableMaster && c.Ballot.CannotServe == "" && s.within(streamTimeouts*e.Timeout, c.at)
		if hasServed && s.Upstream == c.NodeID {
			c.servedAt = latest(c.servedAt, e.lastTick)
		}
	}
}
