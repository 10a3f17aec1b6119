package cli

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
)

const ruleForm = "allow|deny ACTIONS on RESOURCES [from ADDRESSES] [by default]"

// rulePattern reads a rule as explanations and the audit log write it.
var rulePattern = regexp.MustCompile(`^(allow|deny) (\S+) on (\S+)(?: from (\S+))?( by default)?$`)

func (a *app) setRulesCommand() *cobra.Command {
	req := &adminv1.SetRulesRequest{}
	cmd := &cobra.Command{
		Use:   "set ACCOUNT RULE...",
		Short: "Replace all rules of an account in one step",
		Long: "Give the account exactly these rules, and remove all others, also those that deny. If two commands run\n" +
			"at once, the rules of one remain. Each RULE is one argument, whose lists have commas and no spaces:\n\n" +
			"  " + ruleForm,
		Example: "  tandemctl rights set billing 'allow Sub on Topic:orders' 'allow Sub,Update on Group:billing'\n" +
			"  tandemctl rights set audit 'allow Sub on Topic:* from 10.1.0.0/16' 'deny All on Topic:salaries'",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				return usagef("%s takes an account and its rules; `tandemctl rights revoke --all` removes all rules",
					cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			req.Name = args[0]
			if req.Rules, err = parseRules(args[1:]); err != nil {
				return err
			}
			did := "Replaced"
			if req.GetValidateOnly() {
				did = "Would replace"
			}
			did += " the rules of " + args[0] + " with " + human.Plural(len(req.GetRules()), "rule") + "."
			return a.changeAccount(cmd.Context(), func(api accountAPI) (accountChangeResponse, error) {
				resp, err := api.SetRules(cmd.Context(), req)
				a.showWarnings(resp.GetWarnings())
				return resp, err
			}, did, args[0]+" has these rules already.")
		},
	}
	cmd.Flags().Uint64Var(&req.IfEtag, "if-etag", 0,
		"make the change only if the rules still have this `etag`, which account list -o json shows as rulesEtag")
	cmd.Flags().BoolVar(&req.ValidateOnly, "dry-run", false, "only say whether the rules would change")
	return cmd
}

func parseRules(texts []string) (all []*config.Rule, _ error) {
	for _, text := range texts {
		parts := rulePattern.FindStringSubmatch(strings.Join(strings.Fields(text), " "))
		if parts == nil {
			return nil, usagef("%q is not a rule; write '%s', with the quotes", text, ruleForm)
		}
		f := ruleFlags{
			deny: parts[1] == "deny", actions: parts[2:3], resources: strings.Split(parts[3], ","), byDefault: parts[5] != "",
		}
		if parts[4] != "" {
			f.sources = strings.Split(parts[4], ",")
		}
		rules, _, err := f.rules()
		if err != nil {
			return nil, err
		}
		all = append(all, rules...)
	}
	return all, nil
}
