package cli

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
)

const (
	defaultConfigAddr = "127.0.0.1:10921"
	configAddrVar     = "TANDEMCTL_CONFIG_ADDR"
)

func (a *app) configCommand() *cobra.Command {
	return a.configParent(&cobra.Command{
		Use:   "config",
		Short: "Show, compare, export and import the tables of topics, consumer groups and offsets",
		Long: "Config sync keeps four tables on the master and on every slave of a broker group: topics, consumer\n" +
			"groups, consumer offsets and delay offsets. `tandemctl topic`, `group` and `offset` show and change\n" +
			"their entries.",
		Example: "  tandemctl config status -w\n" +
			"  tandemctl config diff 10.0.0.1:10921 10.0.0.2:10921\n" +
			"  tandemctl config export --dir ./tables\n" +
			"  tandemctl config import ./tables --dry-run",
	}, a.configStatusCommand(), a.configDiffCommand(), a.configExportCommand(), a.configImportCommand())
}

// configParent is a command whose subcommands speak to config sync nodes.
func (a *app) configParent(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	a.addrFlag(cmd, &a.configAddr, "proxy, or of nodes", configAddrVar, defaultConfigAddr)
	return a.parent(cmd, subcommands...)
}

// localFlag adds --local to a command that reads.
func (a *app) localFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&a.local, "local", false, "read from the first node of --addr that answers, instead of the master")
	return cmd
}

func (a *app) configOptions(addrs ...string) config.Options {
	var t trouble
	return config.Options{
		Addresses: trimmed(addrs), TLS: a.tls, Timeout: a.timeout, MaxMessage: int(a.maxMessage), Local: a.local,
		OnRetry: func(err error, _ time.Duration) { t.tell(a, err) }, Credentials: a.credentials, Network: a.network,
	}
}

// withConfig calls f with a client of the config sync nodes of one broker group. Of several, --broker must choose it,
// unless the command names its node.
func (a *app) withConfig(ctx context.Context, node string, f func(*config.Client) error) error {
	if node != "" {
		return a.namedNodeError(ctx, node, a.withConfigAt([]string{node}, f))
	}
	n, err := a.oneGroup(ctx)
	if err == nil && len(n.ConfigSyncs) == 0 {
		err = admin.ErrNoConfigSync
	}
	if err != nil {
		return err
	}
	return a.withConfigAt(n.ConfigSyncs, f)
}

func (a *app) withConfigAt(addrs []string, f func(*config.Client) error) error {
	c, err := config.Dial(a.configOptions(addrs...))
	if err != nil {
		return wrapUsage(err)
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	return mark(f(c), configAdvice)
}

// configAdvice is what this command line can offer beyond the error's own remedy.
func configAdvice(e *errdefs.Error) []string {
	switch e.Reason {
	case config.ErrUnreachable.Reason:
		if strings.Contains(e.Msg, "no answer from ") {
			return nil // something is there
		}
		return []string{"is a config sync node running there? `tandemctl playground` starts one beside each storage", "name other addresses with --addr or " + configAddrVar}
	case config.ErrNoMaster.Reason:
		return []string{"`tandemctl config status` shows each node's role; " +
			"a config sync node has the role of its storage (`tandemctl status`)"}
	case config.ErrNotMaster.Reason:
		return notMasterAdvice(e)
	case config.ErrOutcomeUnknown.Reason:
		return []string{"`tandemctl topic get`, `tandemctl group get` and `tandemctl offset list` show what there is"}
	case "OFFSET_BEYOND_END":
		return []string{"`tandemctl queues` shows the first and next offset of each queue"}
	}
	switch {
	case e.Class == errdefs.AlreadyExists:
		return []string{"change it with `update`"}
	case e.Class == errdefs.NotFound:
		return []string{"`list` shows what there is, and `create` adds an entry"}
	case e.Class == errdefs.DeadlineExceeded || errors.Is(e, context.DeadlineExceeded):
		return []string{"give it more time with --timeout; `tandemctl config status` shows what the nodes are busy with"}
	}
	return nil
}

// kindsOf reads --tables.
func kindsOf(names []string) ([]config.Kind, error) {
	var kinds []config.Kind
	for _, n := range names {
		i := slices.Index(human.Tables, n)
		if i < 0 {
			return nil, usagef("--tables %q is not one of %s", n, strings.Join(human.Tables, ", "))
		}
		kinds = append(kinds, config.Kind(i+1))
	}
	return kinds, nil
}

func kindsFlag(cmd *cobra.Command, names *[]string) {
	cmd.Flags().StringSliceVar(names, "tables", nil, "only these `tables`: "+strings.Join(human.Tables, ", "))
	offer(cmd, "tables", human.Tables...)
}

// completeNames completes the name of an entry of a table.
func completeNames[E admin.Entry](a *app, of func(*adminAPI, string) entryAPI[E]) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Second)
		defer cancel()
		var names []string
		if a.aim(cmd) == nil { // the flags of cmd were not known before
			_ = a.withAPI(ctx, func(api *adminAPI) error { // nothing to offer where no node answers
				rows, err := of(api, a.broker).list(ctx, prefix)
				for _, r := range rows {
					names = append(names, r.Value.GetName())
				}
				return err
			})
		}
		return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
	}
}

// pairs reads name=value flags.
func pairs(flag string, texts []string) (map[string]string, error) {
	all := map[string]string{}
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, usagef("--%s %q is not name=value", flag, text)
		}
		all[name] = value
	}
	return all, nil
}

// attributeText writes attributes as name=value, by name.
func attributeText(all map[string]string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		parts = append(parts, name+"="+all[name])
	}
	return orDash(strings.Join(parts, " "))
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// previewed makes a change after its dry run was shown and confirmed. change writes what it does, or would do, to w.
func (a *app) previewed(dryRun, yes bool, question string, change func(w io.Writer, dry bool) error) error {
	if !dryRun && !yes {
		if err := change(a.errOut, true); err != nil {
			return err
		}
		if err := a.confirm(false, "%s", question); err != nil {
			return err
		}
	}
	return change(a.out, dryRun)
}
