package adminapi

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rights"
)

// maxRuleWarnings bounds the warnings about one revocation.
const maxRuleWarnings = 100

// storedAccount reads an account for a warning. It returns nil if that fails.
func (s accountService) storedAccount(ctx context.Context, name string) *config.Account {
	ctx, cancel := forWarning(ctx)
	defer cancel()
	found, _ := s.GetAccount(ctx, &adminv1.GetAccountRequest{Name: name})
	return found.GetAccount()
}

// keptRules warns of an update that seems to cover the rules, and has other rules than the account.
func (s accountService) keptRules(ctx context.Context, sent *config.Account, mask []string) warnings {
	if covered := slices.Contains(mask, "*") || len(mask) == 0 && len(sent.GetRules()) > 0; !covered {
		return nil
	}
	stored, same := s.storedAccount(ctx, sent.GetName()), func(a, b *config.Rule) bool { return proto.Equal(a, b) }
	if stored == nil || slices.EqualFunc(stored.GetRules(), sent.GetRules(), same) {
		return nil
	}
	return warning(warnRulesKept, "account.rules",
		"the account %s keeps its rules; SetRules replaces them", sent.GetName())
}

// ruleOf converts a rule that a node has accepted.
func ruleOf(r *config.Rule) rights.Rule {
	rule := rights.Rule{Default: r.GetDefaultPolicy(), Deny: r.GetDeny()}
	rule.Resource, _ = rights.ParseResource(r.GetResource())
	rule.Actions, _ = rights.ParseActions(r.GetActions()...)
	rule.Sources, _ = rights.ParseSources(r.GetSourceIps()...)
	return rule
}

// SuperWarning returns the warning that no revocation limits an account, or nil if the account is not Super.
func SuperWarning(name string, account *config.Account) []*adminv1.Warning {
	if !account.GetSuper() {
		return nil
	}
	return warning(WarnStillAllowed, "name",
		"the account %s is Super, and may do everything whatever its rules say", name)
}

// revocationWarnings applies an accepted revocation to the account as it was before, which is nil if it is not known.
// That copy may be a moment old, so the node's answer `changed` overrules it.
func revocationWarnings(name string, before *config.Account, rules []*config.Rule, changed bool) (all warnings) {
	account := &rights.Account{Name: name, Rules: converted(before.GetRules(), ruleOf)}
	revoked, had, denied := converted(rules, ruleOf), make([]bool, len(rules)), make([]bool, len(rules))
	for i, r := range revoked {
		denied[i] = account.CheckRevoke(r.Default, r.Resource, r.Actions) != nil
		had[i] = account.Revoke(r.Default, r.Resource, r.Actions)
	}
	all = SuperWarning(name, before)
	identity, hadAny := rights.IdentityOf(account), slices.Contains(had, true)
	for i, r := range revoked {
		field := fmt.Sprintf("rules[%d]", i)
		if !changed || hadAny && !had[i] {
			all = append(all, warning(warnNoRule, field,
				"the account %s has no rule with %v on exactly %v, so this revokes nothing", name, r.Actions, r.Resource)...)
		}
		for j := range account.Rules {
			left := &account.Rules[j]
			if actions := stillAllowed(identity, left, r); actions != 0 && !denied[i] { // To lift a denial is to allow.
				all = append(all, warning(WarnStillAllowed, field,
					"the rule of %s on %v still allows %v; ExplainRight shows what decides", name, left.Resource, actions)...)
			}
		}
		if len(all) >= maxRuleWarnings {
			return all[:maxRuleWarnings]
		}
	}
	return all
}

// stillAllowed returns the revoked actions that a rule of an identity allows, on the revoked resource or a part of it.
func stillAllowed(identity *rights.Identity, left *rights.Rule, revoked rights.Rule) (actions rights.Action) {
	on, from := revoked.Resource, netip.Addr{}
	stem, isPattern := strings.CutSuffix(on.String(), "*")
	if isPattern && strings.HasPrefix(left.Resource.String(), stem) {
		on = left.Resource
	}
	if len(left.Sources) > 0 {
		from = left.Sources[0].Addr()
	}
	for action := rights.Pub; action&rights.All != 0; action <<= 1 {
		if d := identity.Decide(from, action&revoked.Actions, on); d.Allowed && d.Rule == left {
			actions |= action
		}
	}
	return actions
}
