package config

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Types of the calls about accounts.
type (
	// Account is a caller that has a name, with its rules.
	Account = configsyncv1.Account
	// Rule allows or denies actions on a resource.
	Rule = configsyncv1.Rule
	// RightsChange is one change of one account.
	RightsChange = configsyncv1.RightsChange
	// Identity is who a node takes the caller for.
	Identity = configsyncv1.WhoAmIResponse
	// ProcessRights is how one process checks rights.
	ProcessRights = configsyncv1.ProcessRights
)

// Errors of the calls about accounts.
var (
	// ErrRightsOff: the node checks no rights, and keeps no accounts.
	ErrRightsOff = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_OFF", "rights are off on this node").
			WithRemedy("set rights.keyFile, and rights.mode to audit or enforce, on all processes")
	// ErrNotConfirmed: the change holds, but too few peers have saved it, and a change of the master may undo it.
	// If its Meta has the key "refusal", the call was refused for that reason, and an earlier change is unconfirmed.
	ErrNotConfirmed = errdefs.New(errdefs.Unavailable, "RIGHTS_NOT_CONFIRMED", "too few peers have saved the change")
)

// Rights are the accounts of the whole cluster, which the nodes of any broker group serve. Every call may be repeated
// without harm, and a change is repeated until the deadline while no node can take it. All methods may be called
// concurrently.
type Rights struct{ c *Client }

// Rights returns the accounts and their rights.
func (c *Client) Rights() *Rights { return &Rights{c} }

// WhoAmI returns the account that the client's credentials select.
func (r *Rights) WhoAmI(ctx context.Context) (*Identity, error) {
	return r.reads().WhoAmI(ctx, &configsyncv1.WhoAmIRequest{})
}

// List returns the account of a name, if there is one; for "" all, by name.
func (r *Rights) List(ctx context.Context, name string) ([]*Account, error) {
	resp, err := r.reads().ListAccounts(ctx, &configsyncv1.ListAccountsRequest{Name: name})
	return resp.GetAccounts(), err
}

// Change makes all changes of a request, or none. Changed of the answer is empty where a try that failed may have made
// them: the last try cannot tell then.
func (r *Rights) Change(
	ctx context.Context, req *configsyncv1.ChangeRightsRequest,
) (*configsyncv1.ChangeRightsResponse, error) {
	maybeMade := false
	watched := func(ctx context.Context, f call) error {
		return r.repeat(ctx, func(ctx context.Context, n *node, o ...grpc.CallOption) error {
			var to peer.Peer
			err := f(ctx, n, append(o, grpc.Peer(&to))...)
			maybeMade = maybeMade || errors.Is(err, ErrNotConfirmed) ||
				err != nil && attempt.Judge(err, attempt.HasLeft(&to)) == attempt.Unknown
			return err
		})
	}
	resp, err := configsyncv1.NewRightsServiceClient(route(watched)).ChangeRights(ctx, req)
	if err == nil && maybeMade && !req.GetDryRun() {
		resp.Changed = nil
	}
	return resp, err
}

// Explain says whether an account may do something, and why.
func (r *Rights) Explain(
	ctx context.Context, req *configsyncv1.ExplainRightRequest,
) (*configsyncv1.ExplainRightResponse, error) {
	return r.reads().ExplainRight(ctx, req)
}

// Export returns all accounts as rights.file holds them. The secrets in it are sealed with the cluster key.
func (r *Rights) Export(ctx context.Context) ([]byte, error) {
	resp, err := r.reads().ExportRights(ctx, &configsyncv1.ExportRightsRequest{})
	return resp.GetDocument(), err
}

// ExportAccounts is [Rights.Export] for this node. It returns nil unless the node's broker group is the home of the
// accounts, and there are some.
func (a *Admin) ExportAccounts(ctx context.Context) (export []byte, err error) {
	st, err := a.Status(ctx)
	if err != nil || !st.GetKeepsAccounts() || st.GetRights().GetDocumentId() == "" {
		return nil, err
	}
	err = a.c.Rights().at(ctx, a.n.addr, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		resp, err := configsyncv1.NewRightsServiceClient(conn).ExportRights(ctx, &configsyncv1.ExportRightsRequest{})
		export = resp.GetDocument()
		return err
	})
	return export, err
}

// Import takes the accounts of an export.
func (r *Rights) Import(
	ctx context.Context, req *configsyncv1.ImportRightsRequest,
) (*configsyncv1.ImportRightsResponse, error) {
	return configsyncv1.NewRightsServiceClient(route(r.repeat)).ImportRights(ctx, req)
}

