package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// group is the ledger's part of the story: three nodes, one of them the leader.
type group struct {
	cluster   *site
	client    *ledger.Client
	load      *appends
	leader    string // a unit
	term      int64
	truncated []entry // of the old leader's log, gone after its return
	end       int64   // last index at the end
	sum       []byte
}

// memberID is the id of the ledger numbered i.
func memberID(i int) string { return fmt.Sprintf("n%d", i) }

func (g *group) id(unit string) string { return memberID(slices.Index(g.cluster.ledgers, unit)) }

func (g *group) others(unit string) []string { return without(g.cluster.ledgers, unit) }

// run tells the ledger's part.
func (g *group) run(ctx context.Context) {
	var addrs []string
	for _, n := range g.cluster.ledgers {
		addrs = append(addrs, g.cluster.addr(n))
	}
	key := g.cluster.group.ClientOptions().Credentials
	g.client = must.Get(ledger.Dial(ledger.Options{Addresses: addrs, Timeout: patience, Credentials: key}))
	defer func() { _ = g.client.Close() }() // nothing is sent any more
	g.begin(ctx)
	g.killLeader(ctx)
	g.leaveTail(ctx)
	g.prove(ctx)
	g.traceAppend(ctx)
}

func (g *group) begin(ctx context.Context) {
	step("A ledger of three nodes elects its leader")
	c := g.cluster
	c.start(c.ledgers...)
	for _, n := range c.ledgers {
		c.awaitLedger(ctx, n, "starting", func(*ledgerv1.StatusResponse) bool { return true })
	}
	await(ctx, "bootstrap", func(ctx context.Context) (*ledgerv1.BootstrapResponse, error) {
		r, err := c.ledgerAdmin(c.ledgers[0]).Bootstrap(ctx, &ledgerv1.BootstrapRequest{Members: []string{"n0", "n1", "n2"}})
		if errdefs.ReasonOf(err) == "GROUP_EXISTS" { // a try before had come through
			return r, nil
		}
		return r, err
	}, func(*ledgerv1.BootstrapResponse) bool { return true })
	say("n0 %s, n1 %s and n2 %s were empty; bootstrap makes them a group", c.addr(c.ledgers[0]), c.addr(c.ledgers[1]), c.addr(c.ledgers[2]))
	began := time.Now()
	g.elected(ctx)
	say("%s leads term %d after %v", g.id(g.leader), g.term, time.Since(began).Round(time.Millisecond))
}

// elected waits for a leader of a later term.
func (g *group) elected(ctx context.Context) {
	g.find(ctx, g.term+1)
}

// find waits for the leader of the term least or of a later one.
func (g *group) find(ctx context.Context, least int64) {
	st := await(ctx, fmt.Sprintf("an election for term %d or later", least), func(ctx context.Context) (*ledgerv1.StatusResponse, error) {
		var newest *ledgerv1.StatusResponse
		for _, n := range g.cluster.ledgers {
			one, cancel := context.WithTimeout(ctx, time.Second)
			st, err := g.cluster.ledgerAdmin(n).Status(one, &ledgerv1.StatusRequest{}, grpc.WaitForReady(false))
			cancel()
			if err == nil && st.GetRole() == ledgerv1.Role_ROLE_LEADER && st.GetTerm() > newest.GetTerm() {
				newest = st
			}
		}
		return newest, nil
	}, func(st *ledgerv1.StatusResponse) bool { return st.GetTerm() >= least })
	for i, n := range g.cluster.ledgers {
		if memberID(i) == st.GetId() {
			g.leader, g.term = n, st.GetTerm()
		}
	}
}

func (g *group) killLeader(ctx context.Context) {
	step("Appends go on while the leader is killed with -9")
	g.load = startAppends(ctx, g.client)
	g.load.during(ctx, "all three there")
	g.find(ctx, g.term) // there may have been another election on a busy machine
	old := g.leader
	began := time.Now()
	g.cluster.kill(old)
	g.elected(ctx)
	say("%s is killed: %s leads term %d after %v", g.id(old), g.id(g.leader), g.term, time.Since(began).Round(time.Millisecond))
	g.load.during(ctx, g.id(old)+" is dead")
	g.comeBack(ctx, old)
	g.load.during(ctx, g.id(old)+" is back")
}

