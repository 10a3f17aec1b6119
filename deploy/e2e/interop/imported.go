package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// readTopics are those of peer/Client.java whose messages enter their queues at once.
var readTopics = []string{"Plain", "Keyed", "Batched", "Ordered"}

// lateBy is how long after its time, or after Tandem's start, a message that waited may be delivered on a busy machine.
const lateBy = 5 * time.Second

// dledgerGroup is three brokers in DLedger mode, whose folders Tandem imports.
type dledgerGroup struct {
	*jury
	peers   string
	stores  []string
	members []*broker
	leader  *broker

	waits *handed
	rest  []string // what the consumer has not had
	found string   // how many messages have the key that is looked for
}

func imported(ctx context.Context, s *stage, version string) string {
	g := &dledgerGroup{jury: s.jury(ctx, s.q), members: make([]*broker, 3)}
	g.waits = &handed{
		jury: &jury{stage: s, q: s.q}, store: filepath.Join(s.dir, "new"), timers: version >= "5",
		earliest: map[string]int64{},
	}
	steps(ctx, g.beginPlain, g.startAll, g.load, g.changeLeader, g.load, g.consumeHalf, g.stopWhileWaiting, g.importAll,
		g.deliver, g.consumeRest)
	return fmt.Sprintf("from three brokers in DLedger mode, the consumer gets exactly its remaining %d messages; %s; "+
		"a search by key finds %s", len(g.rest), g.waits.results[0], g.found)
}

// beginPlain gives all members the folder of an ordinary broker, as RocketMQ's guide for the change to DLedger does.
func (g *dledgerGroup) beginPlain(ctx context.Context) {
	var peers []string
	for i := range g.members {
		g.stores = append(g.stores, filepath.Join(g.dir, fmt.Sprint("n", i), "store"))
		peers = append(peers, fmt.Sprintf("n%d-%s", i, spawn.Loopback(must.Get(g.ports.Take(3))+2)))
	}
	g.peers = strings.Join(peers, ";")
	plain := g.master(ctx, "plain", g.stores[0], "enabledAppendPropCRC=true")
	for _, topic := range readTopics {
		g.client.ask(ctx, "topic %s %s 4", plain.addr, topic)
	}
	g.client.expect(ctx, 40, "Plain", "SEND_OK")
	stop(ctx, plain)
	for _, store := range g.stores[1:] {
		must.Do(os.CopyFS(store, os.DirFS(g.stores[0])))
	}
}

func (g *dledgerGroup) startMember(ctx context.Context, i int) {
	g.members[i] = g.broker(ctx, g.q, fmt.Sprint("n", i), g.stores[i], "namesrvAddr="+g.nameServer,
		"enableDLegerCommitLog=true", "dLegerGroup=broker-a", "dLegerPeers="+g.peers, fmt.Sprint("dLegerSelfId=n", i),
		"messageDelayLevel="+waitingLevels, "timerWheelEnable=true", "recallMessageEnable=true")
}

func (g *dledgerGroup) startAll(ctx context.Context) {
	for i := range g.members {
		g.startMember(ctx, i)
	}
	g.findLeader(ctx)
}

// findLeader waits for a member that the name server calls the master, and starts a client that knows no earlier one.
func (g *dledgerGroup) findLeader(ctx context.Context) {
	retry(ctx, "a leader", func(ctx context.Context) error {
		addr, _, err := g.client.Ask(ctx, "broker broker-a")
		i := slices.IndexFunc(g.members, func(b *broker) bool { return b.addr == addr })
		if i < 0 {
			return fmt.Errorf("the name server says %q, %w", addr, err)
		}
		g.leader = g.members[i]
		return nil
	})
	must.Do(g.client.Kill())
	g.client = g.rocketClient(ctx, g.q, g.nameServer)
}

func (g *dledgerGroup) changeLeader(ctx context.Context) {
	old := slices.Index(g.members, g.leader)
	must.Do(g.leader.Kill())
	g.members[old] = &broker{addr: "none"}
	g.findLeader(ctx)
	g.startMember(ctx, old)
	g.say("n%d was killed and is back; n%d leads", old, slices.Index(g.members, g.leader))
}

