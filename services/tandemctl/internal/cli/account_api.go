package cli

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// accountStore is the part of *config.Rights that the admin API has too.
type accountStore interface {
	WhoAmI(context.Context) (*config.Identity, error)
	List(ctx context.Context, name string) ([]*config.Account, error)
	Explain(context.Context, *configsyncv1.ExplainRightRequest) (*configsyncv1.ExplainRightResponse, error)
	// Change takes exactly one change, and no dry run.
	Change(context.Context, *configsyncv1.ChangeRightsRequest) (*configsyncv1.ChangeRightsResponse, error)
}

// proxiedAccounts are the accounts as the admin API serves them. Its answers have no version.
type proxiedAccounts struct{ service adminv1.AccountServiceClient }

// WhoAmI implements accountStore.
func (p proxiedAccounts) WhoAmI(ctx context.Context) (*config.Identity, error) {
	resp, err := p.service.WhoAmI(ctx, &adminv1.WhoAmIRequest{})
	return &config.Identity{Account: resp.GetAccount()}, err
}

// List implements accountStore.
func (p proxiedAccounts) List(ctx context.Context, name string) (all []*config.Account, _ error) {
	if name != "" {
		resp, err := p.service.GetAccount(ctx, &adminv1.GetAccountRequest{Name: name})
		if err != nil {
			return nil, err
		}
		return []*config.Account{resp.GetAccount()}, nil
	}
	for req := (&adminv1.ListAccountsRequest{PageSize: largestPageSize}); ; {
		resp, err := p.service.ListAccounts(ctx, req)
		all, req.PageToken = append(all, resp.GetAccounts()...), resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return all, err
		}
	}
}

// Explain implements accountStore.
func (p proxiedAccounts) Explain(
	ctx context.Context, req *configsyncv1.ExplainRightRequest,
) (*configsyncv1.ExplainRightResponse, error) {
	resp, err := p.service.ExplainRight(ctx, &adminv1.ExplainRightRequest{
		Name: req.GetAccount(), Action: req.GetAction(), Resource: req.GetResource(), SourceIp: req.GetSourceIp(),
	})
	return &configsyncv1.ExplainRightResponse{
		Account: cmp.Or(resp.GetName(), req.GetAccount(), "you"), // A proxy of version 0.6.0 names no account.
		Allowed: resp.GetAllowed(), Rule: resp.GetRule(), Explanation: resp.GetExplanation(), Remedy: resp.GetRemedy(),
	}, err
}

// Change implements accountStore.
func (p proxiedAccounts) Change(
	ctx context.Context, req *configsyncv1.ChangeRightsRequest,
) (*configsyncv1.ChangeRightsResponse, error) {
	resp, err := p.apply(ctx, req.GetChanges()[0])
	if err != nil {
		return nil, err
	}
	return &configsyncv1.ChangeRightsResponse{Changed: []bool{resp.GetChanged()}}, nil
}

// accountChangeResponse is the answer to any change of an account.
type accountChangeResponse interface{ GetChanged() bool }

func (p proxiedAccounts) apply(ctx context.Context, c *config.RightsChange) (accountChangeResponse, error) {
	switch name := c.GetAccount(); {
	case c.GetCreate() != nil:
		account := proto.CloneOf(c.GetCreate().GetAccount())
		account.Name = name
		req := &adminv1.CreateAccountRequest{Account: account, Secret: c.GetCreate().GetSecret()}
		return p.service.CreateAccount(ctx, req)
	case c.GetUpdate() != nil:
		return p.service.UpdateAccount(ctx, accountUpdateRequest(name, c.GetUpdate()))
	case c.GetSetSecret() != nil:
		return p.service.RotateSecret(ctx, rotationRequest(name, c.GetSetSecret()))
	case c.GetDelete() != nil:
		return p.service.DeleteAccount(ctx, &adminv1.DeleteAccountRequest{Name: name})
	case c.GetGrant() != nil:
		return p.service.GrantRights(ctx, &adminv1.GrantRightsRequest{Name: name, Rules: c.GetGrant().GetRules()})
	case c.GetRevoke() != nil:
		return p.revoke(ctx, name, c.GetRevoke())
	}
	return nil, errdefs.Invalid("change", "has no counterpart in the admin API")
}

func (p proxiedAccounts) revoke(
	ctx context.Context, name string, rules *configsyncv1.Rules,
) (*adminv1.RevokeRightsResponse, error) {
	req := &adminv1.RevokeRightsRequest{Name: name, Rules: rules.GetRules(), LiftDenials: rules.GetLiftDenials()}
	if rules.GetRules()[0].GetResource() == "" { // It stands for all rules, which the admin API wants listed.
		resp, err := p.service.GetAccount(ctx, &adminv1.GetAccountRequest{Name: name})
		if req.Rules, req.LiftDenials = resp.GetAccount().GetRules(), true; len(req.GetRules()) == 0 {
			return &adminv1.RevokeRightsResponse{}, err
		}
	}
	return p.service.RevokeRights(ctx, req)
}

func accountUpdateRequest(name string, u *configsyncv1.UpdateAccount) *adminv1.UpdateAccountRequest {
	mask := &fieldmaskpb.FieldMask{}
	for path, isSet := range map[string]bool{
		"super": u.Super != nil, "disabled": u.Disabled != nil, "certificate_names": u.CertificateNames != nil,
		"quota.send_messages": u.SendMessages != nil, "quota.send_bytes": u.SendBytes != nil,
		"quota.receive_bytes": u.ReceiveBytes != nil,
	} {
		if isSet {
			mask.Paths = append(mask.Paths, path)
		}
	}
	return &adminv1.UpdateAccountRequest{UpdateMask: mask, Account: &config.Account{
		Name: name, Super: u.GetSuper(), Disabled: u.GetDisabled(), CertificateNames: u.GetCertificateNames().GetNames(),
		Quota: &configsyncv1.Quota{
			SendMessages: u.GetSendMessages(), SendBytes: u.GetSendBytes(), ReceiveBytes: u.GetReceiveBytes(),
		},
	}}
}

func rotationRequest(name string, set *configsyncv1.SetSecret) *adminv1.RotateSecretRequest {
	req := &adminv1.RotateSecretRequest{Name: name, Secret: set.GetSecret(), Overlap: set.GetOverlap()}
	if set.GetSecret() == "" {
		req.Finish = true
	} else if !set.GetKeepPrevious() {
		req.Overlap = durationpb.New(0)
	}
	return req
}
