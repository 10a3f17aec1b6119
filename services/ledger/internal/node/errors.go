package node

import (
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// retrySoon is the pause that clients are advised to make before they retry after a transient error.
const retrySoon = 50 * time.Millisecond

// These are the errors of this package. Errors of the log are returned unchanged.
var (
	// ErrNotLeader means that the request needs the leader, and was not carried out. The metadata key "leader" names
	// the leader if it is known. When Proposal.Wait returns this error, the outcome is unknown instead: the leadership
	// has ended, and the entries may still be committed.
	ErrNotLeader = errdefs.New(errdefs.FailedPrecondition, "NOT_LEADER", "this node does not lead the group")
	// ErrNoLeader means that this node knows no leader of its group.
	ErrNoLeader = errdefs.New(errdefs.Unavailable, "NO_LEADER", "no leader is known").WithRetry(retrySoon)
	// ErrBusy means that the request was not carried out, because too many requests are waiting.
	ErrBusy = errdefs.New(errdefs.ResourceExhausted, "NODE_BUSY", "too many requests wait for this node").WithRetry(retrySoon)
	// ErrPendingFull means that a proposal was refused, because too many entries are not committed yet. It is DLedger's
	// LEADER_PENDING_FULL.
	ErrPendingFull = errdefs.New(errdefs.ResourceExhausted, "LEADER_PENDING_FULL", "too many entries are not committed yet").WithRetry(retrySoon)
	// ErrTransferring means that the request was refused, because a leadership transfer is in progress. It is DLedger's
	// LEADER_TRANSFERRING.
	ErrTransferring = errdefs.New(errdefs.Unavailable, "LEADER_TRANSFERRING", "leadership is being handed over").WithRetry(retrySoon)
	// ErrTransferFailed means that the target of a transfer did not take over in time, so this node remains the leader.
	// It is DLedger's TAKE_LEADERSHIP_FAILED.
	ErrTransferFailed = errdefs.New(errdefs.Aborted, "TAKE_LEADERSHIP_FAILED",
		"the chosen member did not become the leader in time")
	// ErrRefused means that the core has refused the request for a reason that has no error of its own. The metadata
	// key "why" gives the reason.
	ErrRefused = errdefs.New(errdefs.FailedPrecondition, "REFUSED", "the request cannot be carried out")
	// ErrContradiction means that this node has committed entries that differ from the leader's entries. The node then
	// refuses linearizable reads.
	ErrContradiction = errdefs.New(errdefs.Unavailable, "COMMITTED_CONFLICT",
		"this node has committed entries that differ from the leader's entries").
		WithRemedy("see `tandemctl ledger status`")
	// ErrBootstrapRace means that the bootstrap was refused, because the node had already received a term or entries
	// from a group.
	ErrBootstrapRace = errdefs.New(errdefs.Aborted, "BOOTSTRAP_RACE", "the node joined a group during the bootstrap").
				WithRemedy("no action is needed: the node catches up with that group")
	// ErrFounding means that the request was refused, because an operator has recovered the group from this node's log,
	// and no majority has copied that log yet.
	ErrFounding = errdefs.New(errdefs.Unavailable, "GROUP_INCOMPLETE",
		"the group was recovered from one node, and waits until a majority has copied that node's log").
		WithRetry(retrySoon).
		WithRemedy("move the data folders of all other members aside, and start those members with empty folders")
	// ErrReadLost means that a read was not confirmed in time.
	ErrReadLost = errdefs.New(errdefs.Unavailable, "READ_LOST", "no leader confirmed the read in time").WithRetry(retrySoon)
	// ErrStopped means that the node has stopped. If a failure has stopped it, ErrStopped wraps that failure.
	ErrStopped = errdefs.New(errdefs.Unavailable, "NODE_STOPPED", "the node has stopped")
)

// refusal converts the core's reason for a refusal into an error. r must not be OK.
func refusal(r raft.Reason, leader raft.NodeID) error {
	switch r {
	case raft.NotLeader:
		return notLeader(leader)
	case raft.NoLeader:
		return ErrNoLeader
	case raft.PendingFull:
		return ErrPendingFull
	case raft.CommittedConflict:
		return ErrContradiction
	case raft.Founding:
		return ErrFounding
	case raft.ReadsFull:
		return ErrBusy
	case raft.Transferring:
		return ErrTransferring
	case raft.BadProposal:
		return errdefs.Invalid("entries", "the batch is empty, or an entry has an invalid size")
	case raft.UnknownPeer:
		return errdefs.Invalid("target", "must be a member of the group other than this node")
	default:
		return ErrRefused.With("why", r)
	}
}

func notLeader(leader raft.NodeID) error {
	if leader == "" {
		return ErrNotLeader.WithRetry(retrySoon)
	}
	return ErrNotLeader.With("leader", leader)
}
