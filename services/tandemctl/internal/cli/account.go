package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rights"
)

func (a *app) accountCommand() *cobra.Command {
	return a.configParent(&cobra.Command{
		Use:   "account",
		Short: "Create, list, change and delete ACL accounts, and rotate their secrets",
		Long: "An account is what RocketMQ's ACL calls a user, and its name is the access key. Accounts apply to\n" +
			"all broker groups. Only a Super account or the holder of the cluster key can change them.\n" +
			"`tandemctl rights` manages what each account may do.",
		Example: "  tandemctl account create admin --super --key-file cluster.key\n" +
			"  tandemctl account create shop\n" +
			"  tandemctl account update shop --send-messages 5k",
	}, a.accountCreateCommand(), a.accountListCommand(), a.accountUpdateCommand(),
		a.accountSwitchCommand("enable", "Enable an account that was disabled", false),
		a.accountSwitchCommand("disable",
			"Disable an account and end its open streams, but keep its secret and rules", true),
		a.accountRotateCommand(), a.accountDeleteCommand(), a.whoAmICommand(), a.accountHeaderCommand())
}

// withRights calls f with the accounts as the nodes serve them, for the tasks that the admin API lacks.
func (a *app) withRights(ctx context.Context, f func(*config.Rights) error) error {
	return a.withCluster(ctx, usingRights(ctx, f))
}

// withAccountStore calls f with the accounts, also where this machine reaches only a proxy.
func (a *app) withAccountStore(ctx context.Context, f func(accountStore) error) error {
	return a.withNodesOrAPI(ctx, usingRights(ctx, func(r *config.Rights) error { return f(r) }),
		func(api *adminAPI) error { return wrapUsage(f(proxiedAccounts{adminv1.NewAccountServiceClient(api)})) })
}

func usingRights(ctx context.Context, f func(*config.Rights) error) func(*admin.Cluster) error {
	return func(c *admin.Cluster) error {
		r, err := c.Rights(ctx)
		if err == nil {
			err = f(r)
		}
		return wrapUsage(err)
	}
}

// changeRights makes one change, and says whether it made a difference.
func (a *app) changeRights(ctx context.Context, c *config.RightsChange, done, same string) error {
	return a.withAccountStore(ctx, func(r accountStore) error {
		resp, err := r.Change(ctx, &configsyncv1.ChangeRightsRequest{Changes: []*config.RightsChange{c}})
		switch {
		case err != nil:
			return err
		case len(resp.GetChanged()) > 0 && !resp.GetChanged()[0]:
			done = same
		}
		return a.result(resp, "%s", done)
	})
}

// changeSecret makes a change that has a new secret, and shows that. Only the secret goes to stdout.
func (a *app) changeSecret(ctx context.Context, c *config.RightsChange, secret, done string) error {
	return a.withAccountStore(ctx, func(r accountStore) error {
		_, err := r.Change(ctx, &configsyncv1.ChangeRightsRequest{Changes: []*config.RightsChange{c}})
		switch class := errdefs.ClassOf(err); {
		case errors.Is(err, config.ErrNotConfirmed) && errdefs.As(err).Meta["refusal"] != "":
			return err // The unconfirmed change is an earlier one, so this secret is not in effect.
		case class == errdefs.Unavailable, class == errdefs.DeadlineExceeded, class == errdefs.Canceled:
			done = "The change may have been made; to repeat it, give this secret to --secret-file."
		case err != nil:
			return err
		}
		if a.json() {
			return cmp.Or(err, printJSON(a.out, map[string]string{"account": c.GetAccount(), "secret": secret}))
		}
		sayf(a.errOut, "%s The secret is shown only now:\n", done)
		say(a.out, secret)
		return err
	})
}

// accountFlags are the settings of an account.
type accountFlags struct {
	super                   bool
	messages                int64
	sendBytes, receiveBytes byteSize
	certificates            []string
}

