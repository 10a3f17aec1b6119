package consensus

import (
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// records says who the members are. The newest record counts from its append on, committed or not.
type records struct {
	// held has the record in force at the base, and then the log's records. The first may be founders.
	held []*raft.Record
	// founders are the members until the first record, and foundersSum is their Sum.
	founders    *raft.Record
	foundersSum uint64
	// removed: a member with a newer, committed record has reported that it does not name this node.
	removed bool
}

// setFounders takes the members that the group began with. Where the configuration names one of them, its address
// counts: members may reach each other by different ways.
func (c *Core) setFounders(r *raft.Record) {
	c.founders, c.foundersSum = &raft.Record{Members: slices.Clone(r.Members)}, r.Sum()
	for i, m := range r.Members {
		if own := c.cfg.Addresses[m.ID]; own != "" && len(c.cfg.Addresses) > 1 {
			c.founders.Members[i].Address = own
		}
	}
}

// learnFounders makes a node without a vote count with its leader's members, whatever it was configured with.
func (c *Core) learnFounders(r *raft.Record) {
	if r == nil || c.hard.Voter || c.record().At.Index != 0 || r.Sum() == c.foundersSum {
		return
	}
	if _, named := r.Member(c.cfg.ID); named {
		c.setFounders(r)
		c.loadRecords(nil)
		c.out.learned = c.founders
	}
}

// peersSum is what a voter says about its members while no record does. A node that was added knows no founders.
func (c *Core) peersSum() uint64 {
	if !c.hard.Voter || c.hard.Key != 0 || c.record().At.Index != 0 {
		return 0
	}
	return c.foundersSum
}

// loadRecords begins with the founders, and adds the records that the driver found.
func (c *Core) loadRecords(found []*raft.Record) {
	c.held = []*raft.Record{c.founders}
	for _, r := range found {
		if c.counts(r) {
			c.held = append(c.held, r)
		}
	}
	c.applyRecord()
}

// counts says whether there is a record, and it is one of this generation.
func (c *Core) counts(r *raft.Record) bool { return r != nil && r.Generation == c.hard.Generation.ID }

// record returns the newest one.
func (c *Core) record() *raft.Record { return c.held[len(c.held)-1] }

// recordCommitted says that no change of members is under way, as far as this node knows.
func (c *Core) recordCommitted() bool { return c.record().At.Index <= max(c.committed, 0) }

// baseRecord returns the record in force at the base, or nil if the configured members are in force.
func (c *Core) baseRecord() *raft.Record {
	var found *raft.Record
	for _, r := range c.held {
		if r.At.Index > 0 && r.At.Index <= c.log.Base.Index {
			found = r
		}
	}
	return found
}

// appendRecord makes the record of a new entry the newest.
func (c *Core) appendRecord(r *raft.Record) {
	if c.counts(r) {
		c.held = append(c.held, r)
		c.applyRecord()
	}
}

// truncateRecords falls back to the record in force at last.
func (c *Core) truncateRecords(last raft.Index) {
	c.held = slices.DeleteFunc(c.held, func(r *raft.Record) bool { return r.At.Index > max(last, 0) })
	c.applyRecord()
}

// purgeRecords forgets those that were replaced before the base.
func (c *Core) purgeRecords() {
	for len(c.held) > 1 && c.held[1].At.Index <= c.log.Base.Index {
		c.held = c.held[1:]
	}
}

// applyRecord takes the peers from the newest record. What is known of a member stays as long as its key does.
func (c *Core) applyRecord() {
	var peers []*member
	for _, m := range c.record().Members {
		if m.ID == c.cfg.ID {
			continue
		}
		d := c.peer(m.ID)
		if d == nil || d.Key != m.Key {
			d = &member{}
			d.ID, d.Key = m.ID, m.Key
			d.begin(c.now, c.log.End())
		}
		d.NonVoter = !m.Voter
		peers = append(peers, d)
	}
	c.peers = peers
}

// stands says whether this node may be elected: it has all that it promised, under the key of a voter.
func (c *Core) stands() bool {
	m, ok := c.record().Member(c.cfg.ID)
	return ok && m.Voter && m.Key == c.hard.Key && c.hard.Voter && !c.hard.Founding
}

// admitMember refuses a message that is from or for the wrong node. A request of a group whose members have changed is
// taken from anybody: this node may have missed the change, and must not hold up the others. Only answers are counted,
// so only they must come from a member as the record has it.
func (c *Core) admitMember(m *raft.Message) raft.Reason {
	d := c.peer(m.From)
	switch {
	case m.To != c.cfg.ID || c.hard.Voter && m.ToKey != c.hard.Key:
		return raft.WrongTarget
	case m.From == c.cfg.ID || m.From == "":
		return raft.UnknownPeer
	case m.Type == raft.ReadIndexAnswer && m.RecordIndex > 0:
		return raft.OK // from a leader that the record may not name yet; its nonce shows whom it is for
	case m.Type.IsAnswer() && (d == nil || m.FromKey != d.Key):
		return raft.UnknownPeer
	case m.Peers != nil && !c.hard.Voter:
		return raft.OK // from a leader that the configuration may lack
	case d == nil && m.RecordIndex == 0 && c.record().At.Index == 0:
		return raft.UnknownPeer
	}
	return raft.OK
}

// knowsRemoved says whether the sender of a request is no member any more, and does not know it.
func (c *Core) knowsRemoved(m *raft.Message) bool {
	r := c.record()
	member, ok := r.Member(m.From)
	named := ok && (member.Key == m.FromKey || m.Learner)
	return !named && r.At.Index > m.RecordIndex && c.recordCommitted()
}

// stamp fills in what every message says about its sender and its receiver.
func (c *Core) stamp(m *raft.Message, to raft.NodeID) {
	m.From, m.To, m.Generation, m.RecordIndex = c.cfg.ID, to, c.hard.Generation, c.record().At.Index
	m.Group, m.PeersSum = c.hard.Group, c.peersSum()
	if d := c.peer(to); d != nil && !m.Type.IsAnswer() {
		m.ToKey = d.Key
	}
	if !m.Type.IsAnswer() {
		m.FromKey = c.hard.Key
	}
}
