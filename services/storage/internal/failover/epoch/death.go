package epoch

import (
	"slices"
	"time"
)

// A peer that has closed its connections, and whose address takes no new one, is not waited for. This sign can be
// false, as behind a firewall that rejects. Like a timeout, it affects when an election starts, never its safety.

// ShouldProbeForDeath reports whether a connection to a peer that has ended at the time closed is worth a probe of its
// address. It is not after a later answer, or after an announced stop. Nor is it after a silence, because this node has
// then given the connection up by itself.
func (e *Elector) ShouldProbeForDeath(s LocalState, peer int, closed time.Time) bool {
	c := &e.peers[peer]
	return e.PeerResponds(s, peer) && c.stopAnnouncedAt.IsZero() && !c.askedAt.After(closed)
}

// ObserveDeath records that the address of a peer has taken no connection in a probe that began at the time looked.
func (e *Elector) ObserveDeath(peer int, looked time.Time) { e.peers[peer].diedAt = looked }

// ObservePeerHeartbeat takes a peer's heartbeat. An earlier heartbeat may arrive just after the one that announces a
// stop, or just after the sign of a death.
func (e *Elector) ObservePeerHeartbeat(s LocalState, r PromiseRequest) {
	for i := range e.peers {
		c := &e.peers[i]
		if c.NodeID != r.NodeID {
			continue
		}
		if r.Stopping {
			c.stopAnnouncedAt = s.Now
		} else if !s.isRecent(e.HeartbeatInterval(), c.stopAnnouncedAt) {
			c.stopAnnouncedAt = time.Time{}
		}
		if !s.isRecent(e.HeartbeatInterval(), c.diedAt) {
			c.diedAt = time.Time{}
		}
	}
}

// HasAnnouncedStop reports whether the last heartbeats of a peer have said that it stops.
func (e *Elector) HasAnnouncedStop(peer int) bool { return !e.peers[peer].stopAnnouncedAt.IsZero() }

// isDead reports whether the sign of a peer's death counts. Another voter must have answered since the probe began, or
// this node may be the one that has lost its network. The link must have ended, so that the voters order the candidates
// by logs that no longer grow.
func (e *Elector) isDead(s LocalState, peer int) bool {
	c := &e.peers[peer]
	return c.diedAt.After(c.askedAt) && e.lastResponseAt.After(c.diedAt) && s.UpstreamID != c.NodeID
}

// masterDiedAt returns when a master that has served within Timeout was found dead, or the zero time.
func (e *Elector) masterDiedAt(s LocalState) (at time.Time) {
	for i := range e.peers {
		if c := &e.peers[i]; e.isDead(s, i) && s.isRecent(e.Timeout, c.servedAsMasterAt) {
			at = latest(at, c.diedAt)
		}
	}
	return at
}

// campaignsAtOnce reports whether a slave at this place in the order of candidates does not wait for the timeout. It
// gives the other voters the time for their own probes, as only their votes come with the final ends of their logs.
func (e *Elector) campaignsAtOnce(s LocalState, place int) bool {
	died := e.masterDiedAt(s)
	if died.IsZero() || place > 0 {
		return false
	}
	withholds := func(h PeerState) bool { return !h.Ballot.GrantsVote }
	return !s.isRecent(2*e.HeartbeatInterval(), died) || !slices.ContainsFunc(e.RespondingPeers(s), withholds)
}

// AddressToProbe returns the address that the witness has to probe before it decides on r, or "".
func (w *Witness) AddressToProbe(now time.Time, r WitnessRequest) string {
	if !r.MasterDead || w.grantsVote(now, r) {
		return ""
	}
	return w.masterAddress
}

// ObserveDeath records that the master's address took no connection in a probe that began at the time looked.
func (w *Witness) ObserveDeath(looked time.Time) { w.masterDiedAt = looked }
