package cli

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/services/tandemctl/internal/playground"
)

func (a *app) playgroundCommand() *cobra.Command {
	var f playground.Options
	var runsFor time.Duration
	cmd := &cobra.Command{
		Use:   "playground",
		Short: "Start a master and slaves, or a ledger's group, on this machine and say what to try",
		Long: "Start a master and its slaves as child processes on free loopback ports, each with a config sync node beside it, wait\n" +
			"until they are in sync, and print their addresses and what to try; with --ledger a ledger's group of three nodes\n" +
			"instead. Ctrl-C stops all; the data stays where the last line says. The same --dir again goes on with its data, on the\n" +
			"same ports. A proxy serves RocketMQ 5's clients, and creates the topics that they ask for.\n" +
			"With --broker each node is one process, with a proxy of its own; a --dir can change between the two forms.\n\n" +
			"ha.failover is on where the group qualifies: a sync master, and at least twice as many slaves as --acks.\n" +
			"With --witness it is on for a pair: a master, one slave, and a witness without a log.",
		Example: "  tandemctl playground\n" +
			"  tandemctl playground --broker\n" +
			"  tandemctl playground --witness\n" +
			"  tandemctl playground --ledger\n" +
			"  tandemctl playground --rights\n" +
			"  tandemctl playground --slaves 3 --acks 2 --dir ./play\n" +
			"  tandemctl playground --from /opt/rocketmq/store",
		Args: noArgs, Annotations: callsNoCluster,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.playground(cmd.Context(), completePlayground(cmd, f), runsFor)
		},
	}
	fs := cmd.Flags()
	fs.IntVar(&f.Slaves, "slaves", 2, "slaves, 0 to 8; without this flag as many as --dir has")
	fs.IntVar(&f.Acks, "acks", 1, "slaves that PUT_OK needs (ha.required)")
	fs.BoolVar(&f.Async, "async", false, "an async master: PUT_OK waits for no slave; always so with --slaves 0")
	fs.BoolVar(&f.NoFailover, "no-failover", false, "leave ha.failover off: a slave becomes master only by promote")
	fs.BoolVar(&f.Witness, "witness", false, "a pair with a witness; without this flag as --dir has it")
	fs.StringVar(&f.Dir, "dir", "", "`folder` for data, configs and logs; empty: a new one among the temporary files")
	fs.StringVar(&f.From, "from", "", "begin with a copy of this `store` folder that RocketMQ (or Tandem) wrote")
	fs.BoolVar(&f.Broker, "broker", false, "one process for each node: its storage, config sync node and proxy")
	fs.StringVar(&f.BrokerBin, "broker-bin", "", "the broker `binary`; empty: beside tandemctl, or in PATH")
	fs.BoolVar(&f.Rights, "rights", false, "enforce rights, and make an admin")
	fs.BoolVar(&f.Ledger, "ledger", false, "a ledger's group of three nodes instead of storages")
	fs.StringVar(&f.LedgerBin, "ledger-bin", "", "the ledger `binary`; empty: beside tandemctl, or in PATH")
	fs.BoolVar(&f.NoConfigSync, "no-configsync", false, "storages only: no topics, groups and offsets")
	fs.StringVar(&f.ConfigSyncBin, "configsync-bin", "", "the configsync `binary`; empty: beside tandemctl, or in PATH")
	fs.BoolVar(&f.NoProxy, "no-proxy", false, "no endpoint for RocketMQ's clients")
	fs.StringVar(&f.ProxyBin, "proxy-bin", "", "the proxy `binary`; empty: beside that of the storage")
	fs.StringVar(&f.StorageBin, "storage-bin", "", "the storage `binary`; empty: beside tandemctl, or in PATH")
	fs.DurationVar(&f.ReadyTimeout, "ready-timeout", time.Minute, "longest `time` until the nodes are in sync")
	fs.DurationVar(&runsFor, "for", 0, "stop after this `time`; 0: at Ctrl-C")
	fs.Int64Var(&f.FileSize, "file-size", 64<<20, "`bytes` of a log file where none exists yet; a message must fit in one")
	return cmd
}

// completePlayground fills in the options whose flags were left out, from the others and from the folder.
func completePlayground(cmd *cobra.Command, f playground.Options) playground.Options {
	if !cmd.Flags().Changed("slaves") {
		if f.Witness {
			f.Slaves = 1
		}
		f.Slaves = playground.SlavesIn(f.Dir, f.Slaves)
	}
	if !cmd.Flags().Changed("witness") {
		f.Witness = f.Slaves == 1 && playground.WitnessIn(f.Dir)
	}
	f.Async = f.Async || f.Slaves == 0 && !f.Ledger // a sync master would wait for a slave
	return f
}

