package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

func (a *app) rightsCommand() *cobra.Command {
	return a.configParent(&cobra.Command{
		Use:   "rights",
		Short: "Manage ACLs: grant, revoke and explain rights, list denials, export and import accounts",
		Long: "Rights are the rules of RocketMQ's ACL 2.0: each rule allows or denies actions on a resource. The\n" +
			"most specific rule decides, and a call without a rule is denied. A producer needs Pub on its topics.\n" +
			"A consumer needs Sub on its consumer group and on its topics.",
		Example: "  tandemctl rights grant shop --action Pub --resource Topic:orders\n" +
			"  tandemctl rights denials\n" +
			"  tandemctl rights import plain_acl.yml --dry-run",
	}, a.keygenCommand(), a.grantCommand(), a.revokeCommand(), a.setRulesCommand(), a.rulesCommand(),
		a.explainCommand(), a.denialsCommand(), a.rightsStatusCommand(), a.rightsExportCommand(),
		a.rightsImportCommand())
}

// ruleFlags are rules that differ only in their resource.
type ruleFlags struct {
	actions, resources, sources []string
	deny, byDefault             bool
}

func (f *ruleFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringSliceVar(&f.actions, "action", nil, "`actions` of the rule: "+strings.Join(actionWords, ", "))
	fs.StringSliceVar(&f.resources, "resource", nil,
		"`resources` of the rule, such as Topic:orders, Group:bill* or *; the types are Topic, "+
			"Group, Cluster and Ledger")
	offer(cmd, "action", actionWords...)
}

var actionWords = []string{"Pub", "Sub", "Create", "Update", "Delete", "Get", "List", "All"}

func (f *ruleFlags) policyFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.byDefault, "default", false,
		"use the Default policy, whose rules apply only if no other rule matches")
}

// rules checks the flags before any node is called, and describes them.
func (f *ruleFlags) rules() ([]*config.Rule, string, error) {
	if len(f.resources) == 0 {
		return nil, "", usagef("--resource is missing; write for example --resource Topic:orders")
	}
	actions, err := rights.ParseActions(f.actions...)
	_, sourceErr := rights.ParseSources(f.sources...)
	var all []*config.Rule
	var names []string
	for _, text := range f.resources {
		on, resourceErr := rights.ParseResource(text)
		err, names = cmp.Or(err, sourceErr, resourceErr), append(names, on.String())
		all = append(all, &config.Rule{
			Resource: on.String(), Actions: actions.Names(), SourceIps: f.sources, Deny: f.deny, DefaultPolicy: f.byDefault,
		})
	}
	return all, actions.String() + " on " + strings.Join(names, ", "), wrapUsage(err)
}

func (a *app) grantCommand() *cobra.Command {
	var f ruleFlags
	cmd := &cobra.Command{
		Use:   "grant ACCOUNT",
		Short: "Add an ACL rule that allows or denies actions on resources to an account",
		Example: "  tandemctl rights grant shop --action Pub --resource Topic:orders\n" +
			"  tandemctl rights grant billing --action Sub --resource Topic:orders,Group:billing\n" +
			"  tandemctl rights grant audit --action Sub --resource 'Topic:*' --source 10.1.0.0/16\n" +
			"  tandemctl rights grant audit --action All --resource Topic:salaries --deny",
		Args: oneName("account"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("source") && len(f.sources) == 0 { // as from a variable that is not set
				return usagef("--source is empty; name addresses, or leave it out for a rule that holds for all")
			}
			rules, what, err := f.rules()
			if err != nil {
				return err
			}
			did := "Granted "
			if f.deny {
				did = "Denied "
			}
			ctx, req := cmd.Context(), &adminv1.GrantRightsRequest{Name: args[0], Rules: rules}
			grant := func(api accountAPI) (accountChangeResponse, error) { return api.GrantRights(ctx, req) }
			return a.changeAccount(ctx, grant, did+what+" to "+args[0]+".", args[0]+" has that rule already.")
		},
	}
	f.register(cmd)
	f.policyFlag(cmd)
	cmd.Flags().StringSliceVar(&f.sources, "source", nil,
		"apply the rule only to callers from these IP `addresses` or ranges")
	cmd.Flags().BoolVar(&f.deny, "deny", false,
		"deny the actions instead of allowing them, as an exception to a wider rule")
	return cmd
}

func (a *app) revokeCommand() *cobra.Command {
	var f ruleFlags
	var all, lift bool
	cmd := &cobra.Command{
		Use:   "revoke ACCOUNT",
		Short: "Remove actions from an account's rules, and end the open streams that needed them",
		Long: "Remove actions from the account's rule for exactly this resource. Without --action, remove the whole\n" +
			"rule. If another rule still allows the revoked actions, the command says so. A deny rule is changed\n" +
			"only with --lift-denial, so the account never gains rights by accident.",
		Example: "  tandemctl rights revoke shop --action Pub --resource Topic:orders\n" +
			"  tandemctl rights revoke audit --resource Topic:salaries --lift-denial\n" +
			"  tandemctl rights revoke shop --all",
		Args: oneName("account"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			req, what := &adminv1.RevokeRightsRequest{Name: args[0], LiftDenials: lift}, "all rules"
			if all && len(f.actions)+len(f.resources) > 0 {
				return usagef("--all cannot be combined with --action or --resource")
			}
			if !cmd.Flags().Changed("action") {
				f.actions = []string{"All"}
			}
			if !all {
				if req.Rules, what, err = f.rules(); err != nil {
					return err
				}
			}
			did := "Revoked " + what + " from " + args[0] + "."
			if lift {
				did = "Took " + what + " out of the rules of " + args[0] + ", denials included."
			}
			return a.revoke(cmd.Context(), req, did)
		},
	}
	f.register(cmd)
	f.policyFlag(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "remove all rules of the account")
	cmd.Flags().BoolVar(&lift, "lift-denial", false, "also change a deny rule, so that wider rules apply again")
	return cmd
}