// Processes says how the config sync node at address checks rights, and how the processes do that follow it.
func (r *Rights) Processes(
	ctx context.Context, address string, withDenials bool,
) (resp *configsyncv1.ListProcessesResponse, err error) {
	err = r.at(ctx, address, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		req := &configsyncv1.ListProcessesRequest{WithDenials: withDenials}
		resp, err = configsyncv1.NewRightsServiceClient(conn).ListProcesses(ctx, req)
		return err
	})
	return resp, err
}

// Process says how the process at address checks rights, be it of any service. Its denials are only asked for where
// rights are on.
func (r *Rights) Process(ctx context.Context, address string, withDenials bool) (*ProcessRights, error) {
	p := &ProcessRights{Address: address}
	return p, r.at(ctx, address, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		guard := authzv1.NewGuardServiceClient(conn)
		st, err := guard.Status(ctx, &authzv1.StatusRequest{})
		p.Status = st.GetStatus()
		if err != nil || !withDenials || !HasACLs(p.GetStatus()) {
			return err
		}
		list, err := guard.ListDenials(ctx, &authzv1.ListDenialsRequest{})
		p.Denials = list.GetDenials()
		return err
	})
}

// HasACLs reports whether a process audits or enforces ACLs.
func HasACLs(s *authzv1.GuardStatus) bool { return s.GetMode() == "audit" || s.GetMode() == "enforce" }

// at calls one address, which need not be one of the client's own.
func (r *Rights) at(
	ctx context.Context, address string, f func(context.Context, grpc.ClientConnInterface) error,
) error {
	if err := nodes.CheckAddress(address); err != nil {
		return err
	}
	n, err := r.c.set.Get(address)
	if err != nil {
		return err
	}
	err = r.c.try(ctx, true, func(ctx context.Context) error { return f(ctx, n.ungated) })
	return nodes.Explain(explainOtherService(err), address)
}

func (r *Rights) reads() configsyncv1.RightsServiceClient {
	return configsyncv1.NewRightsServiceClient(route(r.anyNode))
}

// anyNode asks one address after the other. While rights are being switched on, some nodes have them off.
func (r *Rights) anyNode(ctx context.Context, f call) error {
	ctx, cancel := r.c.bounded(ctx)
	defer cancel()
	var failed, off error
	for _, addr := range r.c.set.Addresses() {
		n, err := r.c.set.Get(addr)
		if err != nil {
			return err
		}
		err = r.c.try(ctx, true, func(ctx context.Context) error { return f(ctx, &node{addr: addr, conn: n.ungated}) })
		switch err = nodes.Explain(explainOtherService(err), addr); {
		case errors.Is(err, ErrRightsOff):
			off = err
		case !elsewhere(err), errors.Is(err, ErrNotConfirmed): // every node would ask the same leader
			return err
		case failed == nil, errors.Is(failed, ErrUnreachable):
			failed = err
		}
	}
	if off != nil && (failed == nil || errors.Is(failed, ErrUnreachable)) {
		return off
	}
	return failed
}

// repeat is anyNode until the deadline, as long as the failure may pass.
func (r *Rights) repeat(ctx context.Context, f call) error {
	ctx, cancel := r.c.bounded(ctx)
	defer cancel()
	var last error
	for pause := (backoff.Backoff{Min: 50 * time.Millisecond, Max: time.Second}); ; {
		err := r.anyNode(ctx, f)
		switch {
		case errors.Is(last, ErrNotConfirmed) && errdefs.ClassOf(err) == errdefs.Unauthenticated:
			return last // the change has ended the caller's own secret
		case !elsewhere(err), last == nil && errors.Is(err, ErrUnreachable):
			return err
		}
		// That a change was made says more than why a later try failed. Of two unconfirmed tries the later one
		// counts, because a new master may have made a change that the old master had refused.
		if last == nil || errors.Is(err, ErrNotConfirmed) ||
			errdefs.ClassOf(err) != errdefs.DeadlineExceeded && !errors.Is(last, ErrNotConfirmed) {
			last = err
		}
		wait := pause.Next()
		if r.c.o.OnRetry != nil && ctx.Err() == nil {
			r.c.o.OnRetry(last, wait)
		}
		if !backoff.Sleep(ctx, wait) {
			return last
		}
	}
}

// explainOtherService takes a node that lacks the service for one that has rights off.
func explainOtherService(err error) error {
	if errdefs.ClassOf(err) == errdefs.Unimplemented {
		return ErrRightsOff.WithMsg("this node keeps no accounts: it is another service").
			WithRemedy("name a config sync node")
	}
	return err
}
