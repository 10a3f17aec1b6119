package simtest

import (
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

func (w *world) founderIDs() (ids []raft.NodeID) {
	for _, m := range w.founders.Members {
		ids = append(ids, m.ID)
	}
	return ids
}

func (w *world) hasOldRelease() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.old })
}

// forOldRelease takes from a message what releases 1 to 3 neither send nor read.
func forOldRelease(m *raft.Message) {
	m.Group, m.PeersSum, m.Peers, m.Full = raft.Identity{}, 0, nil, false
}

// choosePeers configures an empty node: a founder with all founders, and any other with itself. Now and then the
// operator names any nodes, unless an old release would count with them.
func (n *node) choosePeers() {
	w := n.w
	if n.peers = w.founderIDs(); !slices.Contains(n.peers, n.id) {
		n.peers = []raft.NodeID{n.id}
	}
	if w.now > 0 && !w.hasOldRelease() && w.rng.IntN(2) == 0 {
		n.peers = nil
		for _, o := range w.nodes {
			if o == n || w.rng.IntN(2) == 0 {
				n.peers = append(n.peers, o.id)
			}
		}
	}
}

// bootstrap makes the founders, which are empty and down, a new group. Without an id it is the bootstrap of each folder
// by itself.
func (w *world) bootstrap(withID bool) {
	h := raft.Bootstrap()
	if withID {
		h.Group = raft.Identity{ID: w.rng.Uint64() | 1, Settled: true}
	}
	w.group++
	w.generation, w.ordered, w.check = raft.Generation{}, 0, check{}
	w.check.init(w)
	w.note("group %d is bootstrapped: %+v", w.group, h)
	for _, m := range w.founders.Members {
		n := w.node(m.ID)
		n.saved.hard, n.saved.group, n.peers = h, w.group, w.founderIDs()
		n.disk = n.saved
	}
}

// beginAnew wipes the founders, with Successors also all other members, and bootstraps them again. The other nodes go
// on with what they have.
func (w *world) beginAnew() {
	w.stats.Bootstraps++
	members := w.members()
	for _, n := range w.nodes {
		_, founder := w.founders.Member(n.id)
		if founder || w.opts.Operator == Successors && slices.Contains(members, n) {
			n.wipe()
			w.after(1+w.rng.Int64N(electMin), n.start)
		}
	}
	// Two groups without a settled id look alike.
	unsettled := w.now-w.unsettledAt < notice || slices.ContainsFunc(w.nodes, func(n *node) bool {
		return !n.disk.blank() && !n.disk.hard.Group.Settled
	})
	w.bootstrap(unsettled || w.rng.IntN(2) == 0)
}

// identity: a group settles one id.
func (c *check) identity(n *node) {
	if g := n.saved.hard.Group; n.current() && g.Settled && c.settled != g.ID {
		if c.settled != 0 {
			c.w.fail("%s has the settled id %v, and its group %x", n.id, g, c.settled)
		}
		c.settled = g.ID
	}
}

// wipeMisled does what Status advises a node that was wiped, and then took a term from a late message of the time
// before the id was settled. Its group refuses it, and it has no vote.
func (w *world) wipeMisled() {
	for _, n := range w.members() {
		h := n.saved.hard
		if id := w.check.settled; n.current() && id != 0 && !h.Voter && h.Term > 0 && h.Group.ID != id {
			n.wipe()
			n.start()
		}
	}
	w.after(electMax, w.wipeMisled)
}
