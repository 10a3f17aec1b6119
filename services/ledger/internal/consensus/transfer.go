package consensus

import (
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Transfer begins to hand leadership to another member, like DLedger's LEADERSHIP_TRANSFER. It is refused if the target
// is more than MaxTransferLag entries behind, does not answer, or cannot vote. Proposals are refused until a new leader
// is elected or TransferTimeout has passed. Meanwhile, SoftState.Transferee names the target.
func (c *Core) Transfer(now raft.Ticks, to raft.NodeID) raft.Reason {
	c.clock(now)
	d := c.peer(to)
	switch {
	case c.role != Leader:
		return c.count(raft.NotLeader)
	case d == nil:
		return c.count(raft.UnknownPeer)
	case c.transferee != "":
		return c.count(raft.Transferring)
	case !c.canTakeOver(d):
		return c.count(raft.TransferLag)
	}
	c.transferee, c.transferAsked, c.transferEnds = to, false, c.now+c.cfg.TransferTimeout
	return raft.OK
}

func (c *Core) canTakeOver(d *member) bool {
	if c.founding {
		// The group was just recovered from this node's log, so this node would lead the same term again after a
		// restart. It would then have forgotten the transfer, and would trust its lease although the target may have
		// been elected.
		return false
	}
	return !d.NonVoter && !d.Learner && d.State == push.Appending &&
		d.LastAnswer > c.now-c.cfg.ElectionMin && c.log.Last-d.Match <= c.cfg.MaxTransferLag
}

// askTransferee sends TakeLeadership to d if d is the target of the transfer and has all entries.
func (c *Core) askTransferee(d *member) {
	if c.transferee != d.ID || c.transferAsked || d.State != push.Appending || d.Match < c.log.Last {
		return
	}
	c.transferAsked, c.leaseForfeit = true, true
	c.send(d.ID, raft.Message{Type: raft.TakeLeadership})
}

func (c *Core) onTakeLeadership() raft.Reason {
	if !c.stands() {
		return raft.NotVoter
	}
	c.campaign(true)
	return raft.OK
}

// preferBetter begins a leadership transfer if a member with a higher priority than this node can take over. It chooses
// the member with the highest priority. A transfer can fail, for example if the target's disk is full, and each attempt
// blocks proposals. So the pause between attempts doubles each time, up to 64 times PriorityInterval.
func (c *Core) preferBetter() {
	var best *member
	most := c.cfg.Priority[c.cfg.ID]
	for _, d := range c.peers {
		if p := c.cfg.Priority[d.ID]; p > most && !d.HeldBack && c.canTakeOver(d) {
			best, most = d, p
		}
	}
	if best != nil {
		c.transferee, c.transferAsked, c.transferEnds = best.ID, false, c.now+c.cfg.TransferTimeout
		c.spurned, c.nextPriority = min(c.spurned+1, 6), c.transferEnds+c.cfg.PriorityInterval<<c.spurned
	}
}
