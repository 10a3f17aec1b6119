package node

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// recordRoom is more than any record takes, bytes.
const recordRoom = 16 << 10

// Errors of changes of members. Except for ErrChangeUnknown, nothing was changed.
var (
	// ErrChangeUnknown says that the record is in the leader's log, and is not known to be committed.
	ErrChangeUnknown = errdefs.New(errdefs.Unknown, "CHANGE_UNKNOWN", "it is not known whether the members have changed").
				WithRemedy("see `tandemctl ledger member list`")
	// ErrNotEmpty says that the node cannot be added to a group.
	ErrNotEmpty = errdefs.New(errdefs.FailedPrecondition, "NOT_EMPTY", "the node has taken part in a group already").
			WithRemedy("keep its folder, and start it with an empty one and no bootstrap")
)

// changeErrors are the core's refusals in the words of the API.
var changeErrors = map[error]*errdefs.Error{
	consensus.ErrUnsettled: errdefs.New(errdefs.Unavailable, "CHANGE_PENDING",
		"another change of members or of the leader is under way").WithRetry(retrySoon),
	consensus.ErrOutdated: errdefs.New(errdefs.Aborted, "MEMBERS_CHANGED",
		"the members have changed since they were listed").
		WithRemedy("is somebody else changing them? See `tandemctl ledger member list`"),
	consensus.ErrIDInUse: errdefs.New(errdefs.AlreadyExists, "ID_IN_USE", "a member has this id").
		WithField("id").WithRemedy("give the new node another selfId, or remove that member first"),
	consensus.ErrAddressInUse: errdefs.New(errdefs.AlreadyExists, "ADDRESS_IN_USE", "another member has this address").
		WithField("address").WithRemedy("remove that member first"),
	consensus.ErrNoMember: errdefs.New(errdefs.NotFound, "NO_SUCH_MEMBER", "no member has this id").WithField("id"),
	consensus.ErrIsVoter:  errdefs.New(errdefs.FailedPrecondition, "ALREADY_VOTER", "the member is a voter already"),
	consensus.ErrBehind: errdefs.New(errdefs.FailedPrecondition, "MEMBER_BEHIND", "the member has not caught up").
		WithRemedy("`tandemctl ledger member list` shows how far it is"),
	consensus.ErrTooMany: errdefs.New(errdefs.FailedPrecondition, "TOO_MANY_MEMBERS",
		"a group has 15 members at most, and their list must fit into a file of entries"),
	consensus.ErrNoMajority: errdefs.New(errdefs.FailedPrecondition, "NO_MAJORITY",
		"the voters that take entries would be no majority after the change").
		WithRemedy("first mend or remove the members that are silent, full or behind: `tandemctl ledger member list`"),
}

// CheckChange returns the error that ChangeMembers would return now. consensus.ErrIsLeader: nothing is against the
// removal of this node, except that it leads.
func (n *Node) CheckChange(ctx context.Context, ch consensus.Change) error {
	c := n.newCall(callCheckChange)
	c.change = ch
	return n.finish(ctx, c)
}

// ChangeMembers makes a change on the leader, and returns the new record when it is committed.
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

// Enlist makes an empty node ready to be added to a group, durably, and returns its key.
func (n *Node) Enlist(ctx context.Context, group raft.Identity, g raft.Generation) (raft.Key, error) {
	c := n.newCall(callEnlist)
	c.hard.Group, c.hard.Generation = group, g
	if err := n.do(ctx, c); err != nil {
		return 0, n.ended(ctx, c, err)
	}
	defer n.free(c)
	return c.hard.Key, nil
}

// change serves CheckChange and ChangeMembers.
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

// enlist prepares the node for being added.
func (n *Node) enlist(now raft.Ticks, c *call) error {
	var ok bool
	if c.hard, ok = n.core.Enlisted(c.hard.Group, c.hard.Generation); !ok {
		return ErrNotEmpty.With("term", c.hard.Term).With("last", n.core.Status().Last)
	}
	return n.begin(now, c.hard)
}
