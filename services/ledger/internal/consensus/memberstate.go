package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// memberState is DLedger's MemberState: who this node is, what it has promised and what its log holds.
type memberState struct {
	hard      raft.HardState
	role      Role
	leader    raft.NodeID // of hard.Term; empty: not known
	log       raft.Lineage
	committed raft.Index
	matched   raft.Index // up to here pushes of hard.Term proved that the log equals its leader's; NoIndex: none did yet
	termStart raft.Index // leader: its no-op
	floor     raft.Index // the entries before it are to be purged; at most committed+1

	full bool // the disk has no room for entries

	founding   bool       // the saved hard state says that this node is the founder
	leadsSince raft.Ticks // leader
	commitGoal commitGoal // leader

	contradicts raft.NodeID // leader that has other entries than those committed here; empty: none is known

	transferee    raft.NodeID // leader: the member that shall take over; empty: none
	transferEnds  raft.Ticks
	transferAsked bool // TakeLeadership was sent for this transfer
	spurned       int  // times that this leadership was offered to a better one
	leaseForfeit  bool // TakeLeadership was sent in this term: it may still arrive, so no lease holds any more
}

func (c *Core) soft() SoftState {
	return SoftState{
		Role: c.role, Term: c.hard.Term, Leader: c.leader, Transferee: c.transferee, Voter: c.hard.Voter,
		Contradicts: c.contradicts, Generation: c.hard.Generation, Blank: c.blank(),
		Record: c.record(), Key: c.hard.Key, Removed: c.removed, Founding: c.founding || c.hard.Founding,
		Group: c.hard.Group, PeersSum: c.peersSum(),
	}
}

// meetTerm applies the rule of terms: a higher one is taken over, a lower one is answered with ours. A leader's message makes its
// sender the leader.
func (c *Core) meetTerm(m *raft.Message) raft.Reason {
	switch {
	case m.Term < c.hard.Term:
		if m.Type.Answer() != 0 {
			c.answer(m, raft.Message{Refused: raft.OldTerm})
		}
		return raft.OldTerm
	case m.Term > c.hard.Term && m.FromLeader():
		c.becomeFollower(m.Term, m.From)
	case m.Term > c.hard.Term:
		c.becomeFollower(m.Term, "")
	}
	if !m.FromLeader() {
		return raft.OK
	}
	switch {
	case c.role == Leader || c.leader != "" && c.leader != m.From:
		return raft.OtherLeader
	case c.role != Follower || c.leader == "":
		c.becomeFollower(m.Term, m.From)
	}
	c.leaderSeen = c.now
	c.removed = false
	c.followIdentity(m)
	c.resetElection()
	return raft.OK
}

// becomeFollower steps down, or on to a higher term. The vote of a term is never forgotten within it.
func (c *Core) becomeFollower(t raft.Term, leader raft.NodeID) {
	if t > c.hard.Term {
		c.hard.Term, c.hard.Vote, c.matched = t, "", raft.NoIndex
		c.out.hardDirty = true
		c.endFounding()
	}
	if c.role == Leader {
		c.failReads()
		c.transferee = ""
	}
	c.role, c.leader = Follower, leader
	c.resetElection()
}

func (c *Core) becomeLeader() {
	c.lead()
	c.openTerm()
	c.tickLeader()
}

// lead begins a leadership that knows nothing of its followers.
func (c *Core) lead() {
	c.leadsSince = c.now
	c.commitGoal = commitGoal{c.log.Last, c.now}
	c.drawIdentity()
	c.role, c.leader, c.contradicts = Leader, c.cfg.ID, "" // the others contradict it from now on
	c.transferee, c.leaseForfeit, c.spurned = "", false, 0
	c.round, c.nextHeartbeat, c.nextPriority = 0, c.now, c.now+c.cfg.PriorityInterval
	for _, d := range c.peers {
		d.begin(c.now, c.log.End())
	}
}

// openTerm appends the leader's no-op.
func (c *Core) openTerm() {
	c.termStart = c.log.Last + 1
	c.push(raft.Entry{Index: c.termStart, Term: c.hard.Term, Kind: raft.NoOp, Size: c.cfg.NoOpBytes})
}

// push adds one entry to the log's end and to what must be saved.
func (c *Core) push(e raft.Entry) {
	c.log.Append(e.Term)
	c.out.pending = append(c.out.pending, e)
	c.out.bytes += int64(e.Size)
	c.appendRecord(e.Record)
}

// truncateAfter removes all entries after last, saved or not.
func (c *Core) truncateAfter(last raft.Index) {
	c.log.Truncate(last)
	c.truncateRecords(last)
	c.flush.truncate(last)
	if keep := last - c.out.written; keep >= 0 {
		c.out.pending = c.out.pending[:keep]
		return
	}
	c.out.pending = c.out.pending[:0]
	if c.out.truncation == nil {
		c.out.truncation = &Truncation{}
	}
	c.out.truncation.Removed += c.out.written - last
	c.out.written = last
	c.out.truncation.Last, c.out.truncation.Term = last, c.log.End().Term
}

// resetTo empties the log: it goes on behind base, which the group has committed and purged.
func (c *Core) resetTo(base raft.Mark, record *raft.Record) {
	c.out.truncation = &Truncation{
		Last: base.Index, Term: base.Term, Reset: true, Removed: max(0, c.out.written-c.log.Base.Index), Record: record,
	}
	c.log = raft.Lineage{Base: base, Last: base.Index}
	c.loadRecords([]*raft.Record{record})
	c.out.pending, c.out.written = c.out.pending[:0], base.Index
	c.flush.reset(base.Index)
	c.committed, c.matched, c.contradicts = base.Index, base.Index, ""
}

// commitTo moves the commit index, never back and never beyond what is known to be the leader's.
func (c *Core) commitTo(i raft.Index) { c.committed = max(c.committed, min(i, c.matched)) }
