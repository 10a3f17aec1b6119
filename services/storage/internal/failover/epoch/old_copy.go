package epoch

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// A node that starts from a snapshot of its disk has forgotten messages and promises, and cannot know that by itself.
// So each node saves a new stamp when it has started, and from time to time while its log grows. Its peers remember the
// last one. A node that is shown a stamp of its own that its disk lacks runs on an old copy.

// ReasonOldCopy says that a slave keeps its log, because its master runs on an old copy of its data directory.
const ReasonOldCopy = "OLD_COPY"

// RemedyOldCopy is the remedy of ReasonOldCopy.
const RemedyOldCopy = "the master has started from an old copy of its data directory, and lacks messages that its " +
	"slave has. To keep them, run `tandemctl promote NODE --force` for that slave, which moves what the master has " +
	"stored since to its rollback/. To keep the master's log instead, start the slave once with allowDataLoss"

const (
	// A stamp is the time in milliseconds at which a run began, followed by a counter of so many bits.
	stampCounterBits = 20
	// maxRuns is how many runs a node remembers.
	maxRuns = 64
)

// Stamps is what a node, or a witness for one pair, saves to recognise old copies. Values are shared, so Runs and Seen
// are replaced and never changed.
type Stamps struct {
	// Runs has the last stamp of each run of the process that has met a peer, the oldest first.
	Runs []int64 `json:"runs"`
	// Floor is the lowest stamp that proves anything. Lower ones are forgotten, or from before the node was rebuilt.
	Floor int64 `json:"floor"`
	// Led is the start of the last process that has written to the log as its master, as a stamp.
	Led int64 `json:"led"`
	// LedFrom is the log offset at which that process began to write. If earlier such processes have met no peer, it
	// is the offset of the first one.
	LedFrom int64 `json:"ledFrom"`
	// OldCopyFrom is the lowest StampNote.DivergedAt of a peer, until this node is in step again.
	OldCopyFrom *int64 `json:"oldCopyFrom,omitempty"`
	// Seen has the last stamps of the other nodes of the log LogID, by node id or WitnessStampKey.
	LogID uint64          `json:"logId"`
	Seen  map[int64]int64 `json:"seen"`
}

// StampNote is the part of Stamps that a request or an answer carries. The zero value stands for none.
type StampNote struct {
	// LogID is the id of the first epoch of the sender's log.
	LogID uint64
	Own   int64
	Seen  map[int64]int64
	// Diverged says that the answering node runs on an old copy, and has written to its log as a master since.
	// DivergedAt is then the log offset at which it began to write.
	Diverged   bool
	DivergedAt int64
	// Checked tells a witness which of the stamps that it has seen of the caller has been checked, and may be replaced.
	Checked int64
}

// WitnessStampKey stands for the witness that has this record, in place of a node id.
func WitnessStampKey(recordID uint64) int64 { return -1 - int64(recordID>>1) }

// StampAt returns the lowest stamp of a run that begins at this time.
func StampAt(t time.Time) int64 { return t.UnixMilli() << stampCounterBits }

// IsSameRun reports whether two stamps are of one run.
func IsSameRun(a, b int64) bool { return a>>stampCounterBits == b>>stampCounterBits }

// Own returns the newest stamp, or 0.
func (s Stamps) Own() int64 {
	if len(s.Runs) == 0 {
		return 0
	}
	return s.Runs[len(s.Runs)-1]
}

// Lacks reports whether a stamp that a peer has seen of this node proves that the node runs on an old copy.
func (s Stamps) Lacks(seen int64) bool { return allEnabled.lacksStamp(s, seen) }

func (w disabledRules) lacksStamp(s Stamps, seen int64) bool {
	covers := func(last int64) bool { return IsSameRun(last, seen) && seen <= last }
	return seen > 0 && seen >= s.Floor && !slices.ContainsFunc(s.Runs, covers) && w.enabled(ruleOldCopy)
}

