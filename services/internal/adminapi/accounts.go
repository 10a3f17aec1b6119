package adminapi

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

// accountService leaves the rules, such as the one against a lock-out, to the node that keeps the accounts.
type accountService struct {
	adminv1.UnimplementedAccountServiceServer
	*Server
}

// serveAccounts is serve for a handler that needs the accounts.
func serveAccounts[R proto.Message](
	ctx context.Context, s *Server, handle func(context.Context, *config.Rights) (R, error),
) (R, error) {
	return serve(ctx, s, "", func(ctx context.Context, c *admin.Cluster) (none R, _ error) {
		accounts, err := c.Rights(ctx)
		if err != nil {
			return none, err
		}
		response, err := handle(ctx, accounts)
		if err != nil {
			return none, withAccountName(err) // Nothing is achieved in part.
		}
		return response, nil
	})
}

// withAccountName puts the account's name into the text of an error, because a status shows no metadata in its text.
func withAccountName(err error) error {
	switch e := errdefs.As(err); errdefs.ReasonOf(err) {
	case rights.ErrNoAccount.Reason:
		return e.WithMsg("there is no account %.255q", e.Meta["account"])
	case rights.ErrAccountExists.Reason:
		return e.WithMsg("the account %q exists already", e.Meta["account"])
	}
	return err
}

func findAccount(ctx context.Context, r *config.Rights, name string) (*config.Account, error) {
	if name == "" { // The node would list all accounts.
		return nil, errdefs.Invalid("name", "is empty")
	}
	found, err := r.List(ctx, name)
	if len(found) == 0 {
		return nil, cmp.Or[error](err, rights.ErrNoAccount.With("account", name))
	}
	return found[0], nil
}

// WhoAmI implements AccountService.
func (s accountService) WhoAmI(ctx context.Context, _ *adminv1.WhoAmIRequest) (*adminv1.WhoAmIResponse, error) {
	return serveAccounts(ctx, s.Server, func(ctx context.Context, r *config.Rights) (*adminv1.WhoAmIResponse, error) {
		caller := authz.From(ctx)
		switch name := caller.Name(); {
		case caller == nil: // The node sees the user's own credentials.
			me, err := r.WhoAmI(ctx)
			return &adminv1.WhoAmIResponse{Account: me.GetAccount()}, err
		case name == "": // The account was removed a moment ago.
			return nil, rights.ErrBadCredentials
		case name == rights.RootName || name == rights.NodeName:
			return &adminv1.WhoAmIResponse{Account: &config.Account{Name: name, Super: true}}, nil
		default:
			account, err := findAccount(ctx, r, name)
			return &adminv1.WhoAmIResponse{Account: account}, err
		}
	})
}

// GetAccount implements AccountService.
func (s accountService) GetAccount(
	ctx context.Context, req *adminv1.GetAccountRequest,
) (*adminv1.GetAccountResponse, error) {
	return serveAccounts(ctx, s.Server, func(ctx context.Context, r *config.Rights) (*adminv1.GetAccountResponse, error) {
		account, err := findAccount(ctx, r, req.GetName())
		return &adminv1.GetAccountResponse{Account: account}, err
	})
}

// ListAccounts implements AccountService.
func (s accountService) ListAccounts(
	ctx context.Context, req *adminv1.ListAccountsRequest,
) (*adminv1.ListAccountsResponse, error) {
	type response = adminv1.ListAccountsResponse
	return serveAccounts(ctx, s.Server, func(ctx context.Context, r *config.Rights) (*response, error) {
		p, err := pageOf(req)
		if err != nil {
			return nil, err
		}
		all, err := r.List(ctx, "")
		accounts, next := take(p, all, (*config.Account).GetName)
		return &response{Accounts: accounts, NextPageToken: next}, err
	})
}

// ExplainRight implements AccountService.
func (s accountService) ExplainRight(
	ctx context.Context, req *adminv1.ExplainRightRequest,
) (*adminv1.ExplainRightResponse, error) {
	type response = adminv1.ExplainRightResponse
	return serveAccounts(ctx, s.Server, func(ctx context.Context, r *config.Rights) (*response, error) {
		caller := authz.From(ctx)
		caller.Checks()
		name := cmp.Or(req.GetName(), caller.Name())
		if name == "" || name != caller.Name() {
			if err := caller.CheckSuper(); err != nil {
				return nil, err
			}
		}
		said, err := r.Explain(ctx, &configsyncv1.ExplainRightRequest{
			Account: name, Action: req.GetAction(), Resource: req.GetResource(), SourceIp: req.GetSourceIp(),
		})
		return &response{
			Allowed: said.GetAllowed(), Rule: said.GetRule(), Explanation: said.GetExplanation(),
			Name: said.GetAccount(), Remedy: said.GetRemedy(),
		}, err
	})
}
