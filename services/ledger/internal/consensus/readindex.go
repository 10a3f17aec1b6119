package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// reads holds the linearizable reads that are waiting on a leader. DLedger has no such reads: its get returns whatever
// the leader has, committed or not.
type reads struct {
	// round counts how often this leader has sent heartbeats to all followers. Each heartbeat carries the count, and
	// its answer repeats it.
	round   uint64
	waiting []read
}

type read struct {
	id uint64
	// from is the follower that has asked. It is empty for a read on this node.
	from raft.NodeID
	// key and nonce come from the follower's request, and are repeated in the answer.
	key   raft.Key
	nonce uint64
	// index is the commit index that the reader must wait for.
	index raft.Index
	// round is the number of the first heartbeats that were sent for this read. The read is confirmed when a quorum has
	// answered these heartbeats or later ones. It is 0 until they are sent.
	round uint64
}

// Read begins a linearizable read. A later Ready delivers a ReadState with the same id, which names the index that the
// reader must wait for. The caller must have read now after the request arrived.
//
// A leader answers at once if it holds a lease, and otherwise after a round of heartbeats. A follower asks its leader.
// That answer may be lost or duplicated, so the caller needs a deadline and must ignore a second answer.
func (c *Core) Read(now raft.Ticks, id uint64) raft.Reason {
	c.clock(now)
	switch {
	case c.contradicts != "":
		return c.count(raft.CommittedConflict)
	case c.founding:
		return c.count(raft.Founding)
	case c.role != Leader && c.leader == "":
		return c.count(raft.NoLeader)
	case c.role != Leader:
		c.send(c.leader, raft.Message{Type: raft.ReadIndex, ReadID: id, Nonce: c.incarnation})
	case len(c.waiting) >= c.cfg.MaxPendingReads:
		return c.count(raft.ReadsFull)
	default:
		c.waiting = append(c.waiting, read{id: id})
	}
	return raft.OK
}

func (c *Core) onReadIndex(m *raft.Message) raft.Reason {
	var r raft.Reason
	switch {
	case c.role != Leader:
		r = raft.NotLeader
	case len(c.waiting) >= c.cfg.MaxPendingReads:
		r = raft.ReadsFull
	default:
		c.waiting = append(c.waiting, read{id: m.ReadID, from: m.From, key: m.FromKey, nonce: m.Nonce})
		return raft.OK
	}
	c.answer(m, raft.Message{Refused: r})
	return r
}

// onReadIndexAnswer handles the leader's answer to a read. An answer from any term is valid, because the leader
// confirmed its index after the request was sent. The nonce proves that the node has sent the request since its last
// start.
func (c *Core) onReadIndexAnswer(m *raft.Message) raft.Reason {
	if m.Term > c.hard.Term {
		c.becomeFollower(m.Term, "")
	}
	if m.Nonce != c.incarnation {
		return raft.StaleAnswer
	}
	r := ReadState{ID: m.ReadID, Index: m.Index, Refused: m.Refused}
	if r.Refused == raft.OK && m.LogTerm > 0 && c.contradicted(raft.Mark{Index: m.Index, Term: m.LogTerm}) {
		r.Refused, c.contradicts = raft.CommittedConflict, m.From
		c.count(r.Refused)
	}
	c.out.reads = append(c.out.reads, r)
	return raft.OK
}

// serveReads answers the waiting reads for which this node is sure that it still leads: either its lease holds, or a
// quorum has answered heartbeats that were sent after the read arrived. It sends heartbeats for the other reads. No
// read is answered before the leader has committed an entry of its own term. Only then does its commit index cover all
// entries that earlier leaders have acknowledged.
func (c *Core) serveReads() {
	if len(c.waiting) == 0 || c.committed < c.termStart {
		return
	}
	if c.leaseHolds() {
		for _, r := range c.waiting {
			r.index = c.committed
			c.finish(r, raft.OK)
		}
		c.waiting = c.waiting[:0]
		return
	}
	c.confirm()
	if len(c.waiting) > 0 && c.waiting[0].round == 0 {
		c.heartbeat()
		c.confirm() // If this node is the only voter, the new round is already complete.
	}
}

// confirm answers each waiting read for which a quorum has answered a heartbeat that was sent after the read arrived.
func (c *Core) confirm() {
	done := uint64(c.quorumOf(int64(c.round), (*member).roundAt))
	n := 0
	for n < len(c.waiting) && c.waiting[n].round != 0 && c.waiting[n].round <= done {
		c.finish(c.waiting[n], raft.OK)
		n++
	}
	c.waiting = c.waiting[:copy(c.waiting, c.waiting[n:])]
}

// joinRound is called when the leader sends heartbeats. The reads that are not waiting for earlier heartbeats will be
// confirmed by the answers to these ones, and get the current commit index as their result. joinRound does nothing
// until the leader has committed an entry of its own term.
func (c *Core) joinRound() {
	if c.committed < c.termStart {
		return
	}
	for i := len(c.waiting) - 1; i >= 0 && c.waiting[i].round == 0; i-- {
		c.waiting[i].round, c.waiting[i].index = c.round, c.committed
	}
}

// leaseHolds reports whether it is certain that no other leader exists yet. That is the case if a quorum has answered a
// heartbeat that was sent less than ElectionMin - LeaseMargin ago, because those members refuse to vote for
// ElectionMin. A leader that has sent TakeLeadership has no lease, because that message lets its receiver be elected at
// once.
func (c *Core) leaseHolds() bool {
	since := raft.Ticks(c.quorumOf(int64(c.now), (*member).leaseAt))
	return !c.leaseForfeit && c.now < since+c.cfg.ElectionMin-c.cfg.LeaseMargin
}

func (c *Core) finish(r read, why raft.Reason) {
	a := raft.Message{
		Type: raft.ReadIndexAnswer, FromKey: c.hard.Key, ToKey: r.key, ReadID: r.id, Nonce: r.nonce, Refused: why,
	}
	switch {
	case r.from == "":
		c.out.reads = append(c.out.reads, ReadState{ID: r.id, Index: r.index, Refused: why})
	case why == raft.OK:
		t, _ := c.log.Term(r.index)
		a.Index, a.LogTerm = r.index, t
		c.send(r.from, a)
		if d := c.peer(r.from); d != nil {
			d.Busy = false // The follower's read is waiting for the commit index, so do not delay the COMMIT.
		}
	default:
		c.promise(r.from, a)
	}
}

// failReads refuses all waiting reads. It is called when the leadership ends.
func (c *Core) failReads() {
	for _, r := range c.waiting {
		c.finish(r, raft.NotLeader)
	}
	c.waiting = c.waiting[:0]
}
