package simtest

import (
	"cmp"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// This file has scripted sequences of faults that random actions would hardly ever produce. The seed still decides
// which nodes they affect, and when.

// when polls cond every few ticks, and calls do once it is true. It gives up after limit ticks.
func (w *world) when(limit int64, cond func() bool, do func()) {
	switch {
	case w.calm || limit <= 0:
	case cond():
		do()
	default:
		w.after(2, func() { w.when(limit-2, cond, do) })
	}
}

// hunt crashes each leader soon after its election, until the given time.
func (w *world) hunt(until int64) {
	if w.calm || w.now > until {
		return
	}
	if l := w.leader(); l != nil && w.rng.IntN(2) == 0 {
		l.crash(w.rng.IntN(4))
		w.after(1+w.rng.Int64N(2*electMax), l.start)
	}
	w.after(1+w.rng.Int64N(24), func() { w.hunt(until) })
}

// ambush tries to make a leader serve a stale read under its lease, after another leader has been elected. It first
// cuts the leader off from the follower n. Then it isolates the leader completely: either as soon as n asks for votes,
// or at a random time, at which it also restarts the other followers. Meanwhile it writes to the new leader and reads
// from the old one.
func (w *world) ambush(n *node, a action) {
	l := w.leader()
	if l == nil || l == n {
		return
	}
	w.net.heal()
	w.net.usual()
	w.quiet = w.now + 3*electMax // Pause the writes, because a node that has missed entries would not be elected.
	if w.uneven {
		// Node 1 has longer election timeouts, and so a longer lease, which is the harder case. With these timeouts it
		// hardly ever wins an election, so make it the leader by a transfer.
		w.transferTo(w.nodes[1], action{})
	}
	w.after(24, func() { w.ambushFrom(cmp.Or(w.leader(), l), n, a) })
}

func (w *world) ambushFrom(l, n *node, a action) {
	if w.calm {
		return
	}
	w.cutBetween(l, n)
	isolate := func() {
		w.net.cutNode(l.index, true, true)
		w.probe(l, w.now+electMax)
	}
	if a.mode%2 == 0 {
		w.when(2*electMax, func() bool { return n.soft.Role == consensus.PreCandidate }, isolate)
		return
	}
	w.after(electMin+a.time%electMin, func() {
		if w.calm {
			return
		}
		isolate()
		for _, o := range w.nodes {
			if o != l && o != n {
				o.crash(a.mode)
				w.after(1+a.time%16, o.start)
			}
		}
	})
}

func (w *world) probe(old *node, until int64) {
	if w.calm || w.now > until {
		return
	}
	if l := w.leader(); l != nil && l != old && l.up {
		l.propose(1)
	}
	if old.up {
		old.read()
	}
	w.after(3, func() { w.probe(old, until) })
}

// amnesia isolates the leader until another node is elected. It then wipes a third node, which may have voted in that
// election, isolates the new leader, and connects the wiped node to the old leader.
func (w *world) amnesia(a action) {
	old := w.leader()
	if old == nil {
		return
	}
	w.net.cutNode(old.index, true, true)
	w.when(2*electMax, func() bool { l := w.leader(); return l != nil && l != old }, func() {
		fresh := w.leader()
		for _, o := range w.nodes {
			if o != old && o != fresh && w.mayWipe(o) {
				o.wipe()
				w.after(1+a.time%8, o.start)
				w.net.cutNode(fresh.index, true, true)
				w.net.cut[old.index][o.index], w.net.cut[o.index][old.index] = false, false
				return
			}
		}
	})
}

// rivals crashes the leader, and cuts the link between two other nodes, so that both run for election. Meanwhile the
// votes are delayed.
func (w *world) rivals(a action) {
	l := w.leader()
	if l == nil {
		return
	}
	w.net.heal()
	w.net.usual()
	w.quiet = w.now + 4*electMax
	w.after(24, func() {
		if w.calm {
			return
		}
		w.cutBetween(w.nodes[(l.index+1)%len(w.nodes)], w.nodes[(l.index+2)%len(w.nodes)])
		l.crash(a.mode)
		w.after(1+a.time%16, l.start)
		w.net.ballots = true
		w.after(3*electMax+a.time, w.weatherEnds)
	})
}

// figure8 plays figure 8 of the Raft paper. Two successive leaders each append entries that reach no other node, and
// crash. The first leader returns. As soon as it has committed anything, it crashes again and the second one returns.
func (w *world) figure8() {
	one := w.leader()
	if one == nil {
		return
	}
	mute := func(n *node) {
		w.net.cutNode(n.index, false, true)
		for range 5 {
			if n.up {
				n.propose(4)
			}
		}
		w.after(8, func() {
			n.crash(1)
			w.net.heal()
			w.net.usual()
		})
	}
	mute(one)
	other := func() bool { l := w.leader(); return l != nil && l != one }
	w.when(4*electMax, other, func() {
		two := w.leader()
		mute(two)
		w.after(9, one.start)
		before := w.check.top().Index
		w.when(4*electMax, func() bool { return one.up && w.check.published(one) > before }, func() {
			one.crash(1)
			w.after(1, two.start)
			w.after(4*electMax, one.start)
		})
		w.after(8*electMax, one.start)
		w.after(8*electMax, two.start)
	})
	w.after(8*electMax, one.start)
}

// falseMajority wipes a follower, and restarts it with a wrong peer list that names only itself, the leader and one
// other node. When the follower has regained its vote, it is made the leader and is cut off with a minority.
func (w *world) falseMajority() {
	l := w.leader()
	if l == nil || w.calm {
		return
	}
	n, third := w.nodes[(l.index+1)%len(w.nodes)], w.nodes[(l.index+2)%len(w.nodes)]
	if !w.mayWipe(n) {
		return
	}
	w.net.heal()
	w.net.usual()
	n.wipe()
	n.peers = []raft.NodeID{l.id, n.id, third.id}
	n.start()
	w.when(4*electMax, func() bool { return n.up && n.soft.Voter }, func() {
		w.after(electMin/2, func() { w.transferTo(n, action{}) })
		w.when(electMax, func() bool { return w.leader() == n }, func() { w.split(n.index) })
	})
}
