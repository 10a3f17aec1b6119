package node

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// recordRoom is the disk space, in bytes, that is reserved for a membership record. No record is that large.
const recordRoom = 16 << 10

// These errors belong to membership changes. Except after ErrChangeUnknown, the members are unchanged.
var (
	// ErrChangeUnknown means that the new membership record may be in the leader's log, but is not known to be
	// committed.
	ErrChangeUnknown = errdefs.New(errdefs.Unknown, "CHANGE_UNKNOWN", "it is not known whether the members have changed").
				WithRemedy("see `tandemctl ledger member list`")
	// ErrNotEmpty means that the node cannot be added to a group, because it has already been a member of one.
	ErrNotEmpty = errdefs.New(errdefs.FailedPrecondition, "NOT_EMPTY",
		"the node is not empty: it has already been a member of a ledger group").
		WithRemedy("move the node's data folder aside, " +
			"and start the node with an empty folder and without a bootstrap")
)

// changeErrors maps the core's refusals of a membership change to the errors of the API.
var changeErrors = map[error]*errdefs.Error{
	consensus.ErrUnsettled: errdefs.New(errdefs.Unavailable, "CHANGE_PENDING",
		"another change of members or of the leader is under way").WithRetry(retrySoon),
	consensus.ErrOutdated: errdefs.New(errdefs.Aborted, "MEMBERS_CHANGED",
		"the members have changed since they were listed").
		WithRemedy("somebody else may be changing the members: check `tandemctl ledger member list`, and try again"),
	consensus.ErrIDInUse: errdefs.New(errdefs.AlreadyExists, "ID_IN_USE", "a member already has this id").
		WithField("id").WithRemedy("give the new node another selfId, or remove that member first"),
	consensus.ErrAddressInUse: errdefs.New(errdefs.AlreadyExists, "ADDRESS_IN_USE", "another member has this address").
		WithField("address").WithRemedy("remove that member first"),
	consensus.ErrNoMember: errdefs.New(errdefs.NotFound, "NO_SUCH_MEMBER", "no member has this id").WithField("id"),
	consensus.ErrIsVoter:  errdefs.New(errdefs.FailedPrecondition, "ALREADY_VOTER", "the member is a voter already"),
	consensus.ErrBehind: errdefs.New(errdefs.FailedPrecondition, "MEMBER_BEHIND", "the member has not caught up").
		WithRemedy("wait until the member has caught up; `tandemctl ledger member list` shows its progress"),
	consensus.ErrTooMany: errdefs.New(errdefs.FailedPrecondition, "TOO_MANY_MEMBERS",
		"a group can have at most 15 members, and their list must fit into one data file of the log"),
	consensus.ErrNoMajority: errdefs.New(errdefs.FailedPrecondition, "NO_MAJORITY",
		"the change would leave too few working voters to form a majority").
		WithRemedy("first repair or remove the members that are down, have a full disk, or lag behind; " +
			"see `tandemctl ledger member list`"),
}

// CheckChange returns the error that ChangeMembers would return now. It returns consensus.ErrIsLeader if the change
// removes this node, and the only obstacle is that the node is the leader.
func (n *Node) CheckChange(ctx context.Context, ch consensus.Change) error {
	c := n.newCall(callCheckChange)
	c.change = ch
	return n.finish(ctx, c)
}

// ChangeMembers changes the members of the group, and returns the new membership record once it is committed. It must
// be called on the leader.
func (n *Node) ChangeMembers(ctx context.Context, ch consensus.Change) (*raft.Record, error) {
	c := n.newCall(callChange)
	c.change = ch
	if err := n.do(ctx, c); err != nil {
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			return nil, ErrChangeUnknown.Wrap(err)
		}
		return nil, n.ended(ctx, c, err)
	}
	record, mark := c.record, c.mark
	n.free(c)
	if err := mark.Wait(ctx, int64(record.At.Index)); err != nil {
		return nil, ErrChangeUnknown.With("why", err)
	}
	return record, nil
}

// Enlist prepares an empty node for being added to a group. It returns the node's key, a random number that sets the
// node apart from earlier members with the same id. The key is durable when Enlist returns.
func (n *Node) Enlist(ctx context.Context, group raft.Identity, g raft.Generation) (raft.Key, error) {
	c := n.newCall(callEnlist)
	c.hard.Group, c.hard.Generation = group, g
	if err := n.do(ctx, c); err != nil {
		return 0, n.ended(ctx, c, err)
	}
	defer n.free(c)
	return c.hard.Key, nil
}

// change is the part of CheckChange and ChangeMembers that runs on the goroutine that owns the core.
func (n *Node) change(now raft.Ticks, c *call) error {
	err := n.core.CheckChange(now, c.change)
	if err == nil && c.kind == callChange {
		if err = n.reserve(1, recordRoom); err == nil {
			c.record, err = n.core.ChangeMembers(now, c.change)
		}
		if err == nil {
			c.mark = n.inEpoch(c.record.At.Term)
		}
	}
	if errors.Is(err, consensus.ErrNotLeader) {
		return notLeader(n.Soft().Leader)
	}
	for refusal, e := range changeErrors {
		if errors.Is(err, refusal) {
			return e.With("id", c.change.ID)
		}
	}
	return err
}

// enlist is the part of Enlist that runs on the goroutine that owns the core.
func (n *Node) enlist(now raft.Ticks, c *call) error {
	var ok bool
	if c.hard, ok = n.core.Enlisted(c.hard.Group, c.hard.Generation); !ok {
		return ErrNotEmpty.With("term", c.hard.Term).With("last", n.core.Status().Last)
	}
	return n.begin(now, c.hard)
}
