package simtest

import (
	"encoding/binary"
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// spares is how many nodes wait to be added.
const spares = 2

// recordAt returns the record that is in force at an entry of the disk; nil: the configured members.
func (d *disk) recordAt(i raft.Index) *raft.Record {
	for ; i > d.base.Index; i-- {
		if r := d.entry(i).Record; r != nil && r.Generation == d.hard.Generation.ID {
			return r
		}
	}
	return d.record
}

// records returns the disk's records, as a start finds them.
func (d *disk) records() []*raft.Record {
	var all []*raft.Record
	if d.record != nil {
		all = append(all, d.record)
	}
	for _, e := range d.log {
		if e.Record != nil && e.Record.Generation == d.hard.Generation.ID {
			all = append(all, e.Record)
		}
	}
	return all
}

// found makes the given nodes the configured members.
func (w *world) found(nodes []*node) {
	w.founders = &raft.Record{}
	for _, n := range w.nodes {
		if slices.Contains(nodes, n) {
			w.founders.Members = append(w.founders.Members, raft.Member{ID: n.id, Address: string(n.id), Voter: true})
		}
	}
}

// configure gives a node its peers.
func (n *node) configure(c *consensus.Config) {
	c.Peers, c.Addresses = n.peers, map[raft.NodeID]string{}
	for _, id := range n.peers {
		c.Addresses[id] = string(id)
	}
	c.Encode = func(*raft.Record) []byte {
		n.w.nextID++
		return binary.BigEndian.AppendUint64(nil, n.w.nextID)
	}
}

// committedRecord returns the last one that is committed up to an index.
func (w *world) committedRecord(upTo raft.Index) *raft.Record {
	for _, r := range slices.Backward(w.check.records) {
		if r.At.Index <= upTo {
			return r
		}
	}
	return w.founders
}

// members returns the nodes of the last committed record.
func (w *world) members() []*node {
	var all []*node
	for _, m := range w.committedRecord(w.check.top().Index).Members {
		all = append(all, w.node(m.ID))
	}
	return all
}

// liveRecords returns the last committed record, and all that may still be committed.
func (w *world) liveRecords() []*raft.Record {
	top := w.check.top().Index
	live := []*raft.Record{w.committedRecord(top)}
	for _, r := range w.check.proposed { // also one that is on no disk may be on its way to one
		if r.At.Index > top {
			live = append(live, r)
		}
	}
	return live
}

// canSpare says whether the group could elect a leader without n, which may be nil, whichever record comes to count.
func (w *world) canSpare(n *node) bool {
	return !slices.ContainsFunc(w.liveRecords(), func(r *raft.Record) bool { return !w.hasMajority(r, n) })
}

// hasMajority says whether a majority of a record's voters may run and has what it promised, apart from n, and not all
// of them wait for a founder.
func (w *world) hasMajority(r *raft.Record, n *node) bool {
	intact, leads := 0, false
	for _, m := range r.Members {
		o := w.node(m.ID)
		h := o.saved.hard
		if m.Voter && o != n && !o.banned && o.votesAs(m) {
			intact++
			leads = leads || !h.Founding || h.Vote == o.id
		}
	}
	return leads && intact > r.Voters()/2
}

// votesAs says that the node has all that it has promised as this member.
func (n *node) votesAs(m raft.Member) bool {
	return n.current() && n.saved.hard.Voter && n.saved.hard.Key == m.Key
}

// changeMembers orders a change of n, or of another node, from all nodes that believe that they lead. Now and then it
// wipes a node that was removed.
func (w *world) changeMembers(n *node) {
	if w.rng.IntN(12) == 0 && w.isFree(n) && n.disk.hard.Term > 0 {
		n.wipe()
		w.after(w.rng.Int64N(electMin), n.start)
	}
	for _, l := range w.nodes {
		if l.soft.Role == consensus.Leader && w.rng.IntN(3) == 0 {
			w.change(l, w.nodes[w.rng.IntN(len(w.nodes))])
		}
	}
}

// isFree says that no record which may come to count names the node.
func (w *world) isFree(n *node) bool {
	return !slices.ContainsFunc(w.liveRecords(), func(r *raft.Record) bool { _, ok := r.Member(n.id); return ok })
}

// change orders from a leader what is next for a node: to be added, promoted or removed.
func (w *world) change(l, n *node) {
	if !l.idle() || !l.current() {
		return
	}
	r := l.core.Status().Record
	ch := consensus.Change{BasedOn: r.At.Index, ID: n.id, Address: string(n.id)}
	switch m, named := r.Member(n.id); {
	case !named:
		ch.Kind = consensus.Add
	case !m.Voter && w.rng.IntN(8) > 0:
		ch.Kind = consensus.Promote
	case w.rng.IntN(8) == 0:
		ch.Kind = consensus.Update
	case r.Voters() > 3 || w.rng.IntN(8) == 0:
		ch.Kind = consensus.Remove
	default:
		return
	}
	w.order(l, n, ch)
}

// order carries a change out as the service does.
func (w *world) order(l, n *node, ch consensus.Change) bool {
	if l.full() || w.unforeseeable(l, ch) {
		return false
	}
	err := l.core.CheckChange(l.ticks(), ch)
	if err == consensus.ErrIsLeader { //nolint:errorlint // the core wraps nothing
		w.transferTo(w.nodes[w.rng.IntN(len(w.nodes))], action{})
	}
	if err != nil || ch.Kind == consensus.Add && !w.enlist(l, n, &ch) {
		return false
	}
	r, err := l.core.ChangeMembers(l.ticks(), ch)
	if err != nil {
		w.fail("%s: %+v was checked, and then: %v", l.id, ch, err)
		return false
	}
	w.check.change(l, r)
	w.check.proposed = append(w.check.proposed, r)
	w.note("%s changes the members to %+v", l.id, *r)
	l.pump()
	return true
}

// notice is the time after which a leader must know what has happened to a disk, in spite of pauses and late answers.
const notice = 7 * electMax

// unforeseeable says that a change would leave the group without a majority because of a loss that the leader need
// not know of yet. The leader decides about all other changes.
func (w *world) unforeseeable(l *node, ch consensus.Change) bool {
	next := &raft.Record{}
	for _, m := range l.core.Status().Record.Members {
		m.Voter = m.Voter || m.ID == ch.ID && ch.Kind == consensus.Promote
		if m.ID != ch.ID || ch.Kind != consensus.Remove {
			next.Members = append(next.Members, m)
		}
	}
	recent := func(m raft.Member) bool { return m.Voter && w.now-w.node(m.ID).lostAt < notice }
	return !w.hasMajority(next, nil) && slices.ContainsFunc(next.Members, recent)
}

// change: a majority of the new voters can take the record, as far as their leader must know.
func (c *check) change(l *node, r *raft.Record) {
	able := 0
	for _, m := range r.Members {
		n := c.w.node(m.ID)
		if m.Voter && n.votesAs(m) && (!n.full() || c.w.now-n.fullSince < notice) {
			able++
		}
	}
	if able <= r.Voters()/2 {
		c.w.fail("%s changes the members to %v, of which only %d can take entries", l.id, r, able)
	}
}

func (w *world) enlist(l, n *node, ch *consensus.Change) bool {
	if !n.idle() || !w.isFree(n) {
		return false
	}
	h, ok := n.core.Enlisted(l.soft.Group, w.generation)
	if ok {
		n.disk.hard, n.disk.group, ch.Key = h, w.group, h.Key
		n.saved = n.disk
		n.core.Begin(n.ticks(), h)
		w.note("%s is enlisted: %+v", n.id, h)
	}
	return ok
}

// record: a core counts by the newest record of its log.
func (c *check) record(n *node) {
	got, want := n.core.Status().Record, n.disk.recordAt(n.disk.last())
	if n.current() && got != want && (want != nil || got.At.Index != 0) {
		c.w.fail("%s counts by the record %+v, and its log has %+v", n.id, *got, want)
	}
}

// hurry orders a removal from a leader in the moment of its election, before it can have committed anything.
func (w *world) hurry(l *node) {
	for delay := range int64(8) {
		w.after(2*delay, func() {
			n := w.nodes[w.rng.IntN(len(w.nodes))]
			if !w.calm && l.idle() && l.current() && l.core.Status().Record.Voters() > 3 {
				w.order(l, n, consensus.Change{Kind: consensus.Remove, ID: n.id, BasedOn: l.core.Status().Record.At.Index})
			}
		})
	}
}
