package accounts

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/internal/rights/follow"
)

// WhoAmI implements RightsService.
func (k *Service) WhoAmI(ctx context.Context, _ *configsyncv1.WhoAmIRequest) (*configsyncv1.WhoAmIResponse, error) {
	id := authz.From(ctx).Identity()
	if id == nil { // it was removed a moment ago
		return nil, rights.ErrBadCredentials
	}
	resp := &configsyncv1.WhoAmIResponse{
		Mode:    k.guard.Mode(),
		Account: &configsyncv1.Account{Name: id.Name(), Super: id.IsSuper()},
	}
	if d := k.guard.Document(); d != nil {
		if a, err := d.Account(id.Name()); err == nil {
			resp.Account = accountToProto(a)
		}
	}
	return resp, nil
}

// ListAccounts implements RightsService.
func (k *Service) ListAccounts(
	_ context.Context, req *configsyncv1.ListAccountsRequest,
) (*configsyncv1.ListAccountsResponse, error) {
	d := k.guard.Document()
	if d == nil {
		return nil, rights.ErrNotLoaded
	}
	resp := &configsyncv1.ListAccountsResponse{Version: versionToProto(d.Version)}
	for i := range d.Accounts {
		if a := &d.Accounts[i]; req.GetName() == "" || a.Name == req.GetName() {
			resp.Accounts = append(resp.Accounts, accountToProto(a))
		}
	}
	return resp, nil
}

// ExportRights implements RightsService.
func (k *Service) ExportRights(
	context.Context, *configsyncv1.ExportRightsRequest,
) (*configsyncv1.ExportRightsResponse, error) {
	d, file := k.local.Current()
	if d == nil {
		return nil, rights.ErrNotLoaded
	}
	return &configsyncv1.ExportRightsResponse{Document: file, Version: versionToProto(d.Version)}, nil
}

// ExplainRight implements RightsService.
func (k *Service) ExplainRight(
	ctx context.Context, req *configsyncv1.ExplainRightRequest,
) (*configsyncv1.ExplainRightResponse, error) {
	caller, name := authz.From(ctx), req.GetAccount()
	caller.Checks()
	if name == "" {
		name = caller.Name()
	} else if name != caller.Name() {
		if err := caller.CheckSuper(); err != nil {
			return nil, err
		}
	}
	action, on, from, err := parseExplainRequest(req)
	d := k.guard.Document()
	if err != nil {
		return nil, err
	} else if d == nil {
		return nil, rights.ErrNotLoaded
	}
	a := &rights.Account{Name: name, Super: true}
	if name != rights.RootName && name != rights.NodeName {
		if a, err = d.Account(name); err != nil {
			return nil, err
		}
	}
	resp := explain(a, rights.IdentityOf(a).Decide(from, action, on), on)
	resp.Version = versionToProto(d.Version)
	return resp, nil
}

func parseExplainRequest(
	req *configsyncv1.ExplainRightRequest,
) (action rights.Action, on rights.Resource, from netip.Addr, err error) {
	if action, err = rights.ParseActions(req.GetAction()); err != nil {
		return action, on, from, err
	}
	if action&(action-1) != 0 {
		return action, on, from, errdefs.Invalid("action", "%v is more than one action", action).WithRemedy("ask for each")
	}
	if on, err = rights.ParseResource(req.GetResource()); err != nil {
		return action, on, from, err
	}
	if on.Kind == rights.AnyKind || on.Name[len(on.Name)-1] == '*' {
		return action, on, from, errdefs.Invalid("resource", "%v is a pattern", on).
			WithRemedy("name one, such as Topic:orders")
	}
	if ip := req.GetSourceIp(); ip != "" {
		if from, err = netip.ParseAddr(ip); err != nil {
			err = errdefs.Invalid("source_ip", "%q is not an IP address", ip)
		}
	}
	return action, on, from, err
}

func explain(a *rights.Account, d rights.Decision, asked rights.Resource) *configsyncv1.ExplainRightResponse {
	resp := &configsyncv1.ExplainRightResponse{Account: a.Name, Allowed: d.Allowed && !a.Disabled}
	switch {
	case a.Disabled:
		resp.Explanation = "the account is disabled"
		return resp
	case a.Super:
		resp.Explanation = "the account is Super"
	case d.Rule != nil:
		resp.Rule, resp.Explanation = ruleToProto(*d.Rule), fmt.Sprintf("the most specific rule is %q", d.Rule.String())
	default:
		resp.Explanation = "no rule matches"
	}
	if d.Resource != asked {
		resp.Explanation = fmt.Sprintf("it takes %v on %v, and %s", d.Action, d.Resource, resp.Explanation)
	}
	if e := errdefs.As(d.Err(a.Name)); e != nil {
		resp.Remedy = e.Remedy
	}
	return resp
}

// actorOf returns whom the audit log names for a call.
func actorOf(ctx context.Context, named *configsyncv1.Actor) (*configsyncv1.Actor, error) {
	caller := authz.From(ctx)
	if named != nil {
		return named, caller.CheckNode()
	}
	actor := &configsyncv1.Actor{Account: caller.Name()}
	if from, _ := authz.PeerOf(ctx); from.IsValid() {
		actor.Address = from.String()
	}
	return actor, nil
}

