package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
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

// account returns an account with the settings of the flags.
func (f *accountFlags) account(name string) *config.Account {
	return &config.Account{
		Name: name, Super: f.super, CertificateNames: f.certificates,
		Quota: &configsyncv1.Quota{
			SendMessages: f.messages, SendBytes: int64(f.sendBytes), ReceiveBytes: int64(f.receiveBytes),
		},
	}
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
			ctx, name := cmd.Context(), args[0]
			req := &adminv1.CreateAccountRequest{Account: f.account(name), NoSecret: noSecret || name == rights.Anonymous}
			if req.GetNoSecret() && secretFile != "" {
				return usagef("--secret-file cannot be used for an account that has no secret")
			} else if !req.GetNoSecret() {
				if req.Secret, err = a.secretFrom(secretFile); err != nil {
					return err
				}
			}
			create := func(api accountAPI) (accountChangeResponse, error) { return api.CreateAccount(ctx, req) }
			done := "Created the account " + name + "."
			if req.GetNoSecret() || secretFile != "" {
				return a.changeAccount(ctx, create, done, "The account "+name+" is there already.")
			}
			return a.changeSecret(ctx, create, name, req.GetSecret(), done)
		},
	}
	f.register(cmd)
	secretFileFlag(cmd, &secretFile)
	cmd.Flags().BoolVar(&noSecret, "no-secret", false, "create no secret; clients authenticate by certificate")
	return cmd
}

// updateAccount changes the fields of an account that the paths name.
func (a *app) updateAccount(ctx context.Context, account *config.Account, paths []string, did string) error {
	req := &adminv1.UpdateAccountRequest{Account: account, UpdateMask: &fieldmaskpb.FieldMask{Paths: paths}}
	update := func(api accountAPI) (accountChangeResponse, error) { return api.UpdateAccount(ctx, req) }
	return a.changeAccount(ctx, update, did+" the account "+account.GetName()+".",
		"The account "+account.GetName()+" has these settings already.")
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
			var paths []string
			for flag, path := range map[string]string{
				"super": "super", "certificate-name": "certificate_names", "send-messages": "quota.send_messages",
				"send-bytes": "quota.send_bytes", "receive-bytes": "quota.receive_bytes",
			} {
				if cmd.Flags().Changed(flag) {
					paths = append(paths, path)
				}
			}
			if len(paths) == 0 {
				return usagef("name what to change; see %s --help", cmd.CommandPath())
			}
			return a.updateAccount(cmd.Context(), f.account(args[0]), paths, "Updated")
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
			account := &config.Account{Name: args[0], Disabled: disabled}
			return a.updateAccount(cmd.Context(), account, []string{"disabled"}, did)
		},
	}
}

func (a *app) accountRotateCommand() *cobra.Command {
	var secretFile string
	var overlap time.Duration
	var finish, force bool
	cmd := &cobra.Command{
		Use:   "rotate NAME",
		Short: "Give an account a new secret; the old secret stays valid during the changeover",
		Long: "Give an account a new secret. The present secret stays valid until you give --finish, until the time\n" +
			"of --overlap ends, or until the next rotation. The new secret is the only output on stdout.\n" +
			"While connected clients use the previous secret, --finish and the next rotation need --force.",
		Example: "  tandemctl account rotate shop\n" +
			"  tandemctl account rotate shop --finish      # when all applications have the new secret\n" +
			"  tandemctl account rotate shop --overlap 0   # the secret has leaked",
		Args: oneName("account"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			ctx, timed := cmd.Context(), cmd.Flags().Changed("overlap")
			req := &adminv1.RotateSecretRequest{Name: args[0], Finish: finish, Force: force}
			rotate := func(api accountAPI) (accountChangeResponse, error) { return api.RotateSecret(ctx, req) }
			end := "until `tandemctl account rotate " + errdefs.ShellWord(args[0]) + " --finish`"
			switch {
			case finish && (timed || secretFile != ""):
				return usagef("--finish cannot be combined with --overlap or --secret-file")
			case finish:
				return a.changeAccount(ctx, rotate, "The previous secret of "+args[0]+" has ended.",
					args[0]+" has no previous secret.")
			case overlap < 0:
				return usagef("--overlap %v is negative", overlap)
			case overlap > 0:
				req.Overlap, end = durationpb.New(overlap), "for "+human.Duration(overlap)
			case timed:
				req.Overlap, end = durationpb.New(0), "no longer"
			}
			if req.Secret, err = a.secretFrom(secretFile); err != nil {
				return err
			}
			done := fmt.Sprintf("%s has a new secret; the previous one is accepted %s.", args[0], end)
			if secretFile != "" {
				return a.changeAccount(ctx, rotate, done, args[0]+" has this secret already.")
			}
			return a.changeSecret(ctx, rotate, args[0], req.GetSecret(), done)
		},
	}
	secretFileFlag(cmd, &secretFile)
	cmd.Flags().DurationVar(&overlap, "overlap", 0,
		"keep the present secret valid for this `time`; by default it stays valid until --finish")
	cmd.Flags().BoolVar(&finish, "finish", false, "invalidate the previous secret now, and create no new one")
	cmd.Flags().BoolVar(&force, "force", false, "invalidate the previous secret even if connected clients use it")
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
			ctx, req := cmd.Context(), &adminv1.DeleteAccountRequest{Name: args[0]}
			remove := func(api accountAPI) (accountChangeResponse, error) { return api.DeleteAccount(ctx, req) }
			return a.changeAccount(ctx, remove, "Deleted the account "+args[0]+".", "There is no account "+args[0]+".")
		},
	}
	yesFlag(cmd, &yes)
	return cmd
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
			return a.withAccountAPI(cmd.Context(), func(api accountAPI) error {
				me, err := api.WhoAmI(cmd.Context(), &adminv1.WhoAmIRequest{})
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