// Advanced returns s with a higher stamp. The first one of a process must begin a run, or a copy would repeat the
// stamps that its original has made.
func (s Stamps) Advanced(now time.Time, beginsRun bool) Stamps {
	last := s.Own()
	s.Runs = slices.Clone(s.Runs)
	if !beginsRun && last >= s.Floor && IsSameRun(last, last+1) {
		s.Runs[len(s.Runs)-1]++
		return s
	}
	next := (max(last, s.Floor)>>stampCounterBits + 1) << stampCounterBits
	if s.Runs = append(s.Runs, max(next, StampAt(now))); len(s.Runs) > maxRuns {
		s.Floor, s.Runs = max(s.Floor, s.Runs[0]+1), s.Runs[1:]
	}
	return s
}

// Rebuilt returns the stamps of a node that counts as new from now on, so that no earlier stamp matters, nor seen.
func (s Stamps) Rebuilt(now time.Time, seen int64) Stamps {
	s.Floor = max(s.Floor, StampAt(now), seen+1)
	return s
}

// WithLed returns s for a process that began at a stamp, and has written to the log as its master from an offset on.
func (s Stamps) WithLed(began, from int64) Stamps {
	if s.Led <= s.Own() { // Otherwise no peer has seen what the last such process has written.
		s.LedFrom = from
	}
	s.Led = began
	return s
}

// WithSeen returns s with the stamp of another node of a log. A new witness replaces the previous one.
func (s Stamps) WithSeen(logID uint64, id, stamp int64) Stamps {
	seen := map[int64]int64{id: stamp}
	for other, old := range s.Note(logID).Seen {
		if other >= 0 || id >= 0 || other == id {
			seen[other] = max(seen[other], old)
		}
	}
	s.LogID, s.Seen = logID, seen
	return s
}

// Note returns what a node with this log sends.
func (s Stamps) Note(logID uint64) StampNote {
	if logID != s.LogID {
		s.Seen = nil
	}
	return StampNote{LogID: logID, Own: s.Own(), Seen: s.Seen}
}

// AfterOldCopy returns the lineage of a node that has forgotten what it has promised and confirmed since an earlier
// state. Like an empty node, it counts for no quorum and asks its peers before it follows. Its log stays.
func AfterOldCopy(l Lineage) Lineage {
	l.LacksHistory, l.WasWritable, l.Membership = true, false, Membership{}
	l.Promised, l.CandidateEpoch, l.GroupAcks = epochs.Key{}, epochs.Key{}, RequiredAcks{}
	return l
}

// isOldCopy reports whether the node is as AfterOldCopy has left it.
func (h PeerState) isOldCopy() bool {
	return h.LacksHistory && !h.hasNoEpochs() && h.Promised.Number == 0
}

// oldCopiesText names the nodes that run on old copies, for the beginning of a remedy.
func oldCopiesText(nodes []PeerState) string {
	var text strings.Builder
	for _, h := range nodes {
		if h.isOldCopy() {
			fmt.Fprintf(&text, "node %d has started from an old copy of its data directory, and counts as empty: ",
				h.NodeID)
		}
	}
	return text.String()
}

// peerHasMoreOfEpoch reports whether a peer has more of this node's last epoch. A master that has stopped cleanly has
// all of its epoch, so it runs on an old copy then.
func (s LeadFacts) peerHasMoreOfEpoch() bool {
	return slices.ContainsFunc(s.Peers, func(h PeerState) bool {
		return h.Epochs.Last() == s.Lineage.Epochs.Last() && h.End > s.End
	})
}

// IsAheadOfMaster reports whether the slave has more of an epoch than the master that serves it. A master that may have
// lost bytes begins a new epoch, so this one runs on an old copy.
func (o SlaveState) IsAheadOfMaster(a FollowAnswer) bool {
	return a.WritableMaster && a.Epochs.Last() == o.Lineage.Epochs.Last() && o.End > a.End
}

// MayMissRound reports whether a node that has forgotten its promises could follow the old master while a candidate
// still counts on one of them. The peers that have responded may all promise only later. In a group of up to three
// nodes, the node waits for all peers anyway.
func MayMissRound(peers []PeerState, n int) bool {
	isCandidate := func(h PeerState) bool { return h.Ballot.CandidateEpoch != 0 }
	return n > 3 && (len(peers) < n-1 || slices.ContainsFunc(peers, isCandidate))
}
