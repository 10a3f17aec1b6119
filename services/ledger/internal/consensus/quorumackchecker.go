package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// This file counts quorums, like DLedger's QuorumAckChecker. Unlike DLedger, it completes no futures: callers wait for
// the commit index instead.

// voters returns the number of voters in the newest membership record. It always includes this node, because only a
// voter ever counts a quorum.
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
// and the function of returns a peer's value. The values may be indexes, heartbeat rounds or times.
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
// quorum has it (section 5.4.2 of the Raft paper). The no-op of becomeLeader ensures that the term has an entry.
//
// The quorum must include the leader, so that a crash cannot take from the leader an entry that it has reported as
// committed.
func (c *Core) advanceCommit() {
	i := min(c.flush.durable, raft.Index(c.quorumOf(int64(c.flush.durable), (*member).ackedAt)))
	if i < c.termStart {
		return
	}
	c.endFounding()
	// The founder of a generation commits only after it has saved the end of its founding, because the other members
	// take the commit as proof of that.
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
