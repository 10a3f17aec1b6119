package consensus

import (
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// member is another node of the group: its dispatcher, and what it said about votes.
type member struct {
	push.Dispatcher
	pace
	vote   vote
	rejoin rejoinAnswer
	hasID  bool // in this leadership it has shown the id of the group, as a voter
}

// begin forgets what an earlier leadership knew.
func (d *member) begin(now raft.Ticks, end raft.Mark) {
	d.Begin(now, end)
	d.pace, d.hasID = pace{goalAt: now, behindAt: now}, false
}

type vote uint8

const (
	voteOpen vote = iota
	voteGranted
	voteRefused
)

func (d *member) lastAnswer() int64 { return int64(d.LastAnswer) }
func (d *member) ackedAt() int64    { return int64(d.Acked) }
func (d *member) roundAt() int64    { return int64(d.Round) }
func (d *member) leaseAt() int64    { return int64(d.Lease) }

// leaderView shows the dispatchers the state of this node.
func (c *Core) leaderView() *push.View {
	v := &c.view
	v.Self, v.Term, v.Now, v.Log, v.Committed = c.cfg.ID, c.hard.Term, c.now, &c.log, c.committed
	v.Limits, v.Silence, v.Store = &c.cfg.Limits, c.cfg.ElectionMin, c.store
	v.Written, v.Pending = c.out.written, c.out.pending
	v.Generation, v.Key, v.RecordIndex, v.BaseRecord = c.hard.Generation, c.hard.Key, c.record().At.Index, c.baseRecord()
	v.Group, v.PeersSum = c.hard.Group, c.peersSum()
	return v
}

// dispatch sends all followers what is due to them.
func (c *Core) dispatch() {
	v := c.leaderView()
	v.Delayed = false
	if c.cfg.NewQuota != nil {
		c.markNeeded()
	}
	for _, d := range c.peers {
		v.Out = c.out.messages
		d.Due(v)
		c.out.messages = v.Out
		c.askTransferee(d)
		c.notePace(d)
	}
}

// Delays says that the last Ready has held a push back, so that another Ready is due after Config.CommitDelay.
func (c *Core) Delays() bool { return c.role == Leader && c.view.Delayed }

// onAnswer takes the answers to pushes and heartbeats.
func (c *Core) onAnswer(m *raft.Message) raft.Reason {
	d := c.peer(m.From)
	switch {
	case c.role != Leader:
		return raft.StaleAnswer
	case m.Type != raft.HeartbeatAnswer:
		r := d.Answered(c.leaderView(), m)
		c.advanceCommit()
		return r
	case m.Round > c.round || m.Sent > c.now:
		return raft.BadMessage
	case m.Sent < c.leadsSince: // a founder leads its term again after a restart, and counts rounds anew
		return raft.StaleAnswer
	}
	d.hasID = d.hasID || !m.Learner && m.Group.ID == c.hard.Group.ID
	d.HeartbeatAnswered(c.leaderView(), m)
	d.Reconfirm(c.leaderView())
	c.RaiseFloor(d.sharedFloor(m.Floor))
	return raft.OK
}
