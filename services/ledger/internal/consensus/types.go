package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Start is what the driver found on disk.
type Start struct {
	raft.HardState
	Base      raft.Mark  // the entry before the first one held: {NoIndex, NoTerm}, or where a purge ended
	Runs      []raft.Run // of the entries held, ascending
	Last      raft.Index // last entry held, Base.Index when there is none
	Committed raft.Index // as last published, never above Last; NoIndex when unknown
	Floor     raft.Index // the entries before it are to be purged
	// Records has the record in force at Base, unless the configured members are, and then the records in the log.
	Records []*raft.Record
	// Learned is the last Ready.Learned, which counts in place of Config.Peers; nil: there was none.
	Learned *raft.Record
}

// Role of a member. DLedger's UNKNOWN has no use here.
type Role uint8

// Roles.
const (
	Follower     Role = iota
	PreCandidate      // asks whether it could win; its term has not moved
	Candidate
	Leader
)

func (r Role) String() string {
	return [...]string{"FOLLOWER", "PRE_CANDIDATE", "CANDIDATE", "LEADER"}[r]
}

// SoftState is what an observer may want to see at once; it is not saved.
type SoftState struct {
	Role       Role
	Term       raft.Term
	Leader     raft.NodeID // empty: not known
	Transferee raft.NodeID // empty: no transfer under way
	Voter      bool
	// Contradicts is the leader whose log has other entries where this node has committed ones; empty: none.
	Contradicts raft.NodeID

	Record  *raft.Record // the newest; never nil
	Key     raft.Key
	Removed bool // another member has reported that this one was removed

	Group      raft.Identity
	Generation raft.Generation
	PeersSum   uint64 // as its messages have it
	Blank      bool   // it holds nothing and has promised nothing, so it joins the first leader that reaches it
	Founding   bool   // its generation takes no requests until the founder knows that a quorum has its log
}

// Truncation orders the entry log to remove all entries after Last. With Reset it removes all entries, and the log continues
// after {Last, Term}, which the group has committed and purged.
type Truncation struct {
	Last  raft.Index
	Term  raft.Term
	Reset bool
	// Removed is the number of entries on disk that are removed.
	Removed raft.Index
	// Record is, with Reset, the one in force at Last; nil: the configured members.
	Record *raft.Record
}

// ReadState answers a Read: the data up to Index, once committed here, is at least as new as the moment of the call.
type ReadState struct {
	ID      uint64
	Index   raft.Index
	Refused raft.Reason // OK, or why the read must be repeated
}

// Alarm is an event that should never happen and that an operator must see.
type Alarm struct {
	Reason    raft.Reason
	From      raft.NodeID
	Index     raft.Index
	Committed raft.Index
}

// Ready is the work of one round; see doc.go for the order it must be done in. Slices are valid until Advance.
type Ready struct {
	Learned    *raft.Record    // not nil: the members that the group began with, which are not Config.Peers
	HardState  *raft.HardState // not nil: changed
	Truncation *Truncation     // before Entries
	Entries    []raft.Entry    // to append
	Flush      bool            // sync all entries, these too, and then call Flushed
	Messages   []raft.Message  // may leave once Entries are written
	Promises   []raft.Message  // may leave once HardState and Truncation are synced; their entries are flushed
	Committed  raft.Index
	Reads      []ReadState
	Soft       *SoftState // not nil: changed
	Alarms     []Alarm
}

// Source is where randomness comes from (math/rand/v2.Source).
type Source interface{ Uint64() uint64 }
