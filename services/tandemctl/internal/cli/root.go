package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/version"
)

const (
	defaultAddr = "127.0.0.1:10911"
	addrVar     = "TANDEMCTL_ADDR"

	leastMaxMessage byteSize = 64 << 10
	mostMaxMessage  byteSize = 1 << 30
)

// app is one invocation: where it reads and writes, and its global flags.
type app struct {
	in          io.Reader
	out, errOut io.Writer
	env         func(string) string
	hurry       chan struct{} // closed when the user will not wait for an orderly end
	self        string        // how this program was started; empty: tandemctl
	version     string
	usualPorts  bool             // a playground may take the default ports of the services
	network     *network.Network // If it is nil, the system makes the connections.
	args        []string         // the command line
	// machineKeyFile may have the cluster key, for a user who gives no credentials. If it is empty, there is none.
	machineKeyFile string

	addr []string
	// ledgerAddr is --addr of the ledger's commands.
	ledgerAddr []string
	// configAddr and local are --addr and --local of the commands about config sync.
	configAddr []string
	local      bool
	target     target
	broker     string    // --broker
	everyGroup bool      // --cluster
	repeats    bool      // this is one try of --wait
	waitBegan  time.Time // the time of the first try

	ignoreStandby bool   // is the flag of `status --wait`
	apiOff        bool   // a proxy has refused the admin API because of its setting
	context       string // --context
	timeout       time.Duration
	output        string
	tls           grpcx.TLS
	// keyFile is --key-file; credentials are nil where there are none.
	keyFile     string
	credentials grpcx.Credentials
	// maxMessage bounds a gRPC message in either direction, bytes.
	maxMessage byteSize
}

// run carries one command line out and returns the exit code.
func (a *app) run(ctx context.Context, args []string) int {
	out := &sink{w: a.out}
	a.out = out
	a.in = &input{ctx: ctx, r: a.in}
	root := a.root()
	speak(root)
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		plain(cmd)
		help(cmd, args)
	})
	args, err := withTwoDashes(root, args)
	if err != nil {
		return a.report(ctx, err)
	}
	a.args = args
	root.SetArgs(append([]string{}, args...)) // For nil, cobra would take the arguments of the process.
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.errOut)
	err = root.ExecuteContext(ctx)
	if err == nil && out.err != nil {
		err = fmt.Errorf("write the output: %w", out.err)
	}
	return a.report(ctx, err)
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "tandemctl",
		Short: "Administer a Tandem cluster, send and read messages, or start a playground",
		Long: "tandemctl administers a Tandem cluster from one address: messages, topics, consumer groups, dead\n" +
			"letters, ACL accounts, backups and the state of all nodes. It also serves a web console.\n\n" +
			"If you are new to Tandem, run `tandemctl playground` and follow its output.",
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       cmp.Or(a.version, version.Current()),
		Args:          a.unknownCommand,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("tandemctl {{.Version}}\n")
	root.SetFlagErrorFunc(a.flagError)
	a.globalFlags(root)
	a.credentialsFlag(root)
	a.addCommands(root)
	addAliases(root)
	return root
}

// addCommands adds all commands, in the groups that the help shows.
func (a *app) addCommands(root *cobra.Command) {
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, cmd := range commands {
			cmd.GroupID = title
		}
		root.AddCommand(commands...)
	}
	group("Getting started", a.playgroundCommand(), a.statusCommand(), a.consoleCommand(), a.contextCommand())
	group("Messages", a.putCommand(), a.getCommand(), a.tailCommand(), a.consumeCommand(), a.dlqCommand(),
		a.recallCommand(), a.transactionCommand())
	group("Topics and consumer groups", a.topicCommand(), a.queuesCommand(), a.groupCommand(), a.offsetCommand(),
		a.configCommand())
	group("Access control and usage", a.accountCommand(), a.rightsCommand(), a.usageCommand())
	group("Nodes and failover", a.promoteCommand(), a.demoteCommand(), a.rollbackCommand(), a.standbyCommand(),
		a.retireCommand(), a.eventsCommand())
	group("Backups", a.backupCommand(), a.archiveCommand(), a.restoreCommand())
	group("The commit log", a.verifyCommand(), a.scrubCommand(), a.repairCommand(), a.flushCommand(), a.rangeCommand())
	const other = "Other commands"
	group(other, a.ledgerCommand(), a.benchCommand(), a.versionCommand())
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
}

