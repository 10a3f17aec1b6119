package mastership

import (
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// UpstreamLink is the link to the node that this one follows, as Status shows it.
type UpstreamLink struct {
	Address string
	State   replication.LinkState
	// FirstOffset, End and ReadableEnd are the offsets that the upstream has last reported.
	FirstOffset, End, ReadableEnd int64
	// LastAnswerAt is the time of the last answer on the control stream.
	LastAnswerAt time.Time
	// Reason says why the link does not replicate, and Remedy says what to do.
	Reason, Remedy string
	// CannotReachSlave says that the upstream has granted the link without reaching this node, whose acks do not count.
	CannotReachSlave bool
	// ConnectCount counts the links since the start.
	ConnectCount int64
	// BytesDroppedForGood counts the bytes removed from the log since the start and not kept.
	BytesDroppedForGood int64
	// MissedRange is the last range that this node has missed since its start, or the zero value.
	MissedRange MissedLogRange
}

// MissedLogRange is a range that the upstream had removed before this node got it, so it restarted at To.
type MissedLogRange struct {
	From, To   int64
	DetectedAt time.Time
}

// remedyNoHistory is the remedy of ErrNoUpstream where no log has begun.
const remedyNoHistory = "no node that responded has any history: start the one whose config makes it master (brokerRole SYNC_MASTER or ASYNC_MASTER); " +
	"where no config does, `tandemctl promote NODE` makes a node the first master"

// reasonKeyRemoved revokes a link that was opened with a cluster key which the upstream no longer lists. That is a
// planned step of a rotation, after which the slave has another key.
const reasonKeyRemoved = "KEY_REMOVED"

// These errors end or prevent a slave's link to its upstream.
var (
	// ErrHistoryChanged ends the links below a slave whose own history changes.
	ErrHistoryChanged = errdefs.New(errdefs.Aborted, "HISTORY_CHANGED", "this slave follows another history now")
	// ErrNoUpstream says that there is no node to follow.
	ErrNoUpstream = errdefs.New(errdefs.Unavailable, "NO_OPEN_MASTER", "no writable master is known").
			WithRemedy("look at the peers with `tandemctl status`: start the master, or what it waits for; only if it will not come back, " +
			"`tandemctl promote NODE` for the best of the others")
	// ErrTooFewPeers says that too few peers have responded for a node without a promise to follow.
	ErrTooFewPeers = errdefs.New(errdefs.Unavailable, "TOO_FEW_PEERS_HEARD",
		"an empty node follows only after enough of its peers have responded").
		WithRemedy("start more of the nodes in ha.peers, or remove those that are lost for good from that list")
	// ErrLegacyEpochs says that a log with epochs cannot continue under a master that has none.
	ErrLegacyEpochs = errdefs.New(errdefs.FailedPrecondition, "LEGACY_WITH_EPOCHS",
		"this log has had Tandem masters and cannot follow a RocketMQ broker").
		WithRemedy("start with an empty folder, or unset master.legacy")
	// ErrSilent says that the upstream did not answer a Follow in time.
	ErrSilent = errdefs.New(errdefs.Unavailable, "UPSTREAM_SILENT", "the upstream did not answer in time")
	// ErrLinkEnded says that the control stream ended without a reason.
	ErrLinkEnded = errdefs.New(errdefs.Unavailable, "LINK_ENDED", "the upstream ended the link")
	// errCopied ends the link of a starting master that has all it wanted.
	errCopied = errdefs.New(errdefs.Canceled, "COPIED", "the log is copied")
)
