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

// choosePeers sets the peer list of an empty node. An initial member gets all initial members, and any other node gets
// only itself. After a wipe, the list is random in half of the cases, to imitate an operator's mistake.
func (n *node) choosePeers() {
	w := n.w
	if n.peers = w.founderIDs(); !slices.Contains(n.peers, n.id) {
		n.peers = []raft.NodeID{n.id}
	}
	if w.now > 0 && w.rng.IntN(2) == 0 {
		n.peers = nil
		for _, o := range w.nodes {
			if o == n || w.rng.IntN(2) == 0 {
				n.peers = append(n.peers, o.id)
			}
		}
	}
}

// bootstrap forms a new group from the initial members, which must be empty and down. If withID is false, it imitates a
// separate bootstrap of each node's folder, which assigns no group id.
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

// beginAnew wipes the initial members and bootstraps them as a new group. If Options.Operator is Successors, it also
// wipes all other members. The remaining nodes keep running with their data.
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
	// Nodes can tell two groups apart only if at least one of them has a final (settled) id. So if the old group may
	// lack one, the new group must get its id from the bootstrap.
	unsettled := w.now-w.unsettledAt < notice || slices.ContainsFunc(w.nodes, func(n *node) bool {
		return !n.disk.blank() && !n.disk.hard.Group.Settled
	})
	w.bootstrap(unsettled || w.rng.IntN(2) == 0)
}

// identity checks that all nodes of the current group that consider their group id final (settled) have the same id.
func (c *check) identity(n *node) {
	if g := n.saved.hard.Group; n.current() && g.Settled && c.settled != g.ID {
		if c.settled != 0 {
			c.w.fail("%s has the settled id %v, and its group %x", n.id, g, c.settled)
		}
		c.settled = g.ID
	}
}

// wipeMisled wipes the members that are stuck outside their group, as the node's status advises an operator to do. This
// happens to a wiped node that receives a delayed message from before the group's id became final. The node adopts that
// message's term without the id, so the group refuses it and it never regains its vote.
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