func (a *app) globalFlags(root *cobra.Command) {
	a.addrFlag(root, &a.addr, "proxy, or of nodes", addrVar, defaultAddr)
	f := root.PersistentFlags()
	f.StringVar(&a.broker, "broker", "", "act only on the broker group of this `name`")
	f.BoolVar(&a.everyGroup, "cluster", false, "act on all broker groups, even if --addr names the nodes of only one")
	f.StringVar(&a.context, "context", a.env(contextVar),
		"`name` of the saved context to use; \"none\" uses no context (env "+contextVar+")")
	_ = root.RegisterFlagCompletionFunc("context", a.completeContexts) // the flag exists
	f.DurationVar(&a.timeout, "timeout", 10*time.Second, "longest `time` for one call")
	f.StringVarP(&a.output, "output", "o", "table", "output `format`: table, or json with one object per line")
	f.BoolVar(&a.tls.Enable, "tls", false, "use TLS, trusting the system's certificates unless --tls-ca is given")
	f.StringVar(&a.tls.CAFile, "tls-ca", a.env("TANDEMCTL_TLS_CA"), "PEM `file` of the nodes' CA (env TANDEMCTL_TLS_CA)")
	f.StringVar(&a.tls.CertFile, "tls-cert", a.env("TANDEMCTL_TLS_CERT"),
		"PEM `file` of the client's certificate (env TANDEMCTL_TLS_CERT)")
	f.StringVar(&a.tls.KeyFile, "tls-key", a.env("TANDEMCTL_TLS_KEY"),
		"PEM `file` with the private key for --tls-cert (env TANDEMCTL_TLS_KEY)")
	f.StringVar(&a.tls.ServerName, "tls-server-name", "",
		"`name` to expect in the server's certificate, if it differs from the host in --addr")
	offer(root, "output", "table", "json")
	a.maxMessage = grpcx.DefaultMaxMessage
	f.Var(&a.maxMessage, "max-message", "largest `size` of a gRPC request or answer")
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if a.output != "table" && a.output != "json" {
			return usagef("--output %q is neither table nor json", a.output)
		}
		if a.timeout <= 0 {
			return usagef("--timeout %v is not above 0", a.timeout)
		}
		if a.maxMessage < leastMaxMessage || a.maxMessage > mostMaxMessage {
			return usagef("--max-message %v is not within %v and %v", &a.maxMessage, new(leastMaxMessage), new(mostMaxMessage))
		}
		if err := a.aim(cmd); err != nil {
			return err
		}
		return a.identify(cmd)
	}
}

// addrFlag adds --addr to cmd and the commands below it, where it hides the --addr of a command above.
func (a *app) addrFlag(cmd *cobra.Command, to *[]string, of, variable, otherwise string) {
	cmd.PersistentFlags().StringSliceVar(to, "addr", strings.Split(cmp.Or(a.env(variable), otherwise), ","),
		"gRPC `addresses` of the "+of+", host:port separated by commas (env "+variable+")")
	_ = cmd.PersistentFlags().SetAnnotation("addr", variableKey, []string{variable}) // the flag exists
}

func trimmed(addrs []string) (out []string) {
	for _, addr := range addrs {
		out = append(out, strings.TrimSpace(addr))
	}
	return out
}

// dial makes a client of the given addresses.
func (a *app) dial(ctx context.Context, addrs ...string) (*client.Client, error) {
	c, err := client.Dial(ctx, a.options(addrs))
	return c, wrapUsage(err)
}

func (a *app) options(addrs []string) client.Options {
	return client.Options{
		Addresses: trimmed(addrs), TLS: a.tls, Credentials: a.credentials, Timeout: a.timeout, MaxMessage: int(a.maxMessage),
		Network: a.network,
	}
}

// with calls f with a client of the storages of one broker group. Of several, --broker must choose it.
func (a *app) with(ctx context.Context, f func(*client.Client) error) error {
	n, err := a.oneGroup(ctx)
	if err != nil {
		return err
	}
	return a.withNodes(ctx, n, f)
}

// withNodes calls f with a client of a broker group's storages.
func (a *app) withNodes(ctx context.Context, n admin.Nodes, f func(*client.Client) error) error {
	if len(n.Storages) == 0 {
		return admin.ErrNoStorage
	}
	return a.withStorages(ctx, n.Storages, f)
}

// withEach calls f with a client for commands about each node: of the storages that were named, else of all.
func (a *app) withEach(ctx context.Context, f func(*client.Client) error) error {
	return a.withCluster(ctx, func(c *admin.Cluster) error {
		all := a.addressesOf(c, storagesOf)
		named := slices.DeleteFunc(slices.Clone(all), func(addr string) bool {
			return !slices.Contains(bare(a.target.addresses), addr)
		})
		if len(named) > 0 && !a.everyGroup {
			all = named
		}
		return a.withStorages(ctx, all, f)
	})
}

func (a *app) withStorages(ctx context.Context, addrs []string, f func(*client.Client) error) error {
	c, err := a.dial(ctx, addrs...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	return f(c)
}

func (a *app) json() bool { return a.output == "json" }

// isTerminal reports whether f is a file on a terminal.
func isTerminal(f any) bool {
	file, ok := fileOf(f)
	return ok && term.IsTerminal(int(file.Fd()))
}
