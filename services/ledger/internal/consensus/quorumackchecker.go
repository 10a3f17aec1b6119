package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// This file counts quorums, like DLedger's QuorumAckChecker. DLedger also notifies the caller of each committed append
// there. Here, callers wait for the commit index instead.

// voters returns the number of voters in the newest membership record. The count always includes this node, because
// only a voter ever counts a quorum.
func (c *Core) voters() int {
	n := 1
	for _, d := range c.peers {
		if !d.NonVoter {
			n++
		}
	}
	return n
}

// quorum returns the size of a majority of the voters.
func (c *Core) quorum() int { return c.voters()/2 + 1 }

// quorumOf returns the highest value that a majority of the voters has reached or exceeded. self is this node's value,
// and of(d) returns the value of the peer d. The values may be indexes, heartbeat rounds or times.
func (c *Core) quorumOf(self int64, of func(*member) int64) int64 {
	var have [maxPeers]int64
	n := 0
	insert := func(v int64) {
		i := n
		for ; i > 0 && have[i-1] < v; i-- {
			have[i] = have[i-1]
		}
		have[i] = v
		n++
	}
	insert(self)
	for _, d := range c.peers {
		if !d.NonVoter {
			insert(of(d))
		}
	}
	return have[c.quorum()-1]
}

// advanceCommit advances the commit index to the last entry that is durable on a quorum.
//
// That entry must belong to the leader's own term, because an entry of an earlier term can still be replaced even if a
// quorum has it (section 5.4.2 of the Raft paper). A new leader appends an empty entry (the no-op), so that its term
// always has an entry to commit.
//
// The quorum must include the leader, so that a crash cannot take from the leader an entry that it has reported as
// committed.
func (c *Core) advanceCommit() {
	i := min(c.flush.durable, raft.Index(c.quorumOf(int64(c.flush.durable), (*member).ackedAt)))
	if i < c.termStart {
		return
	}
	c.endFounding()
	// After an operator has recovered the group from this node's log, this node leads without an election (c.founding),
	// and would do so again after a restart. The other members take its first commit as proof that this phase is over,
	// and may then hold elections. So it commits only after the end of the phase is saved.
	if !c.founding {
		c.committed = max(c.committed, i)
	}
}

// startCount forgets the votes of the previous election or pre-vote. This node's own vote is always counted.
func (c *Core) startCount() {
	for _, d := range c.peers {
		d.vote = voteOpen
	}
}

func (c *Core) countVote(m *raft.Message) {
	d := c.peer(m.From)
	if m.Refused == raft.OK {
		d.vote = voteGranted
	} else if d.vote == voteOpen {
		d.vote = voteRefused
	}
}

func (c *Core) granted() bool { return 1+c.votes(voteGranted) >= c.quorum() }

func (c *Core) lost() bool { return c.votes(voteRefused) > c.voters()-c.quorum() }

func (c *Core) votes(v vote) int {
	n := 0
	for _, d := range c.peers {
		if d.vote == v && !d.NonVoter {
			n++
		}
	}
	return n
}
