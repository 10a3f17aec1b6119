package app

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

// Errors of a bootstrap.
var (
	errGroupExists = errdefs.New(errdefs.FailedPrecondition, "GROUP_EXISTS",
		"a node is not empty: it has already been a member of a ledger group; nothing was changed").
		WithRemedy("a node that lost its disk needs no bootstrap: start it, and it copies the log from the others")
	errClaimed = errGroupExists.WithMsg("a node of an existing group takes it for a member; nothing was changed").
			WithRemedy("to keep that group's entries see `ledger recover -h`; to give them up, stop its nodes first")
	errWrongMember = errdefs.New(errdefs.FailedPrecondition, "WRONG_MEMBER",
		"another node answers at the address of a member; nothing was changed").
		WithRemedy("compare selfId and group there with `peers` here")
	errTwoBootstraps = errGroupExists.WithMsg("another bootstrap has made the node a voter; it has no entries").
				WithRemedy("start it with an empty folder")
)

// Self implements rpc.Operator.
func (a *app) Self() raft.NodeID { return raft.NodeID(a.cfg.SelfID) }

// Bootstrap implements rpc.Operator.
func (a *app) Bootstrap(ctx context.Context) (made []raft.NodeID, id uint64, err error) {
	if id, err = a.allEmpty(ctx); err != nil {
		return nil, 0, err
	}
	if id != 0 {
		if id, err = a.agreeOnID(ctx, id); err != nil {
			return nil, 0, err
		}
	}
	same := func(got uint64, err error) error {
		if err == nil && got != id {
			return errTwoBootstraps
		}
		return err
	}
	made, err = a.everyOther(ctx, func(ctx context.Context, _ raft.NodeID, c ledgerv1.LedgerAdminServiceClient) error {
		return same(a.bootstrapAt(ctx, c, id))
	})
	if err == nil || len(made) > 0 {
		if own := same(a.BootstrapSelf(ctx, id)); own == nil {
			made = append(made, a.Self())
		} else if !isNotEmpty(own) {
			err = errors.Join(err, own)
		}
	}
	if err == nil {
		a.env.Logger.Info("a new group was begun", slog.Any("members", made))
	}
	return made, id, err
}

// agreeOnID bootstraps the first member, which keeps the first id that it gets. So bootstraps that run at the same
// time make one group.
func (a *app) agreeOnID(ctx context.Context, id uint64) (_ uint64, err error) {
	first := a.cfg.ids()[0]
	if first == a.Self() {
		id, err = a.BootstrapSelf(ctx, id)
	} else {
		err = a.dial(a.cfg.members[first], func(conn *grpc.ClientConn) (err error) {
			id, err = a.bootstrapAt(ctx, ledgerv1.NewLedgerAdminServiceClient(conn), id)
			return err
		})
	}
	switch {
	case isNotEmpty(err):
		return 0, errGroupExists.With("member", first)
	case err != nil:
		return 0, ofMember(first, a.cfg.members[first], err)
	}
	return id, nil
}

func (a *app) bootstrapAt(ctx context.Context, c ledgerv1.LedgerAdminServiceClient, id uint64) (uint64, error) {
	req := &ledgerv1.BootstrapRequest{NodeOnly: true, GroupId: id}
	for _, member := range a.cfg.ids() {
		req.Members = append(req.Members, string(member))
	}
	resp, err := c.Bootstrap(ctx, req)
	return resp.GetGroupId(), err
}

// BootstrapSelf implements rpc.Operator.
func (a *app) BootstrapSelf(ctx context.Context, id uint64) (uint64, error) {
	if term := a.node.Soft().Term; term != 0 || a.log.Last() != raft.NoIndex {
		return 0, entrylog.ErrNotEmpty.With("last", a.log.Last()).With("term", term)
	}
	if by := a.claimedBy(); by != "" {
		return 0, errClaimed.With("claimed_by", by)
	}
	return a.node.Bootstrap(ctx, id)
}

// isNotEmpty: the first members of a new group were faster. This one catches up, as one does that was added empty.
func isNotEmpty(err error) bool {
	reason := errdefs.ReasonOf(err)
	return reason == entrylog.ErrNotEmpty.Reason || reason == node.ErrBootstrapRace.Reason
}

// allEmpty asks all members whether they are who they should be and hold anything, and returns an id for their group.
func (a *app) allEmpty(ctx context.Context) (uint64, error) {
	own, err := a.Status(ctx)
	if err == nil {
		err = a.checkEmpty(a.Self(), own)
	}
	if err != nil {
		return 0, err
	}
	var mu sync.Mutex
	all := []*ledgerv1.StatusResponse{own}
	_, err = a.everyOther(ctx, func(ctx context.Context, id raft.NodeID, c ledgerv1.LedgerAdminServiceClient) error {
		st, err := c.Status(ctx, &ledgerv1.StatusRequest{})
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, st)
		return a.checkEmpty(id, st)
	})
	return newGroupID(all), err
}

// checkEmpty refuses a node that cannot be this member of a new group.
func (a *app) checkEmpty(id raft.NodeID, st *ledgerv1.StatusResponse) error {
	sameID := func(m *ledgerv1.Member, id raft.NodeID) bool { return m.GetId() == string(id) }
	switch {
	case st.GetId() != string(id) || st.GetGroup() != a.cfg.Group:
		return errWrongMember.With("got", st.GetId()).With("got_group", st.GetGroup())
	case st.GetTerm() != 0 || st.GetLastIndex() != int64(raft.NoIndex):
		return errGroupExists.With("member", id).With("term", st.GetTerm()).With("last", st.GetLastIndex())
	case st.GetKey() != 0:
		return errGroupExists.WithMsg("it waits to be added to another group; nothing was changed").With("member", id).
			WithRemedy("start it with an empty folder")
	case st.GetClaimedBy() != "":
		return errClaimed.With("member", id).With("claimed_by", st.GetClaimedBy())
	case len(st.GetMembers()) > 0 && !slices.EqualFunc(st.GetMembers(), a.cfg.ids(), sameID):
		return errdefs.Invalid("members", "its `peers` names other members than %v", a.cfg.ids()).
			WithRemedy("`peers` must be the same on all of them")
	}
	return nil
}

// newGroupID returns the id of an interrupted bootstrap, or a new one. It is 0 if a member cannot take one, or may
// be electing without one: the first leader then draws it.
func newGroupID(all []*ledgerv1.StatusResponse) uint64 {
	begun, fresh := uint64(0), rand.Uint64()|1
	for _, st := range all {
		switch {
		case st.GetVoter() && st.GetGroupIdSettled():
			begun = st.GetGroupId()
		case st.GetVoter() || st.GroupId == nil:
			fresh = 0
		}
	}
	return cmp.Or(begun, fresh)
}
