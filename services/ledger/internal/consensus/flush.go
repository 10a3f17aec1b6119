package consensus

import (
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// flushState tracks how much of the log is durable, and holds the messages that must wait until more of it is.
type flushState struct {
	// durable is the index of the last entry that would survive a loss of power. It never exceeds the last index.
	durable raft.Index
	// running is true from a Ready that sets Flush until the call of Flushed.
	running bool
	// covers is the value that durable will have when the running flush has ended.
	covers raft.Index
	// waiting holds the messages that wait for a flush, oldest first.
	waiting []heldPromise
}

// heldPromise is a message, such as an acknowledgement, that waits for a flush. It must not be sent before the log is
// durable up to the index needs, which was the log's last index when the message was created.
type heldPromise struct {
	raft.Message
	needs raft.Index
}

// begin starts a flush of the log up to last, and reports whether it did. It starts none if a flush is already running,
// or if all entries are durable.
func (f *flushState) begin(last raft.Index) bool {
	if f.running || f.durable == last {
		return false
	}
	f.running, f.covers = true, last
	return true
}

// truncate forgets the entries after last, and drops the messages that wait for them. A running flush does not cover
// the entries that replace them, even if those have the same indexes and terms.
func (f *flushState) truncate(last raft.Index) {
	f.durable, f.covers = min(f.durable, last), min(f.covers, last)
	f.waiting = slices.DeleteFunc(f.waiting, func(p heldPromise) bool { return p.needs > last })
}

// reset forgets all entries. The log continues after base.
func (f *flushState) reset(base raft.Index) {
	f.durable, f.covers, f.waiting = base, base, nil
}

// Flushed tells the core that the flush which a Ready asked for has succeeded.
func (c *Core) Flushed() {
	c.clock(c.now)
	f := &c.flush
	if !f.running {
		panic("consensus: Flushed was called although no Ready had asked for a flush")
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

// promise sends a message once all entries that are now in the log are durable. The answer to a heartbeat acknowledges
// no entry, so it does not wait for a flush.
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

// release queues a message that no longer has to wait for a flush. The next Ready delivers it in Ready.Promises.
func (c *Core) release(m *raft.Message) {
	if n := len(c.out.promises); n > 0 && m.Type == raft.AppendAnswer && m.Refused == raft.OK {
		p := &c.out.promises[n-1]
		if p.Type == m.Type && p.To == m.To && p.Term == m.Term && p.FromKey == m.FromKey && p.Refused == raft.OK {
			*p = *m // Acknowledgements are cumulative, so the newer one replaces the older one.
			return
		}
	}
	c.out.promises = append(c.out.promises, *m)
}