// revoke revokes the rules of a request, or all rules if it has none. It says what the account may still do.
func (a *app) revoke(ctx context.Context, req *adminv1.RevokeRightsRequest, did string) error {
	resp := &adminv1.RevokeRightsResponse{}
	err := a.changeAccount(ctx, func(api accountAPI) (_ accountChangeResponse, err error) {
		if len(req.GetRules()) == 0 {
			found, err := api.GetAccount(ctx, &adminv1.GetAccountRequest{Name: req.GetName()})
			if req.Rules, req.LiftDenials = found.GetAccount().GetRules(), true; len(req.GetRules()) == 0 {
				resp.Warnings = adminapi.SuperWarning(req.GetName(), found.GetAccount())
				return resp, err
			}
		}
		resp, err = api.RevokeRights(ctx, req)
		return resp, err
	}, did, req.GetName()+" has no such rule; nothing was revoked.")
	for _, w := range resp.GetWarnings() {
		if resp.GetChanged() || w.GetCode() == adminapi.WarnStillAllowed { // The result has said the rest.
			a.advise(strings.ReplaceAll(w.GetMessage(), "ExplainRight", "`tandemctl rights explain`"))
		}
	}
	return err
}

func (a *app) rulesCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list [ACCOUNT]", Short: "List the rules of an account, or of all", Example: "  tandemctl rights list shop",
		Args: atMostOneName,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withAccounts(cmd.Context(), args, a.printRules)
		},
	}
}

func (a *app) printRules(all []*config.Account) error {
	type line struct {
		Account  string   `json:"account"`
		Policy   string   `json:"policy"`
		Decision string   `json:"decision"`
		Actions  []string `json:"actions"`
		Resource string   `json:"resource"`
		Sources  []string `json:"sources,omitempty"`
	}
	list := a.listing(a.out, "ACCOUNT", "DECISION", "ACTIONS", "RESOURCE", "SOURCES", "POLICY")
	for _, one := range all {
		var lines []line
		if one.GetSuper() {
			lines = append(lines, line{one.GetName(), "Super", "Allow", []string{"All"}, "*", nil})
		}
		for _, r := range one.GetRules() {
			l := line{one.GetName(), "Custom", "Allow", r.GetActions(), r.GetResource(), r.GetSourceIps()}
			if r.GetDefaultPolicy() {
				l.Policy = "Default"
			}
			if r.GetDeny() {
				l.Decision = "Deny"
			}
			lines = append(lines, l)
		}
		slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.Resource, b.Resource) })
		for _, l := range lines {
			sources := orDash(strings.Join(l.Sources, ","))
			list.add(l, l.Account, l.Decision, strings.Join(l.Actions, ","), l.Resource, sources, l.Policy)
		}
	}
	return list.end("There are no rules; `tandemctl rights grant` adds one.", nil)
}

func (a *app) explainCommand() *cobra.Command {
	req := &adminv1.ExplainRightRequest{}
	cmd := &cobra.Command{
		Use:     "explain [ACCOUNT]",
		Short:   "Say whether an account may do something, and by which rule; exit code 1 if not",
		Example: "  tandemctl rights explain shop --action Pub --resource Topic:orders",
		Args:    atMostOneName,
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Name = strings.Join(args, "")
			if req.GetAction() == "" || req.GetResource() == "" {
				return usagef("%s needs --action and --resource", cmd.CommandPath())
			}
			return a.withAccountAPI(cmd.Context(), func(api accountAPI) error {
				resp, err := api.ExplainRight(cmd.Context(), req)
				switch {
				case err != nil:
				case a.json():
					err = printJSON(a.out, &configsyncv1.ExplainRightResponse{
						Account: resp.GetName(), Allowed: resp.GetAllowed(), Rule: resp.GetRule(),
						Explanation: resp.GetExplanation(), Remedy: resp.GetRemedy(),
					})
				case resp.GetAllowed():
					sayf(a.out, "Allowed for %s: %s.\n", resp.GetName(), resp.GetExplanation())
				default:
					sayf(a.out, "Denied to %s: %s.\n", resp.GetName(), resp.GetExplanation())
					if resp.GetRemedy() != "" {
						say(a.out, "  ->", resp.GetRemedy())
					}
				}
				if err == nil && !resp.GetAllowed() {
					return errReported
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&req.Action, "action", "", "the `action`, such as Pub")
	cmd.Flags().StringVar(&req.Resource, "resource", "", "the `resource`, such as Topic:orders")
	cmd.Flags().StringVar(&req.SourceIp, "source", "", "IP `address` of the caller; the default is 127.0.0.1")
	return cmd
}
