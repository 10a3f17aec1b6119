package epoch

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
)

// ReasonNotAgreed says that no master has found the same members, ha.failover and its log on all nodes yet.
const ReasonNotAgreed = "NOT_AGREED"

// Membership is the agreed members of a group with ha.failover. A quorum of them has every confirmed message. A quorum
// of a changed ha.peers may not, so without an agreement it takes all nodes. Nodes compare ids, as each may reach its
// peers by other addresses. For changes of ha.required see RequiredAcks.
type Membership struct {
	// PeersHash is the PeersHash that the node ran with.
	PeersHash uint64
	// Members are the ids of all nodes, ascending.
	Members []int64
}

func (g Membership) agreed() bool { return len(g.Members) > 0 }

// PeersHash identifies the addresses of the other nodes, in any order. It is never 0.
func PeersHash(peers []string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(strings.Join(slices.Sorted(slices.Values(peers)), "\n"))) // never fails
	return h.Sum64() | 1
}

func sameMembers(a, b []int64) bool { return len(a) > 0 && slices.Equal(a, b) }

// matchesMembers reports whether members can be the ids of ha.peers, by the peers that have responded since the start.
func (e *Elector) matchesMembers(members []int64) bool {
	for i := range e.peers {
		if c := &e.peers[i]; !c.askedAt.IsZero() && !slices.Contains(members, c.NodeID) {
			return false
		}
	}
	return len(members) == len(e.peers)+1 && slices.Contains(members, e.NodeID)
}

// MembersAgreed reports whether a master has found that all nodes of this ha.peers have the same members and its log.
func (e *Elector) MembersAgreed(s LocalState) bool {
	return e.matchesMembers(s.Lineage.Membership.Members)
}

// members returns the ids of ha.peers, nil while they are not all known.
func (e *Elector) members(s LocalState) []int64 {
	if e.MembersAgreed(s) {
		return s.Lineage.Membership.Members
	}
	ids := []int64{e.NodeID}
	for i := range e.peers {
		c := &e.peers[i]
		if c.askedAt.IsZero() || slices.Contains(ids, c.NodeID) {
			return nil
		}
		ids = append(ids, c.NodeID)
	}
	slices.Sort(ids)
	return ids
}

// DecideMembership returns the Membership to save, and whether that is a change. A master decides it, and its slaves
// copy it. everywhere says that all slaves have confirmed the start of this master's epoch.
func (e *Elector) DecideMembership(s LocalState, everywhere bool) (g Membership, changed bool) {
	members := s.Lineage.Membership.Members
	peer, master := e.MasterToFollow(s)
	switch {
	case s.Writable:
		if !e.MembersAgreed(s) && everywhere && e.allPeersFollow(s) {
			members = e.members(s)
		}
	case peer == None || master.Epochs.Last().Key() != s.Lineage.HighestEpoch():
	case master.Ballot.MembersAgreed && e.matchesMembers(master.Ballot.Members):
		members = master.Ballot.Members
	case !slices.Equal(master.Ballot.Members, members):
		members = nil
	}
	switch {
	case slices.Equal(members, s.Lineage.Membership.Members):
		return s.Lineage.Membership, false
	case len(members) == 0:
		return Membership{}, true
	}
	return Membership{PeersHash: PeersHash(e.Peers), Members: members}, true
}

// allPeersFollow reports whether all peers are complete slaves of this node and have its members.
func (e *Elector) allPeersFollow(s LocalState) bool {
	for i := range e.peers {
		c := &e.peers[i]
		if !e.PeerResponds(s, i) || !c.Complete || !c.Ballot.FollowsCaller ||
			!sameMembers(c.Ballot.Members, e.members(s)) {
			return false
		}
	}
	return true
}

// hasAgreedQuorum reports whether the nodes that have this node's agreed members are a quorum by themselves. A peer
// that has ended the agreement may have promised a master with other members, whose slaves this node does not count.
func (w disabledRules) hasAgreedQuorum(s LeadFacts) bool {
	s.Lineage.GroupAcks = s.groupAcks()
	s.Peers = slices.DeleteFunc(slices.Clone(s.Peers), func(h PeerState) bool {
		return !h.Ballot.MembersAgreed || !sameMembers(h.Ballot.Members, s.Lineage.Membership.Members)
	})
	_, waits := w.waitForCompleteNodes(s)
	return s.MembersAgreed && (!waits || !w.enabled(ruleAgreedPeers))
}

// waitForMembers lets a node without an agreed quorum wait for all others, unless an operator promotes it.
func (w disabledRules) waitForMembers(s LeadFacts) (LeadDecision, bool) {
	nodes := s.countParticipants()
	if !s.HasFailover || s.IsPromotion || nodes >= s.NumNodes || w.hasAgreedQuorum(s) || !w.enabled(ruleAgree) {
		return LeadDecision{}, false
	}
	return LeadDecision{
		Action: LeadWait, Reason: ReasonNotAgreed,
		Remedy: fmt.Sprintf("ha.failover or ha.peers is new, so it takes all nodes, and %d of %d respond: "+
			"start the others, or `tandemctl promote NODE`", nodes, s.NumNodes),
	}, true
}