func (f *accountFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.BoolVar(&f.super, "super", false, "make it a Super account, which may do everything")
	fs.Int64Var(&f.messages, "send-messages", 0,
		"most messages that the account may send per second through each server; 0 means no limit")
	fs.Var(&f.sendBytes, "send-bytes",
		"total `size` that the account may send per second through each server; 0 means no limit")
	fs.Var(&f.receiveBytes, "receive-bytes",
		"total `size` that the account may receive per second through each server; 0 means no limit")
	fs.StringSliceVar(&f.certificates, "certificate-name", nil,
		"authenticate clients whose certificate has one of these `names` (URI, DNS name or common name)")
}

func secretFileFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "secret-file", "",
		"read the secret from this `file` (- is stdin); by default a secret is generated")
}

func (a *app) accountCreateCommand() *cobra.Command {
	var f accountFlags
	var secretFile string
	var noSecret bool
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Add an account, and show its secret once",
		Long: "Add an account without any right. A new secret is the only output on stdout. The account `anonymous`\n" +
			"has no secret: it stands for callers without credentials.",
		Example: "  secret=$(tandemctl account create shop)\n" +
			"  tandemctl account create shop --secret-file - < secret.txt\n" +
			"  tandemctl account create billing --no-secret --certificate-name billing.example.com",
		Args: oneName("account"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			create := &configsyncv1.CreateAccount{Account: &config.Account{
				Super: f.super, CertificateNames: f.certificates,
				Quota: &configsyncv1.Quota{
					SendMessages: f.messages, SendBytes: int64(f.sendBytes),
					ReceiveBytes: int64(f.receiveBytes),
				},
			}}
			if noSecret = noSecret || args[0] == rights.Anonymous; noSecret && secretFile != "" {
				return usagef("--secret-file cannot be used for an account that has no secret")
			} else if !noSecret {
				if create.Secret, err = a.secretFrom(secretFile); err != nil {
					return err
				}
			}
			c := &config.RightsChange{Account: args[0], Change: &configsyncv1.RightsChange_Create{Create: create}}
			done := "Created the account " + args[0] + "."
			if noSecret || secretFile != "" {
				return a.changeRights(cmd.Context(), c, done, "The account "+args[0]+" is there already.")
			}
			return a.changeSecret(cmd.Context(), c, create.GetSecret(), done)
		},
	}
	f.register(cmd)
	secretFileFlag(cmd, &secretFile)
	cmd.Flags().BoolVar(&noSecret, "no-secret", false, "create no secret; clients authenticate by certificate")
	return cmd
}

func given[T any](cmd *cobra.Command, flag string, value T) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return &value
}

func (a *app) updateAccount(ctx context.Context, name string, u *configsyncv1.UpdateAccount, did string) error {
	c := &config.RightsChange{Account: name, Change: &configsyncv1.RightsChange_Update{Update: u}}
	return a.changeRights(ctx, c, did+" the account "+name+".",
		"The account "+name+" has these settings already.")
}

func (a *app) accountUpdateCommand() *cobra.Command {
	var f accountFlags
	cmd := &cobra.Command{
		Use:   "update NAME",
		Short: "Change quotas or certificate names, or whether an account is an admin",
		Example: "  tandemctl account update shop --send-messages 5k --send-bytes 10MiB\n" +
			"  tandemctl account update alice --super=false\n" +
			"  tandemctl account update billing --certificate-name ''   # none",
		Args: oneName("account"),
		RunE: func(cmd *cobra.Command, args []string) error {
			u := &configsyncv1.UpdateAccount{
				Super: given(cmd, "super", f.super), SendMessages: given(cmd, "send-messages", f.messages),
				SendBytes:    given(cmd, "send-bytes", int64(f.sendBytes)),
				ReceiveBytes: given(cmd, "receive-bytes", int64(f.receiveBytes)),
			}
			if cmd.Flags().Changed("certificate-name") {
				u.CertificateNames = &configsyncv1.CertificateNames{Names: f.certificates}
			}
			if u.String() == "" {
				return usagef("name what to change; see %s --help", cmd.CommandPath())
			}
			return a.updateAccount(cmd.Context(), args[0], u, "Updated")
		},
	}
	f.register(cmd)
	return cmd
}

