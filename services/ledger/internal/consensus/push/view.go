package push

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Limits bound the pushes to one follower.
type Limits struct {
	Retry              raft.Ticks // a push that is not answered by then is repeated
	MaxBatchEntries    int        // in one Append
	MaxBatchBytes      int64      //
	MaxInflightEntries int        // not answered yet
	MaxInflightBytes   int64      //
	MaxInflightBatches int        //
	// CommitDelay is how long a new commit index waits for an Append to carry it, while Appends follow each other that
	// closely. A COMMIT and its answer cost as much as an Append of one entry. 0: it is sent at once.
	CommitDelay raft.Ticks
	// NewQuota makes the quota of a follower that lacks more than ThrottlePoint bytes. If it is nil, there is none.
	NewQuota      func() Quota
	ThrottlePoint int64
}

// Log is what is asked of the entry log, which holds all entries up to the last Advance.
type Log interface {
	// Extent returns how many entries from first to last, at most maxEntries, take together at most maxBytes, and the bytes
	// they take. The first is counted whatever its size.
	Extent(first, last raft.Index, maxEntries int, maxBytes int64) (count int, bytes int64)
	// Distance returns the bytes from the start of entry first to the end of entry last, or 0 if it cannot read them now.
	Distance(first, last raft.Index) int64
}

// View is the leader as its dispatchers see it, and where they put what they send.
type View struct {
	Self        raft.NodeID
	Term        raft.Term
	Group       raft.Identity
	Generation  raft.Generation
	PeersSum    uint64
	Key         raft.Key
	RecordIndex raft.Index   // of the newest record
	BaseRecord  *raft.Record // in force at the base; nil: the configured members
	Now         raft.Ticks
	Log         *raft.Lineage
	Committed   raft.Index
	Limits      *Limits
	Silence     raft.Ticks   // that the lease is reckoned with
	Store       Log          // entries up to Written
	Written     raft.Index   //
	Pending     []raft.Entry // entries behind it, which are being saved
	Out         []raft.Message
	Delayed     bool   // a COMMIT waits for CommitDelay, or an APPEND for its quota
	Retries     uint64 // pushes that were not answered in time
}

func (v *View) send(to *Dispatcher, m raft.Message) {
	m.From, m.To, m.Term, m.Generation = v.Self, to.ID, v.Term, v.Generation
	m.FromKey, m.ToKey, m.RecordIndex = v.Key, to.Key, v.RecordIndex
	m.Group, m.PeersSum = v.Group, v.PeersSum
	v.Out = append(v.Out, m)
}

// mark is the leader's entry at i, or its last one.
func (v *View) mark(i raft.Index) raft.Mark {
	if t, ok := v.Log.Term(i); ok && i < v.Log.Last {
		return raft.Mark{Index: i, Term: t}
	}
	return v.Log.End()
}
