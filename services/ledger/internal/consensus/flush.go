package consensus

import (
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// flushState says how much of the log is durable, and keeps the promises that wait for the rest.
type flushState struct {
	durable raft.Index    // the last entry that outlasts a loss of power
	running bool          // from Ready.Flush until Flushed
	covers  raft.Index    // the last entry that is durable once that flush has ended
	waiting []heldPromise // the oldest first
}

// heldPromise is a message that may leave when the log is durable up to the end that it had at the time.
type heldPromise struct {
	raft.Message
	needs raft.Index
}

// begin reports whether a flush of the log up to last begins now. Only one runs at a time.
func (f *flushState) begin(last raft.Index) bool {
	if f.running || f.durable == last {
		return false
	}
	f.running, f.covers = true, last
	return true
}

// truncate forgets the entries after last, and drops the promises about them. A running flush does not cover the
// entries that take their places, even if those have the same indexes and terms.
func (f *flushState) truncate(last raft.Index) {
	f.durable, f.covers = min(f.durable, last), min(f.covers, last)
	f.waiting = slices.DeleteFunc(f.waiting, func(p heldPromise) bool { return p.needs > last })
}

// reset forgets all entries. The log continues after base.
func (f *flushState) reset(base raft.Index) {
	f.durable, f.covers, f.waiting = base, base, nil
}

// Flushed says that the flush which a Ready has asked for has succeeded.
func (c *Core) Flushed() {
	c.clock(c.now)
	f := &c.flush
	if !f.running {
		panic("consensus: Flushed without Ready.Flush: the driver's order is broken and promises may be false")
	}
	f.running, f.durable = false, f.covers
	due := 0
	for ; due < len(f.waiting) && f.waiting[due].needs <= f.durable; due++ {
		c.release(&f.waiting[due].Message)
	}
	f.waiting = slices.Delete(f.waiting, 0, due)
	if c.role == Leader {
		c.advanceCommit()
	}
}

// promise puts a message out that may leave only when all that came before it is durable. The answer to a heartbeat
// promises no entry, so it waits for no flush.
func (c *Core) promise(to raft.NodeID, m raft.Message) {
	c.stamp(&m, to)
	m.Learner = !c.hard.Voter
	if m.Term == 0 {
		m.Term = c.hard.Term
	}
	if c.flush.durable == c.log.Last || m.Type == raft.HeartbeatAnswer {
		c.release(&m)
		return
	}
	c.flush.waiting = append(c.flush.waiting, heldPromise{m, c.log.Last})
}

// release puts a promise into the next Ready.
func (c *Core) release(m *raft.Message) {
	if n := len(c.out.promises); n > 0 && m.Type == raft.AppendAnswer && m.Refused == raft.OK {
		p := &c.out.promises[n-1]
		if p.Type == m.Type && p.To == m.To && p.Term == m.Term && p.FromKey == m.FromKey && p.Refused == raft.OK {
			*p = *m // acks are cumulative
			return
		}
	}
	c.out.promises = append(c.out.promises, *m)
}