func (a *app) accountSwitchCommand(verb, short string, disabled bool) *cobra.Command {
	return &cobra.Command{
		Use: verb + " NAME", Short: short, Example: "  tandemctl account " + verb + " shop", Args: oneName("account"),
		RunE: func(cmd *cobra.Command, args []string) error {
			did := strings.ToUpper(verb[:1]) + verb[1:] + "d"
			return a.updateAccount(cmd.Context(), args[0], &configsyncv1.UpdateAccount{Disabled: &disabled}, did)
		},
	}
}

func (a *app) accountRotateCommand() *cobra.Command {
	var secretFile string
	var overlap time.Duration
	var finish bool
	cmd := &cobra.Command{
		Use:   "rotate NAME",
		Short: "Give an account a new secret; the old secret stays valid during the changeover",
		Long: "Give an account a new secret. The present secret stays valid until you give --finish, until the time\n" +
			"of --overlap ends, or until the next rotation. The new secret is the only output on stdout.",
		Example: "  tandemctl account rotate shop\n" +
			"  tandemctl account rotate shop --finish      # when all applications have the new secret\n" +
			"  tandemctl account rotate shop --overlap 0   # the secret has leaked",
		Args: oneName("account"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			set, timed := &configsyncv1.SetSecret{}, cmd.Flags().Changed("overlap")
			c := &config.RightsChange{Account: args[0], Change: &configsyncv1.RightsChange_SetSecret{SetSecret: set}}
			end := "until `tandemctl account rotate " + shellWord(args[0]) + " --finish`"
			switch {
			case finish && (timed || secretFile != ""):
				return usagef("--finish cannot be combined with --overlap or --secret-file")
			case finish:
				return a.changeRights(cmd.Context(), c, "The previous secret of "+args[0]+" has ended.",
					args[0]+" has no previous secret.")
			case overlap < 0:
				return usagef("--overlap %v is negative", overlap)
			case overlap > 0:
				set.Overlap, end = durationpb.New(overlap), "for "+human.Duration(overlap)
			case timed:
				end = "no longer"
			}
			set.KeepPrevious = !timed || overlap > 0
			if set.Secret, err = a.secretFrom(secretFile); err != nil {
				return err
			}
			done := fmt.Sprintf("%s has a new secret; the previous one is accepted %s.", args[0], end)
			if secretFile != "" {
				return a.changeRights(cmd.Context(), c, done, args[0]+" has this secret already.")
			}
			return a.changeSecret(cmd.Context(), c, set.GetSecret(), done)
		},
	}
	secretFileFlag(cmd, &secretFile)
	cmd.Flags().DurationVar(&overlap, "overlap", 0,
		"keep the present secret valid for this `time`; by default it stays valid until --finish")
	cmd.Flags().BoolVar(&finish, "finish", false, "invalidate the previous secret now, and create no new one")
	return cmd
}

func (a *app) accountDeleteCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Remove an account with its rules, and end its open streams",
		Example: "  tandemctl account delete shop --yes", Args: oneName("account"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.confirm(yes, "Applications that use %s are refused from now on. Delete it with its rules?",
				args[0]); err != nil {
				return err
			}
			c := &config.RightsChange{
				Account: args[0],
				Change:  &configsyncv1.RightsChange_Delete{Delete: &configsyncv1.DeleteAccount{}},
			}
			return a.changeRights(cmd.Context(), c, "Deleted the account "+args[0]+".", "There is no account "+args[0]+".")
		},
	}
	yesFlag(cmd, &yes)
	return cmd
}

