package adminapi

import (
	"cmp"
	"context"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rights"
)

// SetRules implements AccountService.
func (s accountService) SetRules(ctx context.Context, req *adminv1.SetRulesRequest) (*adminv1.SetRulesResponse, error) {
	set := &configsyncv1.SetRules{Rules: req.GetRules(), IfEtag: req.GetIfEtag()}
	c := &config.RightsChange{Account: req.GetName(), Change: &configsyncv1.RightsChange_SetRules{SetRules: set}}
	invalid := checkAccountName("name", c.GetAccount())
	if len(req.GetRules()) > 0 {
		invalid = cmp.Or(invalid, checkRulesComplete(req.GetRules()))
	}
	changed, err := s.change(ctx, c, req.GetValidateOnly(), invalid)
	if err != nil {
		return nil, err
	}
	return &adminv1.SetRulesResponse{
		Changed: changed, RulesEtag: rights.RulesEtag(converted(req.GetRules(), ruleOf)),
		Warnings: SuperWarning(req.GetName(), s.storedAccount(ctx, req.GetName())),
	}, nil
}
