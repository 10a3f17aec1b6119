package simtest

import (
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Operator selects the administrative actions of a run. Each value includes the actions of the values before it.
type Operator int

// These are the operators.
const (
	NoOperator Operator = iota
	// Purges orders the group to remove old entries. The nodes remove them from their disks, and tell their cores only
	// later. It also checks, before the faults end, that the group makes progress while a minority stays down.
	Purges
	// Recoveries restarts the group from the log of a random node, as `ledger recover` does, while the old members keep
	// running for a while.
	Recoveries
	// Changes adds, promotes and removes members, using two spare nodes. It recovers the group less often than
	// Recoveries does.
	Changes
	// Successors wipes all members and bootstraps a new group of the same name. Removed nodes keep their disks.
	Successors
	// Bootstraps wipes only the initial members before it bootstraps the new group. The members that were added later
	// keep running.
	Bootstraps
)

// operate performs the operator's actions on a random node, and then schedules itself again.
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
		case dice == 1 && !w.calm: // Purge as a limit on the log's size would, even if followers lack the entries.
			n.purgeTo(n.core.Purgeable().Limit - raft.Index(w.rng.IntN(16)))
		default:
			p := n.core.Purgeable()
			n.purgeTo(min(p.Floor-1, p.Copied))
		}
	}
	w.after(1+w.rng.Int64N(24), w.operate)
}

// raiseFloor simulates an operator's order to purge committed entries. The order names the first index to keep, which
// is called the floor. Any member accepts such an order, not only the leader.
func (n *node) raiseFloor() {
	floor := n.core.Purgeable().Limit + 1 - raft.Index(n.w.rng.IntN(8))
	n.w.stats.Floors++
	n.w.ordered = max(n.w.ordered, floor)
	n.w.note("%s takes the floor %d", n.id, floor)
	n.core.RaiseFloor(floor)
	n.purgeTo(raft.NoIndex)
}

// purgeTo removes the entries up to last from the disk. It also saves the floor, the index before which the operator
// has ordered a purge. The core learns of the removal later.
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

// purgedToFloor reports whether every member has carried out the operator's orders to purge. Such an order names a
// floor, the first index to keep. No member may still have an entry before the highest floor that any member has saved.
func (w *world) purgedToFloor() bool {
	floor := raft.Index(0)
	for _, n := range w.members() {
		floor = max(floor, n.saved.floor)
	}
	return !slices.ContainsFunc(w.members(), func(n *node) bool { return n.saved.base.Index < floor-1 })
}

// withoutMinority ends all faults, but keeps as many nodes down as the group can spare, beginning with the leader. The
// remaining nodes must elect a leader and commit entries.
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
