package cli

import (
	"cmp"
	"context"
	"errors"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// accountAPI is the admin API's service for accounts and their rules.
type accountAPI = adminv1.AccountServiceClient

// accountChange is a call that changes one account.
type accountChange func(accountAPI) (accountChangeResponse, error)

// accountChangeResponse is the answer to any change of an account.
type accountChangeResponse interface{ GetChanged() bool }

// withAccountAPI calls f with the admin API's accounts.
func (a *app) withAccountAPI(ctx context.Context, f func(accountAPI) error) error {
	return a.withTables(ctx, func(api *adminAPI) error { return f(adminv1.NewAccountServiceClient(api)) })
}

// changeAccount makes one change. It prints done if that has made a difference, and same otherwise.
func (a *app) changeAccount(ctx context.Context, change accountChange, done, same string) error {
	return a.withAccountAPI(ctx, func(api accountAPI) error {
		resp, err := change(api)
		if err != nil {
			return err
		}
		if !resp.GetChanged() {
			done = same
		}
		// The JSON has the same form as for `rights import`, which makes several changes.
		return a.result(&configsyncv1.ChangeRightsResponse{Changed: []bool{resp.GetChanged()}}, "%s", done)
	})
}

// changeSecret makes a change that has a new secret, and shows that. Only the secret goes to stdout.
func (a *app) changeSecret(ctx context.Context, change accountChange, account, secret, done string) error {
	return a.withAccountAPI(ctx, func(api accountAPI) error {
		_, err := change(api)
		switch class := errdefs.ClassOf(err); {
		case errors.Is(err, config.ErrNotConfirmed) && errdefs.As(err).Meta["refusal"] != "":
			return err // The unconfirmed change is an earlier one, so this secret is not in effect.
		case class == errdefs.Unavailable, class == errdefs.DeadlineExceeded, class == errdefs.Canceled:
			done = "The change may have been made; to repeat it, give this secret to --secret-file."
		case err != nil:
			return err
		}
		if a.json() {
			return cmp.Or(err, printJSON(a.out, map[string]string{"account": account, "secret": secret}))
		}
		sayf(a.errOut, "%s The secret is shown only now:\n", done)
		say(a.out, secret)
		return err
	})
}

// withAccounts calls f with the account that args name, or with all.
func (a *app) withAccounts(ctx context.Context, args []string, f func([]*config.Account) error) error {
	return a.withAccountAPI(ctx, func(api accountAPI) error {
		if name := cmp.Or(args...); name != "" {
			resp, err := api.GetAccount(ctx, &adminv1.GetAccountRequest{Name: name})
			if err != nil {
				return err
			}
			return f([]*config.Account{resp.GetAccount()})
		}
		var all []*config.Account
		for req := (&adminv1.ListAccountsRequest{PageSize: largestPageSize}); ; {
			resp, err := api.ListAccounts(ctx, req)
			if err != nil {
				return err
			}
			all, req.PageToken = append(all, resp.GetAccounts()...), resp.GetNextPageToken()
			if req.GetPageToken() == "" {
				return f(all)
			}
		}
	})
}
