package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// classicLevels are the delays of retries. The second is long enough to stop a consumer, and outlasts a move to Tandem.
const classicLevels = "messageDelayLevel=1s 12s"

// application is peer/Classic.java, with the lines that it has to print.
type application struct {
	*judge
	deliveries, retries, deadLetters []string
	sentTo                           map[string]int // by broker
}

func (s *stage) application(ctx context.Context) (a *application, err error) {
	a = &application{judge: &judge{stage: s, q: s.q}, sentTo: map[string]int{}}
	if a.names, a.nameServer, err = s.nameServer(ctx, s.q); err != nil {
		return nil, err
	}
	// A consumer would else find a new retry topic only after 20 s.
	a.client, err = s.program(ctx, s.q, "Classic", a.nameServer, "-Drocketmq.client.rebalance.waitInterval=1000")
	return a, err
}

func (a *application) do(commands ...string) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		for i := 0; i < len(commands) && err == nil; i++ {
			_, _, err = a.client.Ask(ctx, "%s", commands[i])
		}
		return err
	}
}

// send sends a message of each kind to each of so many queues.
func (a *application) send(phase string, queues int, kinds ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for i := range queues * len(kinds) {
			kind := kinds[i/queues]
			key := fmt.Sprintf("%s-%s-%d", phase, kind, i)
			sent, _, err := a.client.Ask(ctx, "send %s", key)
			if err != nil {
				return err
			}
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
		return nil
	}
}

// shows waits until a command prints as many lines as are due, and then wants exactly these.
func (a *application) shows(command string, due *[]string) func(context.Context) error {
	return func(ctx context.Context) error {
		var got []string
		var unread error // the client may not know a topic yet
		err := await(ctx, fmt.Sprintf("%d lines of %q", len(*due), command), func() (bool, error) {
			_, got, unread = a.client.Ask(ctx, "%s", command)
			return unread == nil && len(got) >= len(*due), nil
		})
		slices.Sort(got)
		if slices.Sort(*due); err != nil || !slices.Equal(got, *due) {
			return errors.Join(fmt.Errorf("%q prints %q, due is %q", command, got, *due), err, unread)
		}
		return nil
	}
}

func (a *application) answers(command, want string) func(context.Context) error {
	return func(ctx context.Context) error {
		var got string
		var unread error
		err := await(ctx, fmt.Sprintf("%q from %q", want, command), func() (bool, error) {
			got, _, unread = a.client.Ask(ctx, "%s", command)
			return unread == nil && got == want, nil
		})
		if err != nil {
			return errors.Join(fmt.Errorf("%w; the last answer is %q", err, got), unread)
		}
		return nil
	}
}

// catchesUp wants each message so far once, each retry once, and all dead letters.
func (a *application) catchesUp(ctx context.Context) error {
	a.deliveries, a.retries = append(a.deliveries, a.retries...), nil
	return steps(ctx, a.shows("seen", &a.deliveries), a.shows("dead", &a.deadLetters))
}

// leaves ends a phase with finished messages, dead letters, retries that wait, and unread messages.
func (a *application) leaves(phase string) func(context.Context) error {
	return func(ctx context.Context) error {
		return steps(ctx, a.send(phase, 4, "plain", "dead", "retry"), a.shows("seen", &a.deliveries), a.do("stop"),
			a.shows("seen", &a.deliveries), a.shows("dead", &a.deadLetters), a.send(phase, 4, "unread"))
	}
}