// comeBack starts a node and waits until the leader has it in the state APPEND, without a lag. It prints the
// pushes that took it there.
func (g *group) comeBack(ctx context.Context, node string) {
	began, term := time.Now(), g.term
	g.cluster.start(node)
	await(ctx, node+": following", func(ctx context.Context) (*ledgerv1.StatusResponse, error) {
		g.find(ctx, g.term)
		return g.cluster.ledgerAdmin(g.leader).Status(ctx, &ledgerv1.StatusRequest{})
	}, func(st *ledgerv1.StatusResponse) bool {
		for _, f := range st.GetFollowers() {
			if f.GetId() != g.id(node) || !f.GetConnected() {
				continue
			}
			return f.GetState() == ledgerv1.PushState_PUSH_STATE_APPEND && !f.GetLearner() && f.GetLag() < appendsAtATime
		}
		return g.leader == node
	})
	if g.term == term { // An election on a busy machine may have interrupted the return.
		say("%s is back; %s has pushed: %s", g.id(node), g.id(g.leader), g.pushesOfReturn(ctx, node, began))
	}
}

// tries is how often the leader may lose its term, on a busy machine, before its log has got a tail.
const tries = 5

// leaveTail leaves entries in the log of one node only, and has another one lead.
func (g *group) leaveTail(ctx context.Context) {
	step("Entries that only an old leader has")
	var st *ledgerv1.StatusResponse
	for try, ok := 1, false; !ok; try++ {
		must.Hold(try <= tries, "no leader kept its term until its followers were dead, in %d tries", tries)
		st, ok = g.isolate(ctx)
		if !ok {
			g.cluster.start(g.others(g.leader)...)
			g.load.during(ctx, "once more")
		}
	}
	old, oldTerm := g.leader, st.GetTerm()
	rest := g.others(old)
	g.cluster.kill(old)
	before := readEntries(g.cluster.folder(old))
	say("then it is killed as well; its log ends at entry %d, acknowledged was nothing behind %d", len(before)-1, st.GetCommittedIndex())
	began := time.Now()
	g.cluster.start(rest...)
	g.term = oldTerm
	g.elected(ctx)
	say("%s and %s come back without it: %s leads term %d after %v", g.id(rest[0]), g.id(rest[1]), g.id(g.leader), g.term, time.Since(began).Round(time.Millisecond))
	g.load.during(ctx, g.id(old)+" is dead")
	g.comeBack(ctx, old)
	g.load.during(ctx, g.id(old)+" is back")
	g.load.stop()
	g.atRest(ctx)
	g.showTruncation(ctx, old, before)
}

// isolate kills the leader's followers under load and waits until it has entries that they lack; ok is false when it had lost its term
// before. It returns the leader's last status.
func (g *group) isolate(ctx context.Context) (st *ledgerv1.StatusResponse, ok bool) {
	g.find(ctx, g.term)
	rest := g.others(g.leader)
	g.cluster.kill(rest...)
	const enough, least = 100, 10
	// The followers' files say where the tail begins. The leader cannot: the kill of a container may return when it
	// has long given up its term.
	shared := int64(-1)
	for _, n := range rest {
		entries := readEntries(g.cluster.folder(n))
		shared = max(shared, int64(len(entries))-1)
	}
	st = g.cluster.awaitLedger(ctx, g.leader, "appends without followers", func(st *ledgerv1.StatusResponse) bool {
		return st.GetRole() != ledgerv1.Role_ROLE_LEADER || st.GetLastIndex()-shared >= enough
	})
	if st.GetLastIndex()-shared < least {
		return nil, false
	}
	say("%s and %s are killed under %s, the leader of term %d: it takes appends and acknowledges none", g.id(rest[0]), g.id(rest[1]), g.id(g.leader), g.term)
	return st, true
}

// showTruncation compares the old leader's log of before with what it is now.
func (g *group) showTruncation(ctx context.Context, old string, before []entry) {
	now := readEntries(g.cluster.folder(old))
	for i, e := range before {
		if i >= len(now) || now[i].term != e.term {
			g.truncated = append(g.truncated, e)
		}
	}
	must.Hold(len(g.truncated) > 0, "nothing was truncated from the log of %s", g.id(old))
	first, last := g.truncated[0], g.truncated[len(g.truncated)-1]
	pushes := g.received(ctx, old, "TRUNCATE")
	say("TRUNCATE, %s to %s (%s counts %s): entries %d to %d of term %d are truncated, entry %d is one of term %d now",
		g.id(g.leader), g.id(old), g.id(old), pushes, first.index, last.index, first.term, first.index, now[first.index].term)
}

// received is what a node's metrics say about messages of a type from other members.
func (g *group) received(ctx context.Context, node, kind string) string {
	for line := range strings.Lines(must.Get(rig.Fetch(ctx, "http://"+g.cluster.units[node].Debug+"/metrics"))) {
		if strings.HasPrefix(line, "ledger_messages_received_total{") && strings.Contains(line, `dropped="false"`) && strings.Contains(line, `type="`+kind+`"`) {
			return line[strings.LastIndex(line, " ")+1 : len(line)-1]
		}
	}
	must.Fail("%s has received no %s", node, kind)
	return ""
}
