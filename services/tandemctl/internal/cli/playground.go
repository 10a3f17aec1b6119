package cli

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/tandemctl/internal/playground"
)

const playgroundHelp = `Start a cluster on this machine to try Tandem out.

The playground starts a master and its slaves as child processes, each with a config sync node, and
a proxy for RocketMQ's clients. It waits until they are in sync, and prints their addresses and some
commands to try. It uses the usual loopback ports, such as 8081 and 10911, where they are free. The
proxy creates the topics that clients ask for.

Ctrl-C stops all processes and keeps the data. A start with the same --dir continues with that data,
on the same ports. With --broker each node is one process with a proxy of its own, and a --dir can
change between the two forms. With --ledger the playground starts a ledger of three nodes instead.

Automatic failover is on if the master is synchronous and has at least twice as many slaves as
--acks. With --witness it is on for a pair: a master, one slave, and a witness without messages.

With --archive the master archives into the folder "archive" within --dir.

With --traces the playground also serves the web console, which shows the traces of all nodes.

With -o json the playground prints one object for each event: "ready" has all addresses, "ended"
names a process that has ended, and "stopped" is the last.`

func binaryUsage(service string) string {
	return "path of the " + service + " `binary`; by default it is looked up beside tandemctl, then in PATH"
}

func (a *app) playgroundCommand() *cobra.Command {
	var f playground.Options
	var runsFor time.Duration
	var anyPorts bool
	cmd := &cobra.Command{
		Use:   "playground",
		Short: "Start a cluster on this machine to try Tandem out",
		Long:  playgroundHelp,
		Example: "  tandemctl playground\n" +
			"  tandemctl playground --broker\n" +
			"  tandemctl playground --traces\n" +
			"  tandemctl playground --witness\n" +
			"  tandemctl playground --archive\n" +
			"  tandemctl playground --ledger\n" +
			"  tandemctl playground --rights\n" +
			"  tandemctl playground --slaves 3 --acks 2 --dir ./play\n" +
			"  tandemctl playground --from /opt/rocketmq/store",
		Args: noArgs, Annotations: callsNoCluster,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.UsualPorts = a.usualPorts && !anyPorts
			return a.playground(cmd.Context(), completePlayground(cmd, f), runsFor)
		},
	}
	fs := cmd.Flags()
	fs.IntVar(&f.Slaves, "slaves", 2,
		"number of slaves, 0 to 8; an existing --dir keeps its number unless you give this flag")
	fs.IntVar(&f.Acks, "acks", 0, "number of slaves that must confirm a send (default half of them, and at least 1)")
	fs.BoolVar(&f.Async, "async", false,
		"use an asynchronous master, whose sends wait for no slave; implied by --slaves 0")
	fs.BoolVar(&f.NoFailover, "no-failover", false, "turn automatic failover off: a slave becomes master only by promote")
	fs.BoolVar(&f.Witness, "witness", false,
		"start a master, one slave and a witness; an existing --dir remembers this setting")
	fs.BoolVar(&f.Archive, "archive", false,
		"archive the commit log into a folder; an existing --dir remembers this setting")
	fs.StringVar(&f.Dir, "dir", "",
		"`folder` for data, configuration files and logs; the default is a new temporary folder")
	fs.StringVar(&f.From, "from", "", "begin with a copy of this `store` folder that RocketMQ (or Tandem) wrote")
	fs.BoolVar(&anyPorts, "any-ports", false, "take random ports, and leave the usual ones to other programs")
	fs.BoolVar(&f.Broker, "broker", false,
		"run each node as one process that contains its storage, its config sync and a proxy")
	fs.StringVar(&f.BrokerBin, "broker-bin", "", binaryUsage("broker"))
	fs.BoolVar(&f.Traces, "traces", false, "record traces, and serve a console that shows them")
	fs.BoolVar(&f.Rights, "rights", false, "enforce ACLs, and create an admin account")
	fs.BoolVar(&f.Ledger, "ledger", false, "start a ledger of three nodes instead of a broker group")
	fs.StringVar(&f.LedgerBin, "ledger-bin", "", binaryUsage("ledger"))
	fs.BoolVar(&f.NoConfigSync, "no-configsync", false, "start only storages, without topics, consumer groups and offsets")
	fs.StringVar(&f.ConfigSyncBin, "configsync-bin", "", binaryUsage("configsync"))
	fs.BoolVar(&f.NoProxy, "no-proxy", false, "start no proxy, so that RocketMQ's clients cannot connect")
	fs.StringVar(&f.ProxyBin, "proxy-bin", "",
		"path of the proxy `binary`; by default it is looked up beside the storage binary")
	fs.StringVar(&f.StorageBin, "storage-bin", "", binaryUsage("storage"))
	fs.DurationVar(&f.ReadyTimeout, "ready-timeout", time.Minute, "longest `time` to wait until the nodes are in sync")
	fs.DurationVar(&runsFor, "for", 0, "stop after this `time`; 0 runs until Ctrl-C")
	fs.Int64Var(&f.FileSize, "file-size", 64<<20,
		"size in `bytes` of each file of a new log; a message must fit into one file")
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
	if !cmd.Flags().Changed("archive") {
		f.Archive = playground.ArchiveIn(f.Dir)
	}
	f.Async = f.Async || f.Slaves == 0 && !f.Ledger // a sync master would wait for a slave
	return f
}