// serving starts a Tandem node that serves clients, and returns its processes in the order in which they are stopped.
func (s *stage) serving(ctx context.Context, at *cluster.Node, tables ...string) ([]*spawn.Process, error) {
	n, err := s.startNode(ctx, at, "brokerRole=ASYNC_MASTER", "brokerClusterName=tandem", classicLevels,
		"configsync.address="+at.SyncAddr)
	if err != nil {
		return nil, err
	}
	config, err := s.configsync(n, append(tables, "brokerClusterName=tandem")...)
	if err != nil {
		return nil, err
	}
	proxy, err := s.start("proxy", at.Add(cluster.Proxy, "storages="+at.Addr, "configsyncs="+at.SyncAddr,
		"classic.clusterName=tandem", "classic.allowAdmin=true").Command())
	if err == nil {
		err = config.leads(ctx)
	}
	return []*spawn.Process{proxy, n.Process, config.Process}, errors.Join(err, n.Close(), config.Close())
}

func stops(all ...*spawn.Process) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		for _, p := range all {
			err = errors.Join(err, p.Stop(ctx))
		}
		return err
	}
}

// inPlace moves the folder of a classic group from a broker to Tandem, and back.
func inPlace(ctx context.Context, s *stage, version string) (string, error) {
	a, err := s.application(ctx)
	if err != nil {
		return "", err
	}
	store, routed := filepath.Join(s.dir, "store"), a.answers("brokers", "broker-a")
	b, err := a.master(ctx, "first", store, classicLevels)
	if err == nil {
		err = steps(ctx, a.do("topic "+b.addr), routed, a.do("start 2"), a.leaves("before"), stops(b.Process))
	}
	if err != nil {
		return "", fmt.Errorf("at the first broker: %w", err)
	}
	s.say("the broker is stopped with %d retries that the group has not had", len(a.retries))
	at := s.launcher.Node(0, store)
	tandem, err := s.serving(ctx, at)
	if err == nil {
		err = steps(ctx, a.do("use "+at.ProxyAddr), routed, a.do("start 2"), a.catchesUp, a.answers("lag", "0"),
			a.leaves("between"), stops(tandem...))
	}
	if err != nil {
		return "", fmt.Errorf("at Tandem: %w", err)
	}
	s.say("Tandem has delivered them, and is stopped with %d of its own", len(a.retries))
	if _, err = a.master(ctx, "second", store, classicLevels); err == nil {
		err = steps(ctx, a.do("use "+a.nameServer), routed, a.do("start 2"), a.catchesUp, a.answers("lag", "0"),
			a.do("stop"), a.catchesUp)
	}
	if err != nil {
		return "", fmt.Errorf("at the second broker: %w", err)
	}
	return fmt.Sprintf("from RocketMQ %s to Tandem and back, a classic group has %d deliveries, each once and with its id "+
		"and attempt, and keeps %d dead letters", version, len(a.deliveries), len(a.deadLetters)), nil
}

// joined has a classic application use a broker and a Tandem proxy that one name server knows.
func joined(ctx context.Context, s *stage, version string) (string, error) {
	a, err := s.application(ctx)
	if err != nil {
		return "", err
	}
	at := s.launcher.Node(0, filepath.Join(s.dir, "store"))
	tandem, err := s.serving(ctx, at, "remoting.proxyAddr="+at.ProxyAddr, "remoting.nameServers="+a.nameServer)
	if err != nil {
		return "", err
	}
	b, err := a.master(ctx, "broker-b", filepath.Join(s.dir, "broker-b", "store"), "brokerName=broker-b", classicLevels)
	if err != nil {
		return "", err
	}
	err = steps(ctx, a.do("topic "+b.addr, "topic "+at.ProxyAddr), a.answers("brokers", "broker-a broker-b"),
		a.send("both", 8, "plain", "dead", "retry"), a.do("start 1"), a.catchesUp, a.answers("lag", "0"),
		a.do("stop"), a.catchesUp, stops(tandem...), a.answers("brokers", "broker-b"))
	if err == nil && a.sentTo["broker-a"] != a.sentTo["broker-b"] {
		err = fmt.Errorf("the brokers have got %v messages", a.sentTo)
	}
	return fmt.Sprintf("by a name server, a classic client sends %d messages each to Tandem and to RocketMQ %s, and gets "+
		"all once, with retries and dead letters", a.sentTo["broker-a"], version), err
}
