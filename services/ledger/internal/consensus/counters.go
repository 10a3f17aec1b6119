package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Counters holds the numbers of events since the core was created.
type Counters struct {
	// Refused counts the refused messages and requests by their reason.
	Refused [raft.NumReasons]uint64
	// Repeated counts the received Appends whose entries were all in the log already.
	Repeated uint64
	// Overlaps counts the received Appends that had both known and new entries.
	Overlaps uint64
	// Elections counts the elections that this node has started, without pre-votes.
	Elections uint64
	// Retries counts the leader's replication messages that were not answered in time.
	Retries uint64
}

// maxAlarms is the most alarms in one Ready. Further ones appear only in the Counters.
const maxAlarms = 16

// refuse counts a refused message. If the reason shows that Raft's guarantees were violated, it also raises an Alarm.
func (c *Core) refuse(r raft.Reason, m *raft.Message) {
	c.counters.Refused[r]++
	if m.FromLeader() && (r == raft.CommittedConflict || r == raft.TruncateCommitted) {
		c.contradicts = m.From
	}
	switch r {
	case raft.OtherLeader, raft.CommittedConflict, raft.TruncateCommitted:
		if len(c.alarms) < maxAlarms {
			c.alarms = append(c.alarms, Alarm{Reason: r, From: m.From, Index: m.Index, Committed: c.committed})
		}
	default:
	}
}