// play is a playground whose addresses and events are printed.
type play struct {
	*playground.Playground

	a *app
}

func (a *app) playground(ctx context.Context, o playground.Options, runsFor time.Duration) error {
	o.Client, o.Report = a.options(nil), func(line string) { say(a.errOut, line) }
	opened, err := playground.Open(o)
	if err != nil {
		return wrapUsage(err)
	}
	p := &play{opened, a}
	err = errors.Join(p.run(ctx, runsFor), p.Stop(context.WithoutCancel(ctx), a.hurry))
	p.leave()
	return errors.Join(err, p.Close())
}

// run starts the nodes and returns when ctx or runsFor ends, or a node does not start.
func (p *play) run(ctx context.Context, runsFor time.Duration) error {
	switch err := p.Start(ctx); {
	case ctx.Err() != nil:
		return nil // Ctrl-C is how it ends
	case err != nil && p.Ledger:
		return mark(err, ledgerAdvice)
	case err != nil:
		return err
	case p.Ledger:
		p.introduceLedger()
	default:
		p.introduce()
	}
	if runsFor > 0 {
		var end context.CancelFunc
		ctx, end = context.WithTimeout(ctx, runsFor)
		defer end()
	}
	return p.Supervise(ctx, func(n *playground.Process) {
		sayf(p.a.out, "\n%s (pid %d) has ended: %v\n  start it again:  %s -config %s\n  its log:         %s\n",
			n.Name, n.PID(), n.Wait(), n.Bin, n.Config, n.LogFile)
	})
}

func joined(of []*playground.Process) string { return strings.Join(playground.Addresses(of), ",") }

// leave says how to go on with the data or remove it. It names only what the playground has made.
func (p *play) leave() {
	dir := shellWord(p.Dir)
	names := playground.MarkFile
	for _, n := range slices.Concat(p.Nodes, p.Witnesses) {
		names += " " + n.Name
	}
	sayf(p.a.out, "\nStopped. Data, configs and logs are in %s\n", p.Dir)
	how := fmt.Sprintf("--slaves %d", p.Slaves)
	if p.Slaves > 0 && p.Acks != 1 {
		how += fmt.Sprintf(" --acks %d", p.Acks)
	}
	if p.Witness {
		how = "--witness"
	}
	if p.Broker {
		how += " --broker"
	}
	if p.Async {
		how += " --async"
	}
	if p.NoFailover {
		how += " --no-failover"
	}
	if p.NoProxy {
		how += " --no-proxy"
	}
	if p.NoConfigSync {
		how += " --no-configsync"
	}
	if p.Ledger {
		how = "--ledger"
	}
	if p.Rights {
		how, names = how+" --rights", names+" "+playground.RightsDir
	}
	sayf(p.a.out, "  again:  %s playground %s --dir %s\n  away:   cd %s && rm -r %s\n", p.a.name(), how, dir, dir, names)
}

// introduce prints addresses and what to try.
func (p *play) introduce() {
	rows := make([][]string, 0, len(p.Nodes))
	for _, n := range p.Nodes {
		rows = append(rows, []string{n.Name, n.Listen, n.HAListen, n.DebugListen, itoa(n.PID()), n.Dir})
	}
	for _, n := range p.Witnesses {
		rows = append(rows, []string{n.Name, n.Listen, "-", n.DebugListen, itoa(n.PID()), n.Dir})
	}
	w := p.a.out
	say(w, "\nReady.")
	say(w)
	table(w, []string{"NODE", "GRPC", "RAW", "DEBUG", "PID", "FOLDER"}, rows)
	if p.Master != p.Nodes[0] {
		sayf(w, "\n%s is the master: it has taken over.\n", p.Master.Name)
	}
	p.listConfigs(w)
	p.introduceProxy(w)
	sayf(w, "\nTry, in another terminal:\n\n  export %s=%s\n", addrVar, joined(p.Nodes))
	p.introduceAdmin(w)
	ctl := p.a.name()
	sayf(w, "  %[1]s put --topic demo hello\n  %[1]s get --topic demo\n  %[1]s tail --topic demo\n  %[1]s status -w\n", ctl)
	p.introduceConsole(w)
	if i := slices.IndexFunc(p.Nodes, func(n *playground.Process) bool { return n != p.Master }); i >= 0 {
		slave := p.Nodes[i]
		sayf(w, "  %[1]s verify %[2]s %[3]s\n  %[1]s get --addr %[3]s --topic demo   # read from a slave\n", ctl, p.Master.Listen, slave.Listen)
		victim, then := slave, "then put, and look at status"
		if p.Failover() {
			victim, then = p.Master, "then put: a slave takes over by itself in about 4 s"
		}
		sayf(w, "  kill -9 %d   # %s; %s\n", victim.PID(), victim.Name, then)
	}
	p.introduceConfigs(w)
	p.introduceRights(w)
	sayf(w, "  curl -s http://%s/metrics\n\nCtrl-C stops everything.\n", p.Master.DebugListen)
}

