package interop

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// classicLevels are the delays of retries. The second is long enough to stop a consumer, and outlasts a move to Tandem.
const classicLevels = "messageDelayLevel=1s 12s"

// application is peer/Classic.java, with the lines that it has to print.
type application struct {
	*jury
	deliveries, retries, deadLetters []string
	sentTo                           map[string]int // by broker
}

func (s *stage) application(ctx context.Context) (a *application) {
	a = &application{jury: &jury{stage: s, q: s.q}, sentTo: map[string]int{}}
	a.names, a.nameServer = s.nameServer(ctx, s.q)
	// A consumer would else find a new retry topic only after 20 s.
	a.client = s.program(ctx, s.q, "Classic", a.nameServer, "-Drocketmq.client.rebalance.waitInterval=1000")
	return a
}

func (a *application) do(commands ...string) func(context.Context) {
	return func(ctx context.Context) {
		for _, command := range commands {
			a.client.ask(ctx, "%s", command)
		}
	}
}

// send sends a message of each kind to each of so many queues.
func (a *application) send(phase string, queues int, kinds ...string) func(context.Context) {
	return func(ctx context.Context) {
		for i := range queues * len(kinds) {
			kind := kinds[i/queues]
			key := fmt.Sprintf("%s-%s-%d", phase, kind, i)
			sent, _ := a.client.ask(ctx, "send %s", key)
			id, broker, _ := strings.Cut(sent, " ")
			a.sentTo[broker]++
			a.deliveries = append(a.deliveries, key+" "+id+" orders 0")
			switch kind {
			case "retry":
				a.retries = append(a.retries, key+" "+id+" orders 1")
			case "dead":
				a.deadLetters = append(a.deadLetters, key+" "+id)
			}
		}
	}
}

// shows waits until a command prints as many lines as are due, and then wants exactly these.
func (a *application) shows(command string, due *[]string) func(context.Context) {
	return func(ctx context.Context) {
		var got []string
		retry(ctx, fmt.Sprintf("%d lines of %q", len(*due), command), func(ctx context.Context) (err error) {
			_, got, err = a.client.Ask(ctx, "%s", command) // the client may not know a topic yet
			if err == nil && len(got) < len(*due) {
				return fmt.Errorf("it prints %q, due is %q", got, *due)
			}
			return err
		})
		must.Dof(sameLines(*due, got), "%q", command)
	}
}

func (a *application) answers(command, want string) func(context.Context) {
	return func(ctx context.Context) {
		ask := func(ctx context.Context) (string, error) {
			got, _, err := a.client.Ask(ctx, "%s", command)
			return got, err
		}
		must.Get(wait.Status(ctx, waits, fmt.Sprintf("%q from %q", want, command), ask,
			func(got string) bool { return got == want }))
	}
}

// catchesUp wants each message so far once, each retry once, and all dead letters.
func (a *application) catchesUp(ctx context.Context) {
	a.deliveries, a.retries = append(a.deliveries, a.retries...), nil
	steps(ctx, a.shows("seen", &a.deliveries), a.shows("dead", &a.deadLetters))
}

// leaves ends a phase with finished messages, dead letters, retries that wait, and unread messages.
func (a *application) leaves(phase string) func(context.Context) {
	return func(ctx context.Context) {
		steps(ctx, a.send(phase, 4, "plain", "dead", "retry"), a.shows("seen", &a.deliveries), a.do("stop"),
			a.shows("seen", &a.deliveries), a.shows("dead", &a.deadLetters), a.send(phase, 4, "unread"))
	}
}

// serving starts a Tandem node that serves clients, and returns its processes in the order in which they are stopped.
func (s *stage) serving(ctx context.Context, at *cluster.Node, tables ...string) []*spawn.Process {
	n := s.startNode(ctx, at, "brokerRole=ASYNC_MASTER", "brokerClusterName=tandem", classicLevels,
		"configsync.address="+at.SyncAddr)
	config := s.configsync(n, append(tables, "brokerClusterName=tandem")...)
	proxy := s.start("proxy", at.Add(cluster.Proxy, "storages="+at.Addr, "configsyncs="+at.SyncAddr,
		"classic.clusterName=tandem", "classic.allowAdmin=true").Command())
	config.leads(ctx)
	must.Do(n.Close())
	must.Do(config.Close())
	return []*spawn.Process{proxy, n.Process, config.Process}
}

func stops(all ...*spawn.Process) func(context.Context) {
	return func(ctx context.Context) {
		for _, p := range all {
			stop(ctx, p)
		}
	}
}

// inPlace moves the folder of a classic group from a broker to Tandem, and back.
func inPlace(ctx context.Context, s *stage, version string) string {
	a := s.application(ctx)
	store, routed := filepath.Join(s.dir, "store"), a.answers("brokers", "broker-a")
	b := a.master(ctx, "first", store, classicLevels)
	steps(ctx, a.do("topic "+b.addr), routed, a.do("start 2"), a.leaves("before"), stops(b.Process))
	s.say("the broker is stopped with %d retries that the group has not had", len(a.retries))
	at := s.launcher.Node(0, store)
	tandem := s.serving(ctx, at)
	steps(ctx, a.do("use "+at.ProxyAddr), routed, a.do("start 2"), a.catchesUp, a.answers("lag", "0"),
		a.leaves("between"), stops(tandem...))
	s.say("Tandem has delivered them, and is stopped with %d of its own", len(a.retries))
	a.master(ctx, "second", store, classicLevels)
	steps(ctx, a.do("use "+a.nameServer), routed, a.do("start 2"), a.catchesUp, a.answers("lag", "0"),
		a.do("stop"), a.catchesUp)
	return fmt.Sprintf("from RocketMQ %s to Tandem and back, a classic group has %d deliveries, each once and with its id "+
		"and attempt, and keeps %d dead letters", version, len(a.deliveries), len(a.deadLetters))
}

// joined has a classic application use a broker and a Tandem proxy that one name server knows.
func joined(ctx context.Context, s *stage, version string) string {
	a := s.application(ctx)
	at := s.launcher.Node(0, filepath.Join(s.dir, "store"))
	tandem := s.serving(ctx, at, "remoting.proxyAddr="+at.ProxyAddr, "remoting.nameServers="+a.nameServer)
	b := a.master(ctx, "broker-b", filepath.Join(s.dir, "broker-b", "store"), "brokerName=broker-b", classicLevels)
	steps(ctx, a.do("topic "+b.addr, "topic "+at.ProxyAddr), a.answers("brokers", "broker-a broker-b"),
		a.send("both", 8, "plain", "dead", "retry"), a.do("start 1"), a.catchesUp, a.answers("lag", "0"),
		a.do("stop"), a.catchesUp, stops(tandem...), a.answers("brokers", "broker-b"))
	must.Hold(a.sentTo["broker-a"] == a.sentTo["broker-b"], "the brokers have got %v messages", a.sentTo)
	return fmt.Sprintf("by a name server, a classic client sends %d messages each to Tandem and to RocketMQ %s, and gets "+
		"all once, with retries and dead letters", a.sentTo["broker-a"], version)
}
