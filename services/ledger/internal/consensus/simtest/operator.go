package simtest

import (
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Operator says what is ordered in a run. Each does all that the ones before it do.
type Operator int

// Operators.
const (
	NoOperator Operator = iota
	// Purges sets floors, and all nodes purge beside their cores. Before all faults end, the group must make progress
	// while a minority stays down.
	Purges
	// Recoveries founds new generations on any node's log, while the old members go on for a while.
	Recoveries
	// Changes adds, promotes and removes members, with two spare nodes. It recovers less often.
	Changes
	// Successors wipes all members and bootstraps a new group of the same name. Removed nodes keep their disks.
	Successors
	// Bootstraps wipes only the founders before it does so. The members that were added go on.
	Bootstraps
)

// operate does what is due at one node, now and again.
func (w *world) operate() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if w.opts.Operator >= Recoveries {
		w.recoverOrWipe(n)
	}
	if w.opts.Operator >= Changes && !w.calm {
		w.changeMembers(n)
	}
	if w.opts.Operator >= Successors && !w.calm && len(w.check.records) > 1 && w.rng.IntN(60) == 0 {
		w.beginAnew()
	}
	if n.current() && n.up && !n.paused && !n.busy {
		switch dice := w.rng.IntN(24); {
		case dice == 0 && !w.calm:
			n.raiseFloor()
		case dice == 1 && !w.calm: // by size: whatever followers lack
			n.purgeTo(n.core.Purgeable().Limit - raft.Index(w.rng.IntN(16)))
		default:
			p := n.core.Purgeable()
			n.purgeTo(min(p.Floor-1, p.Copied))
		}
	}
	w.after(1+w.rng.Int64N(24), w.operate)
}

// raiseFloor is the operator's call, which any member takes.
func (n *node) raiseFloor() {
	floor := n.core.Purgeable().Limit + 1 - raft.Index(n.w.rng.IntN(8))
	n.w.stats.Floors++
	n.w.ordered = max(n.w.ordered, floor)
	n.w.note("%s takes the floor %d", n.id, floor)
	n.core.RaiseFloor(floor)
	n.purgeTo(raft.NoIndex)
}

// purgeTo saves the floor and removes the entries up to last from the disk. The core learns of it later.
func (n *node) purgeTo(last raft.Index) {
	d, floor := &n.disk, n.core.Purgeable().Floor
	switch published := n.w.check.published(n); {
	case floor > n.w.ordered:
		n.w.fail("%s has the floor %d, and %d was ordered", n.id, floor, n.w.ordered)
		return
	case max(last, floor-1) > published:
		n.w.fail("%s purges to %d with the floor %d, and has committed %d", n.id, last, floor, published)
		return
	}
	if e := d.entry(last); e != nil {
		n.w.stats.Purges++
		n.w.note("%s purges to %d", n.id, last)
		d.record = d.recordAt(last)
		d.base, d.log = raft.Mark{Index: e.Index, Term: e.Term}, slices.Clone(d.log[last-d.base.Index:])
	}
	d.floor = max(d.floor, floor)
	n.save(n.saved.last())
}

func (n *node) learnPurge() {
	if _, why := n.core.Purge(n.ticks(), n.disk.base.Index); why != raft.OK {
		n.w.fail("%s has purged to %d: %v", n.id, n.disk.base.Index, why)
	}
}

// purgedToFloor says that every member has carried out the highest floor that any has saved.
func (w *world) purgedToFloor() bool {
	floor := raft.Index(0)
	for _, n := range w.members() {
		floor = max(floor, n.saved.floor)
	}
	return !slices.ContainsFunc(w.members(), func(n *node) bool { return n.saved.base.Index < floor-1 })
}

// withoutMinority ends all faults but keeps down as many nodes as the group can spare, the leader first. The others
// must elect a leader and commit.
func (w *world) withoutMinority() {
	first := w.target(onLeader).index
	for i := range w.nodes {
		n := w.nodes[(first+i)%len(w.nodes)]
		if n.banned = w.canSpare(n); n.banned {
			w.note("%s stays down", n.id)
			n.crash(0)
		}
	}
	if w.canSpare(nil) {
		w.stats.Minorities++
		w.heal()
		before := w.check.top()
		progress := func() bool { top := w.check.top(); return top.Index > before.Index+64 }
		w.playUntil(w.now+healTime, progress)
		if w.failed == "" && !progress() {
			w.lossless = true
			w.fail("a majority makes no progress in %d ticks:%s", healTime, w.describe())
		}
	}
	for _, n := range w.nodes {
		n.banned = false
	}
}
