package snapshot

import (
	"cmp"
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/position"
)

// Snapshot is the encoded state of all groups, with the head of its last record. It does not change once it is written.
// The zero value stands for no snapshot.
type Snapshot struct {
	// Version is the time at which a leader took the snapshot, or a little more so that versions grow. An acting master
	// keeps the version that it began with, because it has learned nothing newer from a leader.
	Version int64
	// TakenAt is the time of the snapshot in ms since 1970. In an acting master's snapshot it is above the version.
	TakenAt int64
	// Epochs ends with the epoch in which the snapshot was taken.
	Epochs epochs.History
	// IsFinal says that the coordinator changed nothing after this snapshot.
	IsFinal bool
	// LastDeliveryID is the last delivery number that the coordinator had used.
	LastDeliveryID uint64
	// EmptyEpochIssuers has the epochs whose receipts count although the epoch history lacks them, because they wrote
	// no message.
	EmptyEpochIssuers map[int64]ReceiptIssuer
	// LastTruncation and TruncationChain describe the last truncation of the log, and the earlier truncations.
	LastTruncation  position.LastTruncation
	TruncationChain position.TruncationChain
	// Locks has the locks of classic consumers. Only a final snapshot has them.
	Locks *Locks
	// UptimeMs is the time since the coordinator's start, in ms.
	UptimeMs int64
	// Data is a base and the records after it. The next snapshot appends to this slice, so only the newest snapshot may
	// be extended.
	Data []byte

	baseSize int // the length of the base in Data
}

// ReceiptIssuer is an epoch whose receipts may count.
type ReceiptIssuer struct {
	SigningKey   uint64 // seals the receipts
	SharedLogEnd int64  // below this offset, the epoch's log is the present log
}

// Locks are the queues that classic consumers have locked.
type Locks struct {
	// RecoveryLeftMs is for how many ms a client may still hold a lock that is not listed, after a crash.
	RecoveryLeftMs int64
	Held           []Lock
}

// Lock is a client's lock on a queue. Without a client id, it says that the queue is known to be free.
type Lock struct {
	Group, Topic      string
	QueueID           int32
	ClientID, Address string
	SinceRenewalMs    int64 // ms since the last renewal
}

// The highest values of Locks.RecoveryLeftMs and Lock.SinceRenewalMs that the nodes of all releases read.
const (
	MaxLockRecovery = 35_000
	MaxLockAge      = 60_000
)

// Epoch returns the epoch in which the snapshot was taken.
func (s *Snapshot) Epoch() int64 { return s.Epochs.Last().Epoch }

// IsNewerThan reports whether the snapshot exists, and is later than an epoch and a version.
func (s *Snapshot) IsNewerThan(epoch, version int64) bool {
	return s.Data != nil && cmp.Or(cmp.Compare(s.Epoch(), epoch), cmp.Compare(s.Version, version)) > 0
}

// Compare orders snapshots by how much they know of what leaders have done, and then by their age. A copy that was
// saved in an earlier format knows less than its original.
func (s *Snapshot) Compare(other *Snapshot) int {
	return cmp.Or(cmp.Compare(s.Epoch(), other.Epoch()), cmp.Compare(s.Version, other.Version),
		cmp.Compare(s.TakenAt, other.TakenAt), cmp.Compare(s.format(), other.format()))
}

// IsFromActingMaster reports whether an acting master has taken the snapshot.
func (s *Snapshot) IsFromActingMaster() bool { return s.TakenAt > s.Version }

// SettledUpToStamp returns the number by which callers know which of their settlements the snapshot contains. It grows
// with each snapshot of a leader or an acting master.
func (s *Snapshot) SettledUpToStamp() int64 { return max(s.Version, s.TakenAt) }

// IsOfEarlierEpochIn reports whether the snapshot is from an earlier epoch of a log, and not from a divergent master's
// epoch with the same number. An epoch history drops an epoch without messages. Such an epoch looks like a divergent
// master's if it has begun with a truncation.
func (s *Snapshot) IsOfEarlierEpochIn(log epochs.History) bool {
	own, last := s.Epochs.Last(), log.Last()
	return own.Epoch < last.Epoch &&
		(slices.Contains(log, own) || own.Start == last.Start && own.ID != s.LastTruncation.ID)
}
