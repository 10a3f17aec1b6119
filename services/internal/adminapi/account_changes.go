package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

// accountsArrival bounds the wait for a change to reach this proxy. One that reads rights.file never gets it.
const accountsArrival = 2 * time.Second

var errNodeTooOld = errdefs.New(errdefs.FailedPrecondition, "NODE_TOO_OLD",
	"the node that keeps the accounts is too old for this call").WithRemedy("upgrade all nodes first")

// change makes one change in the caller's name, and reports whether it has made a difference. It fails with invalid
// unless that is nil.
func (s accountService) change(
	ctx context.Context, change *config.RightsChange, validateOnly bool, invalid error,
) (bool, error) {
	if invalid != nil {
		return false, statusOf(ctx, invalid, nil)
	}
	req := &configsyncv1.ChangeRightsRequest{Changes: []*config.RightsChange{change}, DryRun: validateOnly}
	if caller := authz.From(ctx); caller != nil {
		req.OnBehalfOf = &configsyncv1.Actor{Account: caller.Name(), Address: caller.Address().String()}
	}
	type response = configsyncv1.ChangeRightsResponse
	done, err := serveAccounts(ctx, s.Server, func(ctx context.Context, r *config.Rights) (*response, error) {
		if err := authz.From(ctx).CheckSuper(); err != nil { // The call may have waited for its turn.
			return nil, err
		}
		done, err := r.Change(ctx, req)
		if e := errdefs.As(err); e != nil && e.Field == "change" { // The node finds no change that it knows.
			return nil, errNodeTooOld
		}
		if v := done.GetVersion(); err == nil && !validateOnly && s.AwaitAccounts != nil {
			ctx, cancel := context.WithTimeout(ctx, accountsArrival)
			defer cancel()
			s.AwaitAccounts(ctx, rights.Version{Epoch: v.GetEpoch(), Counter: v.GetCounter()})
		}
		return done, err
	})
	// The list is empty if an earlier try may have made the change.
	return !slices.Contains(done.GetChanged(), false), err
}

func checkAccountName(field, name string) error {
	if e := errdefs.As(rights.CheckName(name)); e != nil {
		return e.WithField(field)
	}
	return nil
}

// CreateAccount implements AccountService.
func (s accountService) CreateAccount(
	ctx context.Context, req *adminv1.CreateAccountRequest,
) (*adminv1.CreateAccountResponse, error) {
	create := &configsyncv1.CreateAccount{Account: req.GetAccount(), Secret: req.GetSecret()}
	c := &config.RightsChange{Account: req.GetAccount().GetName()}
	c.Change = &configsyncv1.RightsChange_Create{Create: create}
	invalid := cmp.Or(checkAccountName("account.name", c.GetAccount()), checkFirstSecret(req))
	changed, err := s.change(ctx, c, req.GetValidateOnly(), invalid)
	return &adminv1.CreateAccountResponse{Changed: changed}, err
}

// checkFirstSecret refuses an account that no caller could use, and a secret that would protect nothing.
func checkFirstSecret(req *adminv1.CreateAccountRequest) error {
	switch anonymous := req.GetAccount().GetName() == rights.Anonymous; {
	case anonymous && req.GetSecret() != "":
		return errdefs.Invalid("secret", "is set, but the account anonymous stands for callers without credentials")
	case !anonymous && !req.GetNoSecret() && req.GetSecret() == "" && len(req.GetAccount().GetCertificateNames()) == 0:
		return errdefs.Invalid("secret", "is empty, and the account has no certificate name")
	}
	return nil
}

// UpdateAccount implements AccountService.
func (s accountService) UpdateAccount(
	ctx context.Context, req *adminv1.UpdateAccountRequest,
) (*adminv1.UpdateAccountResponse, error) {
	update, err := accountUpdateOf(req.GetAccount(), req.GetUpdateMask().GetPaths())
	c := &config.RightsChange{Account: req.GetAccount().GetName()}
	c.Change = &configsyncv1.RightsChange_Update{Update: update}
	invalid := cmp.Or(checkAccountName("account.name", c.GetAccount()), err)
	changed, err := s.change(ctx, c, req.GetValidateOnly(), invalid)
	if err != nil {
		return nil, err
	}
	kept := s.keptRules(ctx, req.GetAccount(), req.GetUpdateMask().GetPaths())
	return &adminv1.UpdateAccountResponse{Changed: changed, Warnings: kept}, nil
}

// expandAccountMask returns the paths of a mask, in which no path means all fields that are set, and `*` all fields.
func expandAccountMask(a *config.Account, mask []string) []string {
	paths := slices.DeleteFunc(slices.Clone(mask), func(path string) bool { return path == "*" })
	for path, isSet := range map[string]bool{
		"super":               a.GetSuper(),
		"disabled":            a.GetDisabled(),
		"certificate_names":   len(a.GetCertificateNames()) > 0,
		"quota.send_messages": a.GetQuota().GetSendMessages() != 0,
		"quota.send_bytes":    a.GetQuota().GetSendBytes() != 0,
		"quota.receive_bytes": a.GetQuota().GetReceiveBytes() != 0,
	} {
		if len(mask) == 0 && isSet || slices.Contains(mask, "*") {
			paths = append(paths, path)
		}
	}
	return paths
}

