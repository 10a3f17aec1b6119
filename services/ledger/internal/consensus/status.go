package consensus

import (
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Status is the group as this node sees it.
type Status struct {
	SoftState
	ID           raft.NodeID
	Vote         raft.NodeID
	First, Last  raft.Index // entries held; First is Last+1 when there are none
	Committed    raft.Index
	UnderLease   bool // a leader that may answer reads alone
	WaitingReads int
	OtherPeers   raft.NodeID  // a voter whose members are others, which keeps this node from its vote; empty: none
	Peers        []PeerStatus // leader: its followers
	Counters     Counters
}

// PeerStatus is one follower as its leader sees it.
type PeerStatus struct {
	ID              raft.NodeID
	State           push.State
	Match, Next     raft.Index
	Lag             raft.Index // entries it lacks
	Commit          raft.Index // as it said last
	InflightEntries raft.Index
	InflightBytes   int64
	Silent          raft.Ticks // since it answered as a voter
	Learner         bool       // has not caught up after it lost its disk
	Refused         raft.Reason
	Conflicts       bool // it has committed entries that this leader does not have
	Resets          int  // times that it began anew at this leader's first entry
	NonVoter        bool
	Answers         bool // lately, and with all that it has promised
	CaughtUp        bool // it could be promoted
}

// Committed returns the commit index as far as this node has flushed the entries. The next Ready publishes it.
func (c *Core) Committed() raft.Index { return min(c.committed, c.flush.durable) }

// Status copies what there is to see.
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
