package adminapi

import (
	"context"
	"errors"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rights"
)

var (
	errSecretInUse      = errdefs.New(errdefs.FailedPrecondition, "SECRET_IN_USE", "the previous secret is in use")
	errSecretUseUnknown = errdefs.New(errdefs.FailedPrecondition, "SECRET_USE_UNKNOWN",
		"it is not known whether the previous secret is in use").
		WithRemedy("try again when all proxies answer, or end the secret with --force (in the API, force)")
)

// checkRotation refuses a rotation that would lock clients out: one that is finished, or the next one, while they use
// the previous secret. A rotation without an overlap is for a secret that has leaked, and is never refused.
func (s accountService) checkRotation(
	ctx context.Context, req *adminv1.RotateSecretRequest, change *config.RightsChange,
) error {
	if req.GetForce() || !req.GetFinish() && !change.GetSetSecret().GetKeepPrevious() {
		return nil
	}
	var refusal error
	err := s.run(ctx, "", false, func(ctx context.Context, c *admin.Cluster) error {
		accounts, err := c.Rights(ctx)
		if err != nil {
			return err
		}
		account, err := findAccount(ctx, accounts, req.GetName())
		if account.GetHasPreviousSecret() {
			refusal = checkPreviousSecretUnused(ctx, c, req.GetName())
		}
		return err
	})
	if err != nil && !errors.Is(err, rights.ErrNoAccount) { // The change reports that one.
		return err
	}
	if refusal != nil && !req.GetFinish() {
		if changes, err := s.change(ctx, change, true, nil); err == nil && !changes {
			return nil // A repeated rotation ends no secret.
		}
	}
	return refusal
}

func checkPreviousSecretUnused(ctx context.Context, c *admin.Cluster, account string) error {
	clients, missing, err := c.Clients(ctx, account, true)
	if len(clients) > 0 {
		return errSecretInUse.With("clients", len(clients)).
			WithMsg("the previous secret of %s is still used by %s, such as the one at %s",
				account, human.Plural(len(clients), "client"), clients[0].GetAddress()).
			WithRemedy("list them with `tandemctl usage clients %s --previous-secret`, and give them the current secret; "+
				"--force (in the API, force) locks them out", errdefs.ShellWord(account))
	}
	if len(missing) > 0 {
		err = missing[0]
	}
	if e := errdefs.As(err); e != nil {
		return errSecretUseUnknown.WithMsg("%s, because %s", errSecretUseUnknown.Msg, e.Msg)
	}
	return err
}