// withAccounts calls f with the account that args name, or with all.
func (a *app) withAccounts(ctx context.Context, args []string, f func([]*config.Account) error) error {
	return a.withAccountStore(ctx, func(r accountStore) error {
		name := strings.Join(args, "")
		all, err := r.List(ctx, name)
		if err == nil && name != "" && len(all) == 0 {
			err = rights.ErrNoAccount.With("account", name)
		}
		if err != nil {
			return err
		}
		return f(all)
	})
}

func (a *app) accountListCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list [NAME]", Short: "List accounts, without their secrets", Example: "  tandemctl account list",
		Args: atMostOneName,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withAccounts(cmd.Context(), args, a.printAccounts)
		},
	}
}

func (a *app) whoAmICommand() *cobra.Command {
	return &cobra.Command{
		Use: "whoami", Short: "Show the account that your credentials belong to, with its rules", Args: noArgs,
		Example: "  tandemctl account whoami",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withAccountStore(cmd.Context(), func(r accountStore) error {
				me, err := r.WhoAmI(cmd.Context())
				if err != nil {
					return err
				}
				one := []*config.Account{me.GetAccount()}
				if err = a.printAccounts(one); err != nil || a.json() || len(me.GetAccount().GetRules()) == 0 {
					return err
				}
				say(a.out)
				return a.printRules(one)
			})
		},
	}
}

func (a *app) accountHeaderCommand() *cobra.Command {
	return &cobra.Command{
		Use: "header", Short: "Print the header with which a gRPC client identifies itself", Args: noArgs,
		Long: "Print the header for grpcurl and for generated gRPC clients. It is made from TANDEMCTL_ACCOUNT and\n" +
			"TANDEMCTL_SECRET, or from the cluster key, without a call to the cluster. Protect it like the secret.",
		Example: "  tandemctl account header\n" +
			"  tandemctl account header --key-file cluster.key",
		RunE: func(*cobra.Command, []string) error {
			if a.credentials == nil {
				return usagef("there are no credentials; set %s and %s, or give --key-file", accountVar, secretVar)
			}
			value := grpcx.BearerPrefix + a.credentials.Token()
			if a.json() {
				return printJSON(a.out, map[string]string{grpcx.AuthorizationHeader: value})
			}
			sayf(a.out, "%s: %s\n", grpcx.AuthorizationHeader, value)
			return nil
		},
	}
}

func (a *app) printAccounts(all []*config.Account) error {
	list := a.listing(a.out, "ACCOUNT", "TYPE", "STATE", "SECRET", "RULES", "QUOTA A SECOND", "CERTIFICATE NAMES")
	for _, one := range all {
		kind, state := "Normal", "enabled"
		if one.GetSuper() {
			kind = "Super"
		}
		if one.GetDisabled() {
			state = "disabled"
		}
		list.add(one, one.GetName(), kind, state, secretState(one), itoa(len(one.GetRules())),
			quotaText(one.GetQuota()), cell(strings.Join(one.GetCertificateNames(), ",")))
	}
	return list.end("There are no accounts yet; `tandemctl account create admin --super` adds the first.", nil)
}

func secretState(one *config.Account) string {
	switch until := one.GetPreviousSecretUntil(); {
	case until != nil:
		return "two until " + until.AsTime().Format(time.DateTime)
	case one.GetHasPreviousSecret():
		return "two"
	case one.GetHasSecret():
		return "one"
	}
	return "-"
}

func quotaText(q *configsyncv1.Quota) string {
	var parts []string
	if n := q.GetSendMessages(); n > 0 {
		parts = append(parts, "send "+human.Plural(int(n), "message"))
	}
	if n := q.GetSendBytes(); n > 0 {
		parts = append(parts, "send "+human.Size(n))
	}
	if n := q.GetReceiveBytes(); n > 0 {
		parts = append(parts, "receive "+human.Size(n))
	}
	return orDash(strings.Join(parts, ", "))
}
