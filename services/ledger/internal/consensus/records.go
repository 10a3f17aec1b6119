package consensus

import (
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// records tracks the members of the group. The newest membership record applies as soon as it is appended, whether it
// is committed or not.
type records struct {
	// held lists the membership record that applies at the base of the log, and then the records in the log, oldest
	// first. It is never empty. Its first element may be founders.
	held []*raft.Record
	// founders lists the initial members, which apply until the first record. foundersSum is its Sum.
	founders    *raft.Record
	foundersSum uint64
	// removed is true if a member has reported a newer, committed record that does not list this node.
	removed bool
}

// setFounders sets the initial members. If the local configuration has an address for one of them, that address is
// preferred, because members may reach each other by different routes.
func (c *Core) setFounders(r *raft.Record) {
	c.founders, c.foundersSum = &raft.Record{Members: slices.Clone(r.Members)}, r.Sum()
	for i, m := range r.Members {
		if own := c.cfg.Addresses[m.ID]; own != "" && len(c.cfg.Addresses) > 1 {
			c.founders.Members[i].Address = own
		}
	}
}

// learnFounders makes a recovering node adopt the initial members that its leader has sent, in place of the configured
// ones.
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

// peersSum returns the hash of the initial members for Message.PeersSum. It returns 0 if the log has a membership
// record, or if this node cannot vouch for the initial members because it is recovering or was added later.
func (c *Core) peersSum() uint64 {
	if !c.hard.Voter || c.hard.Key != 0 || c.record().At.Index != 0 {
		return 0
	}
	return c.foundersSum
}

// loadRecords rebuilds the list of membership records from the initial members and the given records.
func (c *Core) loadRecords(found []*raft.Record) {
	c.held = []*raft.Record{c.founders}
	for _, r := range found {
		if c.counts(r) {
			c.held = append(c.held, r)
		}
	}
	c.applyRecord()
}

// counts reports whether r is a membership record of the current generation. r may be nil.
func (c *Core) counts(r *raft.Record) bool { return r != nil && r.Generation == c.hard.Generation.ID }

// record returns the newest membership record.
func (c *Core) record() *raft.Record { return c.held[len(c.held)-1] }

// recordCommitted reports whether the newest membership record is committed, so that no change is in progress as far as
// this node knows.
func (c *Core) recordCommitted() bool { return c.record().At.Index <= max(c.committed, 0) }

// baseRecord returns the membership record that applies at the base of the log, or nil if the initial members apply
// there.
func (c *Core) baseRecord() *raft.Record {
	var found *raft.Record
	for _, r := range c.held {
		if r.At.Index > 0 && r.At.Index <= c.log.Base.Index {
			found = r
		}
	}
	return found
}

// appendRecord puts the membership record of a new entry into effect. r is nil for an entry of another kind.
func (c *Core) appendRecord(r *raft.Record) {
	if c.counts(r) {
		c.held = append(c.held, r)
		c.applyRecord()
	}
}

// truncateRecords drops the membership records after the index last, and puts the previous record into effect again.
func (c *Core) truncateRecords(last raft.Index) {
	c.held = slices.DeleteFunc(c.held, func(r *raft.Record) bool { return r.At.Index > max(last, 0) })
	c.applyRecord()
}

// purgeRecords drops the membership records that a newer record at or before the base of the log has replaced.
func (c *Core) purgeRecords() {
	for len(c.held) > 1 && c.held[1].At.Index <= c.log.Base.Index {
		c.held = c.held[1:]
	}
}

// applyRecord rebuilds the list of peers from the newest membership record. A peer keeps its replication progress
// unless its key has changed.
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

// stands reports whether this node may run for election. The newest membership record must list its id and key as a
// voter, and the node must be neither recovering nor waiting for the founding of a generation to end.
func (c *Core) stands() bool {
	m, ok := c.record().Member(c.cfg.ID)
	return ok && m.Voter && m.Key == c.hard.Key && c.hard.Voter && !c.hard.Founding
}

// admitMember refuses a message with the wrong sender or receiver. Once the members have changed, a request is accepted
// from any sender, because this node may have missed a change and must not hold up the others. Answers are counted for
// quorums, so they must come from a member with the id and key in the newest record.
func (c *Core) admitMember(m *raft.Message) raft.Reason {
	d := c.peer(m.From)
	switch {
	case m.To != c.cfg.ID || c.hard.Voter && m.ToKey != c.hard.Key:
		return raft.WrongTarget
	case m.From == c.cfg.ID || m.From == "":
		return raft.UnknownPeer
	case m.Type == raft.ReadIndexAnswer && m.RecordIndex > 0:
		// The local record may not list this leader yet. The nonce proves that the answer is meant for this node.
		return raft.OK
	case m.Type.IsAnswer() && (d == nil || m.FromKey != d.Key):
		return raft.UnknownPeer
	case m.Peers != nil && !c.hard.Voter:
		return raft.OK // The configuration of a recovering node may be wrong, and lack this leader.
	case d == nil && m.RecordIndex == 0 && c.record().At.Index == 0:
		return raft.UnknownPeer
	}
	return raft.OK
}

// knowsRemoved reports whether the sender of a request has been removed by a committed membership record that the
// sender does not have.
func (c *Core) knowsRemoved(m *raft.Message) bool {
	r := c.record()
	member, ok := r.Member(m.From)
	named := ok && (member.Key == m.FromKey || m.Learner)
	return !named && r.At.Index > m.RecordIndex && c.recordCommitted()
}

// stamp fills in the fields that identify the sender and the receiver of a message.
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
