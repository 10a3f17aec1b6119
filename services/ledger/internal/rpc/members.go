package rpc

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/peer"
)

// Membership shows and changes the members.
type Membership interface {
	// Record returns the newest one of this node.
	Record() *raft.Record
	// ListMembers composes the leader's answer.
	ListMembers(ctx context.Context) (*ledgerv1.ListMembersResponse, error)
	// ChangeMembers checks id and address, makes the change, and returns the committed record.
	ChangeMembers(ctx context.Context, ch consensus.Change) (*raft.Record, error)
	// Enlist prepares this node for a leader that wants to add it, and returns its key.
	Enlist(ctx context.Context, req *ledgerv1.EnlistRequest) (raft.Key, error)
}

var changeKinds = map[ledgerv1.ChangeKind]consensus.ChangeKind{
	ledgerv1.ChangeKind_CHANGE_KIND_ADD: consensus.Add, ledgerv1.ChangeKind_CHANGE_KIND_PROMOTE: consensus.Promote,
	ledgerv1.ChangeKind_CHANGE_KIND_REMOVE: consensus.Remove, ledgerv1.ChangeKind_CHANGE_KIND_UPDATE: consensus.Update,
}

// ListMembers implements LedgerAdminService.
func (s *Admin) ListMembers(
	ctx context.Context, _ *ledgerv1.ListMembersRequest,
) (*ledgerv1.ListMembersResponse, error) {
	list, err := s.operator.ListMembers(ctx)
	if err != nil {
		return nil, s.fail(err)
	}
	return list, nil
}

// ChangeMembers implements LedgerAdminService.
func (s *Admin) ChangeMembers(
	ctx context.Context, req *ledgerv1.ChangeMembersRequest,
) (*ledgerv1.ChangeMembersResponse, error) {
	describeChange(trace.SpanFromContext(ctx), req)
	// Also in mode audit: the address gets this node's token.
	if err := authz.From(ctx).Strict().CheckSuper(); err != nil {
		return nil, err
	}
	if err := s.operator.CheckGroup(req.GetGroup()); err != nil {
		return nil, s.fail(err)
	}
	kind, ok := changeKinds[req.GetKind()]
	if !ok {
		return nil, s.fail(errdefs.Invalid("kind", "%v is none of ADD, PROMOTE, REMOVE and UPDATE", req.GetKind()))
	}
	r, err := s.operator.ChangeMembers(ctx, consensus.Change{
		Kind: kind, BasedOn: raft.Index(req.GetMembersIndex()), ID: raft.NodeID(req.GetId()), Address: req.GetAddress(),
	})
	if err != nil {
		return nil, s.fail(err)
	}
	resp := &ledgerv1.ChangeMembersResponse{Members: peer.EncodeMembers(r), MembersIndex: int64(r.At.Index)}
	if r.Voters() == 2 {
		resp.Warning = "the group has two voters: each append needs both, so it stops when either does"
	}
	return resp, nil
}

// Enlist implements LedgerAdminService.
func (s *Admin) Enlist(ctx context.Context, req *ledgerv1.EnlistRequest) (*ledgerv1.EnlistResponse, error) {
	key, err := s.operator.Enlist(ctx, req)
	if err != nil {
		return nil, s.fail(err)
	}
	return &ledgerv1.EnlistResponse{Key: uint64(key)}, nil
}
