package node

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// pendingReads holds the reads whose index the core has not confirmed yet. The reads that the node's loop takes from
// the inbox at the same time form a readGroup, and share one call of the core's Read.
type pendingReads struct {
	// last is the id of the latest readGroup.
	last    uint64
	waiting map[uint64]*readGroup
}

type readGroup struct {
	at    raft.Ticks
	calls []*call
}

// read starts the linearizable reads in calls, which were taken from the inbox together. It asks the core once for the
// commit index that all of them must wait for. The core's answer arrives later, in confirmed.
func (n *Node) read(now raft.Ticks, calls []*call) {
	n.reads.last++
	if r := n.core.Read(now, n.reads.last); r != raft.OK {
		err := refusal(r, n.Soft().Leader)
		for _, c := range calls {
			c.done <- err
		}
		return
	}
	n.reads.waiting[n.reads.last] = &readGroup{at: now, calls: calls}
}

// confirmed passes the core's result to the reads of the readGroup with the given id. The result is the index that they
// must wait for, or the reason why the core has refused them.
func (n *Node) confirmed(id uint64, index raft.Index, why raft.Reason) {
	g := n.reads.waiting[id]
	if g == nil {
		return // The answer is a duplicate, or the reads have already timed out.
	}
	delete(n.reads.waiting, id)
	var err error
	if why != raft.OK {
		err = refusal(why, n.Soft().Leader)
	}
	for _, c := range g.calls {
		c.index = index
		c.done <- err
	}
}

// expire fails the reads that have not been confirmed within readTimeout.
func (n *Node) expire(now raft.Ticks) {
	for id, g := range n.reads.waiting {
		if now-g.at >= raft.Ticks(readTimeout.Milliseconds()) {
			delete(n.reads.waiting, id)
			g.end(ErrReadLost)
		}
	}
}

func (g *readGroup) end(err error) {
	for _, c := range g.calls {
		c.done <- err
	}
}
