package accounts

import (
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
)

func versionToProto(v rights.Version) *configsyncv1.RightsVersion {
	return &configsyncv1.RightsVersion{Id: v.ID, Epoch: v.Epoch, Counter: v.Counter}
}

// accountToProto converts an account, without its secrets.
func accountToProto(a *rights.Account) *configsyncv1.Account {
	out := &configsyncv1.Account{
		Name: a.Name, Super: a.Super, Disabled: a.Disabled, CertificateNames: a.Certificates,
		HasSecret: len(a.Secret) > 0, HasPreviousSecret: len(a.OldSecret) > 0, RulesEtag: rights.RulesEtag(a.Rules),
		Quota: &configsyncv1.Quota{
			SendMessages: a.Quota.SendMessages, SendBytes: a.Quota.SendBytes, ReceiveBytes: a.Quota.ReceiveBytes,
		},
	}
	out.PreviousSecretUntil = grpcx.Timestamp(a.OldUntil)
	for _, r := range a.Rules {
		out.Rules = append(out.Rules, ruleToProto(r))
	}
	return out
}

func ruleToProto(r rights.Rule) *configsyncv1.Rule {
	out := &configsyncv1.Rule{
		Resource: r.Resource.String(), Actions: r.Actions.Names(), Deny: r.Deny,
		DefaultPolicy: r.Default,
	}
	for _, source := range r.Sources {
		text := source.String()
		if source.IsSingleIP() {
			text = source.Addr().String()
		}
		out.SourceIps = append(out.SourceIps, text)
	}
	return out
}

func ruleFromProto(r *configsyncv1.Rule) (rule rights.Rule, err error) {
	rule = rights.Rule{Default: r.GetDefaultPolicy(), Deny: r.GetDeny()}
	if rule.Resource, err = rights.ParseResource(r.GetResource()); err != nil {
		return rule, err
	}
	if rule.Actions, err = rights.ParseActions(r.GetActions()...); err != nil {
		return rule, err
	}
	rule.Sources, err = rights.ParseSources(r.GetSourceIps()...)
	return rule, err
}
