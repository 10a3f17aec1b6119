package consensus

import (
	"errors"
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// New returns these errors. Each means that the node must not start.
var (
	ErrConfig = errors.New("consensus: a timeout or limit is out of range, or Config.Random is nil")
	ErrPeers  = errors.New("consensus: the peer list is too long, has an empty or duplicate id, or lacks this node")
	ErrStart  = errors.New("consensus: the saved term, vote, commit index and log are inconsistent")
)

const maxPeers = raft.MaxMembers

// Config configures a Core. All durations and limits must be positive, except that CommitDelay, ThrottlePoint and
// LeaseMargin may be 0.
type Config struct {
	push.Limits

	ID raft.NodeID
	// Peers lists the group's initial members, including this node. A node that has lost its disk may have been
	// restarted with a wrong list, so it adopts its leader's list instead.
	Peers []raft.NodeID
	// Addresses maps each of Peers to its address. The addresses are copied into the first membership record.
	Addresses map[raft.NodeID]string
	// Encode returns the payload of the entry that holds a membership record, or nil if the record is too large. Only
	// membership changes need it.
	Encode func(*raft.Record) []byte
	// Priority ranks the members as leaders, like DLedger's preferredLeaderIds. A leader hands over to a member with a
	// higher priority once that member has caught up. A member that is not listed has the priority 0. All members must
	// have the same map.
	Priority map[raft.NodeID]int

	// ElectionMin and ElectionMax bound the random time for which a follower waits for the leader before it starts an
	// election. A member also refuses to vote for ElectionMin after it has heard from a leader.
	ElectionMin, ElectionMax raft.Ticks
	// Heartbeat is the interval between heartbeats. It must be at most a third of ElectionMin.
	Heartbeat raft.Ticks
	// LeaseMargin allows for clocks that run at different rates: a lease lasts for ElectionMin - LeaseMargin. A margin
	// equal to ElectionMin turns leases off.
	LeaseMargin raft.Ticks
	// TransferTimeout is how long a leader waits for the target of a leadership transfer to take over.
	TransferTimeout raft.Ticks
	// PriorityInterval is how often a leader looks for a member with a higher priority.
	PriorityInterval raft.Ticks

	// MaxTransferLag is the most entries that the target of a leadership transfer may lack when the transfer begins.
	MaxTransferLag raft.Index
	// MaxUncommitted is the most uncommitted entries that a leader may have. It refuses further proposals.
	MaxUncommitted raft.Index
	// MaxPendingBytes is the size of unwritten entries above which proposals and Appends are refused. It thereby limits
	// the entries of one Ready.
	MaxPendingBytes int64
	// MaxEntryBytes is the largest size of an entry, including its header.
	MaxEntryBytes int
	// MaxPendingReads is the most reads that may wait on a leader.
	MaxPendingReads int
	// NoOpBytes is the size in the log of the no-op, the empty entry that a new leader appends first.
	NoOpBytes int

	// Random must be seeded differently at every start, because it also supplies the number that distinguishes one
	// start of the node from another.
	Random Source
}

// DefaultConfig returns a configuration whose times are in milliseconds and suit a local network. Retry,
// TransferTimeout and MaxTransferLag have DLedger's defaults. The limits of batches, of unacknowledged Appends and of
// uncommitted entries are larger than DLedger's.
func DefaultConfig(id raft.NodeID, peers []raft.NodeID, random Source) Config {
	return Config{
		ID: id, Peers: peers, Random: random,
		ElectionMin: 1000, ElectionMax: 2000, Heartbeat: 200, LeaseMargin: 200, TransferTimeout: 1000, PriorityInterval: 10_000,
		MaxTransferLag: 1000,
		Limits: push.Limits{
			Retry: 1000, MaxBatchEntries: 4096, MaxBatchBytes: 128 << 10, MaxInflightEntries: 64 << 10, MaxInflightBytes: 4 << 20, MaxInflightBatches: 256,
			CommitDelay: 2,
		},
		MaxUncommitted: 128 << 10, MaxPendingBytes: 16 << 20, MaxEntryBytes: 4 << 20, MaxPendingReads: 16 << 10, NoOpBytes: 48,
	}
}

func (c *Config) check() error {
	ids := make(map[raft.NodeID]bool, len(c.Peers))
	for _, id := range c.Peers {
		if id == "" || ids[id] {
			return ErrPeers
		}
		ids[id] = true
	}
	if !ids[c.ID] || len(c.Peers) > maxPeers {
		return ErrPeers
	}
	least := min(int64(c.ElectionMin), int64(c.Heartbeat), int64(c.Retry), int64(c.TransferTimeout), int64(c.PriorityInterval),
		int64(c.MaxTransferLag), int64(c.MaxBatchEntries), c.MaxBatchBytes, int64(c.MaxInflightEntries), c.MaxInflightBytes,
		int64(c.MaxInflightBatches), int64(c.MaxUncommitted), c.MaxPendingBytes, int64(c.MaxEntryBytes), int64(c.MaxPendingReads), int64(c.NoOpBytes))
	if least <= 0 || c.ElectionMax <= c.ElectionMin || 3*c.Heartbeat > c.ElectionMin || c.LeaseMargin < 0 || c.LeaseMargin > c.ElectionMin || c.Random == nil {
		return ErrConfig
	}
	return nil
}

// founders returns the initial members, Peers, as a membership record in which all are voters.
func (c *Config) founders() *raft.Record {
	r := &raft.Record{}
	for _, id := range slices.Sorted(slices.Values(c.Peers)) {
		r.Members = append(r.Members, raft.Member{ID: id, Address: c.Addresses[id], Voter: true})
	}
	return r
}