// play is a playground whose addresses and events are printed.
type play struct {
	*playground.Playground

	a *app

	// With --traces, the servers are the receiver of the spans and the console.
	servers     errgroup.Group
	serverStops []context.CancelFunc
}

func (a *app) playground(ctx context.Context, o playground.Options, runsFor time.Duration) error {
	o.Client, o.Report = a.options(nil), func(line string) { say(a.errOut, line) }
	opened, err := playground.Open(o)
	if err != nil {
		return wrapUsage(err)
	}
	p := &play{Playground: opened, a: a}
	err = errors.Join(p.run(ctx, runsFor), p.Stop(context.WithoutCancel(ctx), a.hurry), p.stopServers())
	p.leave()
	return errors.Join(err, p.Close())
}

// run starts the nodes and returns when ctx or runsFor ends, or a node does not start.
func (p *play) run(ctx context.Context, runsFor time.Duration) error {
	switch err := p.start(ctx); {
	case ctx.Err() != nil:
		return nil // Ctrl-C is how it ends
	case err != nil && p.Ledger:
		return mark(err, ledgerAdvice)
	case err != nil:
		return err
	case p.a.json():
		p.printEvent(p.readyEvent())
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
		if p.a.json() {
			p.printEvent(playEvent{Event: "ended", Processes: []playProcess{describeProcess(n)}})
			return
		}
		sayf(p.a.out, "\n%s (pid %d) has ended: %v\n  start it again:  %s\n  its log:         %s\n",
			n.Name, n.PID(), n.Wait(), p.restartCommand(n), n.LogFile)
	})
}

func joined(of []*playground.Process) string { return strings.Join(playground.Addresses(of), ",") }

