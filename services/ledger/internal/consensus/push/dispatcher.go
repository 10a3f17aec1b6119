package push

import (
	"math"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// State is what a leader does about one follower.
type State uint8

// DLedger's push states. Its fourth, COMMIT, is here the push that Appending makes when only the commit index moved.
const (
	Comparing  State = iota // looks for the last common entry
	Truncating              // removes the follower's own tail
	Appending               // streams entries
)

func (s State) String() string { return [...]string{"COMPARE", "TRUNCATE", "APPEND"}[s] }

// Dispatcher is DLedger's EntryDispatcher: one follower as its leader sees it.
type Dispatcher struct {
	ID       raft.NodeID
	Key      raft.Key
	NonVoter bool // as the newest record has it
	State    State
	Seq      uint64 // number of the exchange, so that late refusals are ignored: every change of state begins a new one

	probe   raft.Mark // Comparing: the entry asked for; Truncating: the last to keep
	reset   bool      // Truncating: begin anew after probe
	nonce   uint64    // incarnation of the follower that named the common entry
	asked   bool
	askedAt raft.Ticks

	Next            raft.Index // to send
	Match           raft.Index // the follower has all up to here; falls when it comes back without
	Acked           raft.Index // the same as a promise of a voter, for the quorum: never falls
	inflight        []batch
	InflightEntries raft.Index // not answered yet
	InflightBytes   int64

	quota    Quota // nil until it first applies
	Needed   bool  // The leader may be waiting for this follower, so no quota applies.
	HeldBack bool  // The last Due has kept entries back because of the quota.

	Commit     raft.Index // as the follower said
	commitSent raft.Index
	commitAt   raft.Ticks
	appendAt   raft.Ticks // of the last Append
	// Busy: the last two Appends were less than CommitDelay apart, and no read on the follower has asked since.
	Busy bool

	LastAnswer raft.Ticks // last answer of a voter
	answeredAt raft.Ticks // last answer to a push
	Learner    bool
	Full       bool        // it had no room for entries in the last round that it answered
	Round      uint64      // last heartbeat round answered
	Lease      raft.Ticks  // when the last heartbeat that was answered had been sent; earlier by what its silence is shorter
	Refused    raft.Reason // by the last answer
	// Conflicts: the follower has committed entries that this leader does not have.
	Conflicts bool

	ProgressAt raft.Ticks // when Match moved last, or the follower lacked nothing or waited for its quota
	progress   raft.Index // Match at that time
	Resets     int        // times that it began anew at the leader's first entry
}

// batch is an Append that was not answered yet.
type batch struct {
	last    raft.Index
	entries raft.Index
	bytes   int64
	sent    raft.Ticks
}

// InflightBatches returns how many Appends were not answered yet.
func (d *Dispatcher) InflightBatches() int { return len(d.inflight) }

// Begin forgets what an earlier leadership knew.
func (d *Dispatcher) Begin(now raft.Ticks, end raft.Mark) {
	*d = Dispatcher{
		ID: d.ID, Key: d.Key, NonVoter: d.NonVoter, Seq: d.Seq, inflight: d.inflight,
		Match: raft.NoIndex, Acked: raft.NoIndex, Commit: raft.NoIndex, commitSent: raft.NoIndex, LastAnswer: now, Lease: math.MinInt64,
		ProgressAt: now, progress: raft.NoIndex,
	}
	d.compare(end)
}

func (d *Dispatcher) enter(s State) {
	d.State, d.asked, d.reset = s, false, false
	d.Seq++
	d.inflight, d.InflightEntries, d.InflightBytes = d.inflight[:0], 0, 0
}

func (d *Dispatcher) compare(at raft.Mark) {
	d.enter(Comparing)
	d.probe = at
}

// ack takes "all up to i is durable here".
func (d *Dispatcher) ack(i raft.Index) {
	d.Match = max(d.Match, i)
	if !d.Learner {
		d.Acked = max(d.Acked, i)
	}
	d.Next = max(d.Next, d.Match+1)
	n := 0
	for n < len(d.inflight) && d.inflight[n].last <= i {
		d.InflightEntries -= d.inflight[n].entries
		d.InflightBytes -= d.inflight[n].bytes
		n++
	}
	d.inflight = d.inflight[:copy(d.inflight, d.inflight[n:])]
}