// listConfigs prints the addresses of the config sync nodes.
func (p *play) listConfigs(w io.Writer) {
	if len(p.ConfigSyncs) == 0 {
		return
	}
	rows := make([][]string, 0, len(p.ConfigSyncs))
	for i, n := range p.ConfigSyncs {
		rows = append(rows, []string{p.Nodes[i].Name, n.Listen, n.DebugListen, itoa(n.PID()), filepath.Join(n.Dir, "config")})
	}
	say(w)
	table(w, []string{"CONFIG SYNC OF", "GRPC", "DEBUG", "PID", "TABLES"}, rows)
}

// introduceConfigs prints what to try with them.
func (p *play) introduceConfigs(w io.Writer) {
	if len(p.ConfigSyncs) == 0 {
		return
	}
	sayf(w, "\n  export %s=%s\n", configAddrVar, joined(p.ConfigSyncs))
	sayf(w, "  %[1]s topic create orders --queues 4\n  %[1]s put --topic orders hello\n"+
		"  %[1]s offset commit --group billing --topic orders --queue 0 --offset 0 --durable\n  %[1]s offset lag\n  %[1]s config status -w\n", p.a.name())
	sayf(w, "  %[1]s put --topic orders --delay 5s later\n  %[1]s consume --topic orders --group shipping\n", p.a.name())
	if len(p.ConfigSyncs) > 1 {
		sayf(w, "  %s config diff %s %s\n", p.a.name(), p.ConfigSyncs[0].Listen, p.ConfigSyncs[1].Listen)
	}
	say(w)
}

//go:embed playground_clients.txt
var clientPrograms string

// introduceProxy prints the endpoints, and programs that use the first. That is the one of the master's node, where
// messages take the shortest way.
func (p *play) introduceProxy(w io.Writer) {
	var rows [][]string
	for _, n := range p.Proxies {
		at := len(rows)
		if n.ID == p.Master.ID {
			at = 0
		}
		rows = slices.Insert(rows, at, []string{n.Listen, n.DebugListen, itoa(n.PID())})
	}
	if len(rows) > 0 {
		say(w)
		table(w, []string{"PROXY", "DEBUG", "PID"}, rows)
		sayf(w, "%s", p.withCredentials(strings.ReplaceAll(clientPrograms, "ENDPOINT", rows[0][0])))
		sayf(w, "\nClassic clients and mqadmin have it as their name server:\n\n  export NAMESRV_ADDR=%s\n", rows[0][0])
	}
}

// introduceLedger prints addresses and what to try.
func (p *play) introduceLedger() {
	rows := make([][]string, 0, len(p.Nodes))
	for _, n := range p.Nodes {
		rows = append(rows, []string{n.Name, n.Listen, n.DebugListen, itoa(n.PID()), n.Dir})
	}
	w := p.a.out
	say(w, "\nReady.")
	say(w)
	table(w, []string{"NODE", "GRPC", "DEBUG", "PID", "FOLDER"}, rows)
	sayf(w, "\nTry, in another terminal:\n\n  export %s=%s\n", ledgerAddrVar, joined(p.Nodes))
	p.introduceAdmin(w)
	sayf(w, "  %[1]s ledger append hello\n  %[1]s ledger get\n  %[1]s ledger tail\n  %[1]s ledger status -w\n  %[1]s ledger transfer\n"+
		"  %[1]s ledger append --count 100000 --number --stream -q load\n", p.a.name())
	p.introduceConsole(w)
	sayf(w, "  kill -9 PID   # of the leader, in the middle of that: nothing is lost, and nothing stands twice\n")
	sayf(w, "  curl -s http://%s/metrics\n\nCtrl-C stops everything.\n", p.Nodes[0].DebugListen)
}
