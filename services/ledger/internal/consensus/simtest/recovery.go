package simtest

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// current reports whether the node belongs to the newest group and generation. The invariants are not checked on other
// nodes, but those nodes must not harm the newest group.
func (n *node) current() bool {
	return n.disk.group == n.w.group && n.disk.hard.Generation == n.w.generation
}

// recoverOrWipe occasionally founds a new generation on n. If n was left behind in an older group or generation, it
// wipes n sooner or later.
func (w *world) recoverOrWipe(n *node) {
	rarity := 150
	if w.opts.Operator >= Changes {
		rarity = 600
	}
	patience := 6
	if n.disk.group != w.group {
		patience = 24
	}
	switch {
	case n.current() && n.saved.last() != raft.NoIndex && !w.calm && w.rng.IntN(rarity) == 0:
		w.recover(n)
	case !n.current() && !n.disk.blank() && (w.calm || w.rng.IntN(patience) == 0):
		n.wipe()
		w.after(w.rng.Int64N(electMin), n.start)
	}
}

// recover simulates the command `ledger recover` on the survivor n. The checks start afresh, and require that the new
// generation keeps the survivor's whole log.
func (w *world) recover(n *node) {
	n.crash(w.rng.IntN(4))
	d := &n.saved
	shared := max(d.committed, d.base.Index)
	w.stats.Recoveries++
	d.hard = d.hard.Recovered(n.id, uint64(w.now), d.end().Term, shared)
	d.record, d.learned = nil, nil
	n.disk = *d
	w.refound(n)
	n.peers = w.founderIDs()
	w.generation, w.ordered = d.hard.Generation, d.floor
	w.note("%s is recovered: %+v end %v", n.id, d.hard, d.end())

	committed := w.check.committed[:shared+1]
	w.check = check{}
	w.check.init(w)
	w.check.committed, w.check.kept = committed, d.end()
	before := d.base
	for _, e := range d.log {
		w.check.entry(n, before, e)
		before = raft.Mark{Index: e.Index, Term: e.Term}
	}
	w.after(w.rng.Int64N(electMax), n.start)
	for range w.rng.IntN(4) { // Crash the founder a few times while the other members join.
		w.after(w.rng.Int64N(4*electMax), func() {
			if !w.calm {
				n.crash(w.rng.IntN(4))
				w.after(1+w.rng.Int64N(electMin), n.start)
			}
		})
	}
}

// refound chooses the initial members of a new generation: the survivor and the first other nodes. Only the survivor's
// configuration is changed to list them.
func (w *world) refound(survivor *node) {
	if w.opts.Operator < Changes {
		return
	}
	founders := []*node{survivor}
	for _, n := range w.nodes {
		if n != survivor && len(founders) < w.opts.Nodes {
			founders = append(founders, n)
		}
	}
	w.found(founders)
}