// leave says how to go on with the data or remove it. It names only what the playground has made.
func (p *play) leave() {
	if p.a.json() {
		p.printEvent(playEvent{Event: "stopped"})
		return
	}
	dir := errdefs.ShellWord(p.Dir)
	names := playground.MarkFile
	for _, n := range slices.Concat(p.Nodes, p.Witnesses) {
		names += " " + n.Name
	}
	sayf(p.a.out, "\nStopped. Data, configs and logs are in %s\n", p.Dir)
	how := fmt.Sprintf("--slaves %d", p.Slaves)
	if p.Slaves > 0 && p.Acks > 0 {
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
	if playground.ArchiveIn(p.Dir) {
		names += " " + playground.ArchiveDir
	}
	if p.Archive {
		how += " --archive"
	}
	if p.Traces {
		how += " --traces"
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
	endpoint := p.listProxies(w)
	sayf(w, "\nTry, in another terminal:\n\n")
	p.listExports(w, endpoint)
	sayf(w, "  %[1]s put --topic demo hello\n  %[1]s get --topic demo\n  %[1]s status\n", p.a.name())
	p.introduceArchive(w)
	p.introduceConsole(w)
	if slave := p.slave(); slave != nil {
		victim, then := slave, "then send, and look at the status"
		if p.Failover() {
			victim, then = p.Master, "a slave takes over by itself"
		}
		sayf(w, "  kill -9 %d   # %s; %s\n", victim.PID(), victim.Name, then)
	}
	say(w)
	p.introduceTraces(w, "put --topic demo hello")
	file := filepath.Join(filepath.Dir(p.Nodes[0].Config), examplesFile)
	if err := os.WriteFile(file, p.examples(endpoint), vfs.PrivateFileMode); err == nil { // it may have a secret
		sayf(w, "More commands and example programs are in %s\n", file)
	} else {
		sayf(p.a.errOut, "tandemctl: the examples cannot be written: %v\n", err)
	}
	say(w, "Ctrl-C stops everything.")
}

// introduceArchive prints how to look at the archive, and how to try a restore.
func (p *play) introduceArchive(w io.Writer) {
	if p.Archive {
		sayf(w, "  %[1]s archive list --archive %[2]s\n  %[1]s restore --archive %[2]s ./restored\n",
			p.a.name(), errdefs.ShellWord(p.ArchiveURL()))
	}
}

// slave returns one of the slaves, or nil.
func (p *play) slave() *playground.Process {
	if i := slices.IndexFunc(p.Nodes, func(n *playground.Process) bool { return n != p.Master }); i >= 0 {
		return p.Nodes[i]
	}
	return nil
}

// listExports prints the variables of tandemctl and of the classic clients.
func (p *play) listExports(w io.Writer, endpoint string) {
	sayf(w, "  export %s=%s\n", addrVar, joined(p.Nodes))
	if len(p.ConfigSyncs) > 0 {
		sayf(w, "  export %s=%s\n", configAddrVar, joined(p.ConfigSyncs))
	}
	if endpoint != "" {
		sayf(w, "  export NAMESRV_ADDR=%s\n", endpoint)
	}
	p.introduceAdmin(w)
}

// examplesFile lies in the folder of the first node.
const examplesFile = "examples.txt"

// examples returns what else there is to try.
func (p *play) examples(endpoint string) []byte {
	w, ctl := &bytes.Buffer{}, p.a.name()
	sayf(w, "Commands to try:\n\n")
	p.listExports(w, endpoint)
	sayf(w, "\n  %[1]s tail --topic demo\n  %[1]s status -w\n  curl -s http://%s/metrics\n", ctl, p.Master.DebugListen)
	if slave := p.slave(); slave != nil {
		sayf(w, "  %[1]s verify %[2]s %[3]s\n  %[1]s get --addr %[3]s --topic demo   # read from a slave\n",
			ctl, p.Master.Listen, slave.Listen)
	}
	p.introduceConfigs(w)
	p.introduceRights(w)
	if endpoint != "" {
		sayf(w, "%s", p.withCredentials(strings.ReplaceAll(clientPrograms, "ENDPOINT", endpoint)))
	}
	return w.Bytes()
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
	sayf(w, "\n  %[1]s topic create orders --queues 4\n  %[1]s put --topic orders hello\n"+
		"  %[1]s offset commit --group billing --topic orders --queue 0 --offset 0 --durable\n  %[1]s offset lag\n  %[1]s config status -w\n", p.a.name())
	sayf(w, "  %[1]s put --topic orders --delay 5s later\n  %[1]s consume --topic orders --group shipping\n", p.a.name())
	if len(p.ConfigSyncs) > 1 {
		sayf(w, "  %s config diff %s %s\n", p.a.name(), p.ConfigSyncs[0].Listen, p.ConfigSyncs[1].Listen)
	}
	say(w)
}

//go:embed playground_clients.txt
var clientPrograms string

// listProxies prints the endpoints and returns the first, or "". That is the endpoint of the master's node, where
// messages take the shortest way.
func (p *play) listProxies(w io.Writer) (endpoint string) {
	var rows [][]string
	for _, n := range p.Proxies {
		at := len(rows)
		if n.ID == p.Master.ID {
			at = 0
		}
		rows = slices.Insert(rows, at, []string{n.Listen, n.DebugListen, itoa(n.PID())})
	}
	if len(rows) == 0 {
		return ""
	}
	say(w)
	table(w, []string{"PROXY", "DEBUG", "PID"}, rows)
	sayf(w, "\nRocketMQ's gRPC clients have the endpoint %s, and classic clients use it as their name server.\n",
		rows[0][0])
	return rows[0][0]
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
	sayf(w, "  kill -9 PID   # of the leader, in the middle of that: nothing is lost, and nothing is stored twice\n")
	sayf(w, "  curl -s http://%s/metrics\n\n", p.Nodes[0].DebugListen)
	p.introduceTraces(w, "ledger append hello")
	say(w, "Ctrl-C stops everything.")
}
