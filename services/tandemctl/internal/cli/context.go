package cli

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/services/tandemctl/internal/contexts"
)

const (
	contextVar     = "TANDEMCTL_CONTEXT"
	contextsDirVar = "TANDEMCTL_CONTEXTS"
)

// contexts are the user's saved contexts.
func (a *app) contexts() contexts.Store {
	s := contexts.Store{Dir: a.env(contextsDirVar), Home: cmp.Or(a.env("HOME"), a.env("USERPROFILE"))}
	base := a.env("XDG_CONFIG_HOME")
	if base == "" && s.Home != "" {
		base = filepath.Join(s.Home, ".config")
	}
	if s.Dir == "" && base != "" {
		s.Dir = filepath.Join(base, "tandemctl", "contexts")
	}
	return s
}

// withoutContext annotates the commands that must work whatever the saved contexts say.
const withoutContext = "without context"

// chosenContext returns the context that --context names or else, with current, the one of `context use`; nil: none.
func (a *app) chosenContext(cmd *cobra.Command, current bool) (_ *contexts.Context, err error) {
	for c := cmd; c != nil; c = c.Parent() {
		if c.Annotations[withoutContext] != "" || c.Name() == "playground" || c.Name() == "completion" || c.Name() == "help" {
			return nil, nil
		}
	}
	name, store := a.context, a.contexts()
	if name == "" && current {
		if name, err = store.Current(); err != nil {
			return nil, &usageError{err}
		}
	}
	if name == "" || name == contexts.None {
		return nil, nil
	}
	saved, err := store.Load(name)
	if err != nil {
		return nil, &usageError{err}
	}
	a.everyGroup = a.everyGroup || saved.Cluster && !cmd.Flags().Changed("cluster") && !cmd.Flags().Changed("addr")
	return &saved, nil
}

// applyTLS takes from a context the TLS settings that no flag gives.
func applyTLS(c *contexts.Context, cmd *cobra.Command, tls *grpcx.TLS) {
	if given := cmd.Flags().Changed("tls"); given && !tls.Enable {
		return
	}
	tls.Enable = tls.Enable || c.TLS
	for flag, field := range map[string]struct {
		to    *string
		saved string
	}{
		"tls-ca": {&tls.CAFile, c.TLSCA}, "tls-cert": {&tls.CertFile, c.TLSCert}, "tls-key": {&tls.KeyFile, c.TLSKey},
		"tls-server-name": {&tls.ServerName, c.TLSServerName},
	} {
		if !cmd.Flags().Changed(flag) {
			*field.to = cmp.Or(field.saved, *field.to)
		}
	}
}

func (a *app) contextCommand() *cobra.Command {
	cmd := a.parent(&cobra.Command{
		Use:   "context",
		Short: "Keep the address and the TLS settings of a cluster under a name",
		Long: "Keep the address and the TLS settings of a cluster under a name. A command uses the context that\n" +
			"--context or " + contextVar + " names. If neither names one, it uses the current context, unless\n" +
			addrVar + " or " + configAddrVar + " is set.\n" +
			"Flags override a context. Each is an editable YAML file in ~/.config/tandemctl/contexts or in the\n" +
			"folder of " + contextsDirVar + ".",
		Example: "  tandemctl context add prod --addr mq.example.com:8081 --tls-ca ca.pem\n" +
			"  tandemctl context use prod\n" +
			"  tandemctl status --context staging",
		Annotations: map[string]string{withoutContext: "yes"},
	})
	list := &cobra.Command{
		Use: "list", Short: "List the contexts; * marks the current one", Args: noArgs,
		RunE: func(*cobra.Command, []string) error { return a.contextList() },
	}
	use := &cobra.Command{
		Use: "use NAME", Short: "Make a context the current one; the name none turns contexts off", Args: oneName("context"),
		ValidArgsFunction: a.completeContexts,
		RunE:              func(_ *cobra.Command, args []string) error { return a.contextUse(args[0]) },
	}
	remove := &cobra.Command{
		Use: "delete NAME", Short: "Remove a context", Args: oneName("context"), ValidArgsFunction: a.completeContexts,
		RunE: func(_ *cobra.Command, args []string) error {
			if err := a.contexts().Delete(args[0]); err != nil {
				return wrapUsage(err)
			}
			sayf(a.out, "the context %s is deleted\n", args[0])
			return nil
		},
	}
	cmd.AddCommand(a.contextAddCommand(), list, use, remove)
	return cmd
}

func (a *app) completeContexts(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	names, _ := a.contexts().Names() // nothing to offer then
	return names, cobra.ShellCompDirectiveNoFileComp
}

func (a *app) contextAddCommand() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "add NAME --addr ADDRESS",
		Short: "Save --addr, --cluster and the --tls flags under a name",
		Args:  oneName("context"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("addr") {
				return usagef("--addr is missing: tandemctl context add NAME --addr HOST:8081")
			}
			c, err := a.newContext()
			if err != nil {
				return err
			}
			file, err := a.contexts().Save(args[0], c, force)
			if err != nil {
				return wrapUsage(err)
			}
			sayf(a.out, "the context %s is saved in %s\n", args[0], file)
			a.advise("`tandemctl context use " + args[0] + "` makes it the current one")
			return nil
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "replace a context of that name")
	return cmd
}

// newContext makes a context of the flags. Its files are named so that they are found from any folder.
func (a *app) newContext() (contexts.Context, error) {
	c := contexts.Context{
		Addr: trimmed(a.addr), Cluster: a.everyGroup, TLS: a.tls.Enable, TLSServerName: a.tls.ServerName,
		TLSCA: a.tls.CAFile, TLSCert: a.tls.CertFile, TLSKey: a.tls.KeyFile,
	}
	for _, entry := range c.Addr {
		if _, addr := admin.SplitAddress(entry); identity.CheckAddress("--addr", addr) != nil {
			return c, usagef("--addr %q is no address: write host:port, such as 127.0.0.1:8081", entry)
		}
	}
	for _, file := range c.Files() {
		if *file == "" {
			continue
		}
		_, err := os.Stat(*file)
		if err == nil {
			*file, err = filepath.Abs(*file)
		}
		if err != nil {
			return c, &usageError{err}
		}
	}
	return c, nil
}

func (a *app) contextUse(name string) error {
	if err := a.contexts().Use(name); err != nil {
		return wrapUsage(err)
	}
	if name == contexts.None {
		say(a.out, "no context is current")
		return nil
	}
	say(a.out, "the current context is", name)
	for _, variable := range []string{contextVar, addrVar, configAddrVar} {
		if a.env(variable) != "" {
			a.advise(variable + " is set, and wins over it: `unset " + variable + "`")
		}
	}
	return nil
}

func (a *app) contextList() (failed error) {
	store := a.contexts()
	names, err := store.Names()
	current, unread := store.Current()
	if err := cmp.Or(err, unread); err != nil {
		return err
	}
	l := a.listing(a.out, "CURRENT", "NAME", "ADDRESSES", "TLS")
	for _, name := range names {
		c, err := store.Load(name)
		if err != nil {
			a.tell(err)
			failed = errReported
			continue
		}
		mark, secure := "", c.TLS || c.TLSCA+c.TLSCert != ""
		if name == current {
			mark = "*"
		}
		line := struct {
			Name    string `json:"name"`
			Current bool   `json:"current"`
			contexts.Context
		}{name, name == current, c}
		l.add(line, mark, name, strings.Join(c.Addr, ","), yesNo(secure))
	}
	return l.end(a.hint("no contexts; `tandemctl context add NAME --addr HOST:8081` makes one"), failed)
}