// ChangeRights implements RightsService.
func (k *Service) ChangeRights(
	ctx context.Context, req *configsyncv1.ChangeRightsRequest,
) (*configsyncv1.ChangeRightsResponse, error) {
	actor, err := actorOf(ctx, req.GetOnBehalfOf())
	if err != nil {
		return nil, err
	}
	if _, leads := k.Home(); !leads {
		on := proto.CloneOf(req)
		on.OnBehalfOf, on.Forwarded = actor, true
		return forward(ctx, k, req.GetForwarded(), configsyncv1.RightsServiceClient.ChangeRights, on)
	}
	t, err := k.beginTx(ctx)
	if err != nil {
		return nil, err
	}
	next, changed, err := t.change(ctx, req)
	if !req.GetDryRun() {
		auditChanges(ctx, actor, req.GetChanges(), changed, err)
	}
	t.end()
	if err == nil && !req.GetDryRun() && next.Version.ID != "" {
		err = t.confirmationError(k.o.Replica.Await(ctx, replica.AccountChange))
	}
	if errdefs.ClassOf(err) == errdefs.AlreadyExists && !req.GetDryRun() {
		awaited := k.o.Replica.Await(ctx, replica.ExistingAccount)
		if unconfirmed := errdefs.As(t.confirmationError(awaited)); unconfirmed != nil {
			err = unconfirmed.WithMsg("this call has changed nothing: the account exists, but a failover may undo that").
				With("refusal", errdefs.ReasonOf(err)).
				WithRemedy("start the other config sync nodes, and repeat the call. The account keeps its first " +
					"secret; if that is lost, `tandemctl account rotate` makes a new one")
		}
	}
	if err != nil {
		return nil, err
	}
	return &configsyncv1.ChangeRightsResponse{Version: versionToProto(next.Version), Changed: changed}, nil
}

func (t *leaderTx) change(
	ctx context.Context, req *configsyncv1.ChangeRightsRequest,
) (*rights.Document, []bool, error) {
	d, err := t.document(ctx)
	if err != nil {
		return nil, nil, err
	}
	var changed []bool
	next, differs, err := d.Change(func(d *rights.Document) (err error) {
		changed, err = editor{d, t.guard.Keys(), time.Now()}.applyAll(req.GetChanges())
		return err
	})
	if err != nil || !differs || req.GetDryRun() {
		return d, changed, err
	}
	if d.Version.ID == "" {
		if err := t.create(ctx, next); err != nil {
			return nil, nil, err
		}
	}
	return next, changed, t.publish(d, next)
}

func audit(ctx context.Context, actor *configsyncv1.Actor, change string, err error) {
	authz.From(ctx).AuditChangeFor(actor.GetAccount(), actor.GetAddress(), change, err)
}

// auditChanges writes a line for each change that was made, or one for a request that was refused for good.
func auditChanges(
	ctx context.Context, actor *configsyncv1.Actor, changes []*configsyncv1.RightsChange, changed []bool, err error,
) {
	switch {
	case err == nil:
		for i, c := range changes {
			if changed[i] {
				audit(ctx, actor, describe(c), nil)
			}
		}
	case errdefs.ClassOf(err) == errdefs.Unavailable: // The caller repeats the request.
	case len(changes) == 1:
		audit(ctx, actor, describe(changes[0]), err)
	default:
		audit(ctx, actor, fmt.Sprintf("%d changes", len(changes)), err)
	}
}

// catchUpTime bounds the wait for this node's copy after a change that it has passed on.
const catchUpTime = 500 * time.Millisecond

type versioned interface {
	GetVersion() *configsyncv1.RightsVersion
}

// forward passes a change on to the home's leader. It returns when this node has the change too, so that the caller
// reads what it wrote.
func forward[Q any, R versioned](
	ctx context.Context, k *Service, again bool,
	call func(configsyncv1.RightsServiceClient, context.Context, Q, ...grpc.CallOption) (R, error), req Q,
) (resp R, _ error) {
	if k.o.Drill {
		return resp, errDrill
	}
	leader := k.local.Leader()
	if again || leader == "" {
		return resp, ErrNoLeader
	}
	conn, err := k.o.Dial(leader)
	if err == nil {
		resp, err = call(configsyncv1.NewRightsServiceClient(conn), ctx, req)
	}
	if errdefs.ReasonOf(err) == grpcx.ReasonUnreachable || errors.Is(err, authz.ErrOff) {
		return resp, ErrNoLeader.Wrap(err)
	} else if err != nil {
		return resp, err
	}
	v := resp.GetVersion()
	made, late := rights.Version{ID: v.GetId(), Epoch: v.GetEpoch(), Counter: v.GetCounter()}, time.After(catchUpTime)
	for {
		changed := k.guard.Changed()
		if !made.Replaces(follow.VersionIn(k.local.Report())) {
			return resp, nil
		}
		select {
		case <-changed:
		case <-late:
			return resp, nil
		}
	}
}
