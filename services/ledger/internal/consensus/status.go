package consensus

import (
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Status is a snapshot of the group as this node sees it.
type Status struct {
	SoftState
	ID   raft.NodeID
	Vote raft.NodeID
	// First and Last are the indexes of the first and the last entry in the log. First is Last+1 if the log is empty.
	First, Last raft.Index
	Committed   raft.Index
	// UnderLease is true if this node is a leader that may answer reads without asking a quorum.
	UnderLease   bool
	WaitingReads int
	// OtherPeers names a voter that disagrees with this node about the members that the group began with. It is set
	// only while this node is trying to regain its vote after a loss of data, which the disagreement prevents.
	OtherPeers raft.NodeID
	// Peers describes the followers. It is empty unless this node is the leader.
	Peers    []PeerStatus
	Counters Counters
}

// PeerStatus describes one follower as its leader sees it. See push.Dispatcher for the fields that it copies.
type PeerStatus struct {
	ID          raft.NodeID
	State       push.State
	Match, Next raft.Index
	// Lag is the number of the leader's entries after Match.
	Lag raft.Index
	// Commit is the commit index that the follower has reported.
	Commit          raft.Index
	InflightEntries raft.Index
	InflightBytes   int64
	// Silent is the time since the follower's last answer. Answers that it gave while Learner was set do not count.
	Silent raft.Ticks
	// Learner is true while the follower is recovering, for example after it has lost its disk.
	Learner bool
	Refused raft.Reason
	// Conflicts is true if the follower has committed entries that this leader does not have.
	Conflicts bool
	// Resets counts how often the follower has emptied its log to continue at this leader's first entry.
	Resets   int
	NonVoter bool
	// Answers is true if the follower has answered within Config.ElectionMin, and neither Learner nor Conflicts is set.
	Answers bool
	// CaughtUp is true if the follower has kept up for long enough to be promoted to a voter.
	CaughtUp bool
}

// Committed returns the commit index, limited to the entries that this node has flushed. The next Ready publishes it.
func (c *Core) Committed() raft.Index { return min(c.committed, c.flush.durable) }

// Status returns a snapshot of the core's state.
func (c *Core) Status() Status {
	s := Status{
		SoftState: c.soft(), ID: c.cfg.ID, Vote: c.hard.Vote, First: c.log.Base.Index + 1, Last: c.log.Last,
		Committed: c.Committed(), WaitingReads: len(c.waiting), Counters: c.counters, OtherPeers: c.otherPeers(),
	}
	s.Counters.Retries = c.view.Retries
	if c.role != Leader {
		return s
	}
	s.UnderLease = c.committed >= c.termStart && c.leaseHolds()
	for _, d := range c.peers {
		s.Peers = append(s.Peers, PeerStatus{
			ID: d.ID, State: d.State, Match: d.Match, Next: d.Next, Lag: c.log.Last - d.Match, Commit: d.Commit,
			InflightEntries: d.InflightEntries, InflightBytes: d.InflightBytes,
			Silent: c.now - d.LastAnswer, Learner: d.Learner, Refused: d.Refused, Conflicts: d.Conflicts,
			Resets: d.Resets, NonVoter: d.NonVoter, Answers: c.answers(d), CaughtUp: c.caughtUp(d),
		})
	}
	return s
}