// load sends messages of all kinds until the log has one more file.
func (g *dledgerGroup) load(ctx context.Context) {
	files := func() int { return len(must.Get(filepath.Glob(filepath.Join(g.leader.store, "dledger-*/data/*")))) }
	before := files()
	g.client.ask(ctx, "load 2")
	await(ctx, "a new file of the log", func() bool { return files() > before })
	g.client.ask(ctx, "halt")
}

// unread has a group consume all that the leader's queues have.
func (g *dledgerGroup) unread(ctx context.Context, group string) []string {
	g.client.expect(ctx, 1, "Last", "SEND_OK")
	g.client.ask(ctx, "send 0 Plain") // the load goes to the topic that was named last
	g.client.ask(ctx, "group last")
	g.receives(ctx, 1, "Last") // all messages before it are in their queues too
	all := 0
	for _, topic := range readTopics {
		count, _ := g.client.ask(ctx, "count %s", topic)
		all += must.Get(strconv.Atoi(count))
	}
	g.client.ask(ctx, "group %s", group)
	return withoutLogOffsets(g.receives(ctx, all, readTopics...))
}

func withoutLogOffsets(lines []string) []string {
	for i := range lines {
		_, lines[i], _ = strings.Cut(lines[i], "\t")
	}
	slices.Sort(lines)
	return lines
}

func (g *dledgerGroup) consumeHalf(ctx context.Context) {
	had := g.unread(ctx, "halfway")
	g.load(ctx)
	g.rest = slices.DeleteFunc(g.unread(ctx, "witness"), func(line string) bool { return slices.Contains(had, line) })
	g.found, _ = g.client.ask(ctx, "find Keyed n12")
	must.Hold(g.found != "0" && len(g.rest) > 0, "RocketMQ finds %s by key, and %d are unread", g.found, len(g.rest))
	g.say("the consumer has had %d messages, and has not had %d", len(had), len(g.rest))
}

func (g *dledgerGroup) stopWhileWaiting(ctx context.Context) {
	h := g.waits
	h.client = g.program(ctx, g.q, "Waiting", g.nameServer)
	brokers := holder{"RocketMQ", h.brokerSends, h.brokerReads}
	h.earliest["first"] = 0
	retry(ctx, "a route", func(ctx context.Context) error { return brokers.send(ctx, "first", order{how: "level"}) })
	h.leave(ctx, brokers, func() {
		for _, b := range g.members {
			must.Do(b.Signal(syscall.SIGTERM))
		}
	})
	for _, b := range g.members {
		await(ctx, b.Name+" stopping", b.Ended)
	}
}

func (g *dledgerGroup) importAll(ctx context.Context) {
	program := filepath.Join(g.bin, "broker")
	for _, args := range [][]string{
		slices.Concat([]string{"import-dledger"}, g.stores, []string{g.waits.store}), {"check", g.waits.store},
	} {
		out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
		must.Hold(err == nil && !strings.Contains(string(out), "warning:"), "broker %s: %v\n%s", args[0], err, out)
		g.say("%s", strings.TrimSpace(string(out)))
	}
}

// deliver wants each message that waited once, neither before its time nor late.
func (g *dledgerGroup) deliver(ctx context.Context) {
	h, started := g.waits, time.Now().UnixMilli()
	h.tandemDelivers(ctx)
	for key, times := range h.arrived(ctx, h.ofTandem()) {
		late := time.Duration(times[0]-max(h.earliest[key], started)) * time.Millisecond
		must.Hold(late < lateBy, "%s is delivered %v late", key, late)
	}
}

func (g *dledgerGroup) consumeRest(ctx context.Context) {
	at := g.waits.tandem.at
	g.start("proxy", at.Add(cluster.Proxy, "storages="+at.Addr, "configsyncs="+at.SyncAddr).Command())
	g.waits.config.leads(ctx)
	g.client = g.rocketClient(ctx, g.q, at.ProxyAddr)
	g.client.ask(ctx, "group halfway")
	must.Dof(sameLines(g.rest, withoutLogOffsets(g.receives(ctx, len(g.rest), readTopics...))), "the consumer")
	found, _ := g.client.ask(ctx, "find Keyed n12")
	must.Hold(found == g.found, "a search by key finds %s messages, and RocketMQ found %s", found, g.found)
}