func accountUpdateOf(a *config.Account, paths []string) (*configsyncv1.UpdateAccount, error) {
	const remedy = "name super, disabled, certificate_names, quota or a field of quota; " +
		"SetRules and RotateSecret change the rest"
	if paths = expandAccountMask(a, paths); len(paths) == 0 {
		return nil, errdefs.Invalid("update_mask", "names nothing to change").WithRemedy(remedy)
	}
	u, quota := &configsyncv1.UpdateAccount{}, a.GetQuota()
	messages, sent, received := quota.GetSendMessages(), quota.GetSendBytes(), quota.GetReceiveBytes()
	for _, path := range paths {
		switch path {
		case "super":
			u.Super = new(a.GetSuper())
		case "disabled":
			u.Disabled = new(a.GetDisabled())
		case "certificate_names":
			u.CertificateNames = &configsyncv1.CertificateNames{Names: a.GetCertificateNames()}
		case "quota":
			u.SendMessages, u.SendBytes, u.ReceiveBytes = &messages, &sent, &received
		case "quota.send_messages":
			u.SendMessages = &messages
		case "quota.send_bytes":
			u.SendBytes = &sent
		case "quota.receive_bytes":
			u.ReceiveBytes = &received
		default:
			return nil, errdefs.Invalid("update_mask", "%.64q cannot be changed by this call", path).WithRemedy(remedy)
		}
	}
	return u, nil
}

// RotateSecret implements AccountService.
func (s accountService) RotateSecret(
	ctx context.Context, req *adminv1.RotateSecretRequest,
) (*adminv1.RotateSecretResponse, error) {
	rotation, err := rotationOf(req)
	c := &config.RightsChange{Account: req.GetName()}
	c.Change = &configsyncv1.RightsChange_SetSecret{SetSecret: rotation}
	invalid := cmp.Or(checkAccountName("name", c.GetAccount()), err)
	if invalid == nil {
		invalid = s.checkRotation(ctx, req, c)
	}
	changed, err := s.change(ctx, c, req.GetValidateOnly(), invalid)
	return &adminv1.RotateSecretResponse{Changed: changed}, err
}

func rotationOf(req *adminv1.RotateSecretRequest) (*configsyncv1.SetSecret, error) {
	switch overlap := req.GetOverlap(); {
	case req.GetFinish() && (req.GetSecret() != "" || overlap != nil):
		return nil, errdefs.Invalid("finish", "cannot be combined with secret or overlap")
	case req.GetFinish():
		return &configsyncv1.SetSecret{}, nil
	case req.GetSecret() == "":
		return nil, errdefs.Invalid("secret", "is empty")
	case overlap.AsDuration() < 0:
		return nil, errdefs.Invalid("overlap", "is negative")
	case overlap != nil && overlap.AsDuration() == 0:
		return &configsyncv1.SetSecret{Secret: req.GetSecret()}, nil
	default:
		return &configsyncv1.SetSecret{Secret: req.GetSecret(), KeepPrevious: true, Overlap: overlap}, nil
	}
}

// DeleteAccount implements AccountService.
func (s accountService) DeleteAccount(
	ctx context.Context, req *adminv1.DeleteAccountRequest,
) (*adminv1.DeleteAccountResponse, error) {
	c := &config.RightsChange{Account: req.GetName()}
	c.Change = &configsyncv1.RightsChange_Delete{Delete: &configsyncv1.DeleteAccount{}}
	invalid := checkAccountName("name", c.GetAccount())
	changed, err := s.change(ctx, c, req.GetValidateOnly(), invalid)
	out := &adminv1.DeleteAccountResponse{Changed: changed}
	if !changed {
		out.Warnings = warning(warnNoAccount, "name", "there is no account %q", req.GetName())
	}
	return out, err
}

// GrantRights implements AccountService.
func (s accountService) GrantRights(
	ctx context.Context, req *adminv1.GrantRightsRequest,
) (*adminv1.GrantRightsResponse, error) {
	c := &config.RightsChange{Account: req.GetName()}
	c.Change = &configsyncv1.RightsChange_Grant{Grant: &configsyncv1.Rules{Rules: req.GetRules()}}
	invalid := cmp.Or(checkAccountName("name", c.GetAccount()), checkRulesComplete(req.GetRules()))
	changed, err := s.change(ctx, c, req.GetValidateOnly(), invalid)
	return &adminv1.GrantRightsResponse{Changed: changed}, err
}

// RevokeRights implements AccountService.
func (s accountService) RevokeRights(
	ctx context.Context, req *adminv1.RevokeRightsRequest,
) (*adminv1.RevokeRightsResponse, error) {
	rules := &configsyncv1.Rules{Rules: req.GetRules(), LiftDenials: req.GetLiftDenials()}
	c := &config.RightsChange{Account: req.GetName()}
	c.Change = &configsyncv1.RightsChange_Revoke{Revoke: rules}
	invalid := cmp.Or(checkAccountName("name", c.GetAccount()), checkRulesComplete(req.GetRules()))
	before := s.storedAccount(ctx, req.GetName())
	changed, err := s.change(ctx, c, req.GetValidateOnly(), invalid)
	if err != nil {
		return nil, err
	}
	return &adminv1.RevokeRightsResponse{
		Changed: changed, Warnings: revocationWarnings(req.GetName(), before, req.GetRules(), changed),
	}, nil
}

// checkRulesComplete refuses empty fields, which the nodes read as "all" in a revocation.
func checkRulesComplete(rules []*config.Rule) error {
	if len(rules) == 0 {
		return errdefs.Invalid("rules", "is empty")
	}
	for i, r := range rules {
		if r.GetResource() == "" || len(r.GetActions()) == 0 {
			return errdefs.Invalid(fmt.Sprintf("rules[%d]", i), "needs a resource and at least one action")
		}
	}
	return nil
}
