package procedures

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
)

// sendInterval is the time between two sends of a client to a topic.
const sendInterval = 400 * time.Millisecond

// quietTime outlasts the timeout of a send.
const quietTime = 4 * time.Second

func topics() []string { return []string{"normal", "fifo"} }

// applications are one client of each protocol. Each sends to both topics, and has a group of its own for each.
type applications struct {
	*steady.Load
	site   *site
	groups []judge.ConsumerGroup
}

// playUnderClients plays sections while applications work, accounts for their messages, and returns their figures.
func (s *site) playUnderClients(ctx context.Context, sections []section, sendsMayFail string) string {
	a := s.startApplications(ctx)
	defer a.Stop()
	s.applications = a
	a.awaitService(ctx)
	began := time.Now()
	for _, section := range sections {
		if s.playSections(ctx, section); !a.Paused.Load() {
			a.awaitService(ctx)
		}
	}
	ended := time.Now()
	must.Do(judge.Err(a.Audit(ctx, s.Patience, a.groups...)))
	a.demandStored(ctx)

	producers := a.Producers(began, time.Now())
	failed := judge.Total(producers).Failed
	must.Hold(failed == 0 || sendsMayFail != "", "%d sends have failed: %+v", failed, producers)
	figures := fmt.Sprintf("%d messages, consumers paused for %.1f s, %d sends failed",
		len(a.Sent), judge.Total(a.Consumers(began, ended)).Pause.Seconds(), failed)
	if failed > 0 {
		figures += ": " + sendsMayFail
	}
	return figures
}

func (s *site) startApplications(ctx context.Context) *applications {
	dir := filepath.Join(s.Dir, "clients")
	must.Do(os.CopyFS(dir, os.DirFS(s.ClientsDir)))
	a := &applications{Load: steady.NewLoad(dir, "history"), site: s}
	a.Env = []string{"STEADY_TOPICS=" + strings.Join(topics(), ",")}
	if s.login != nil {
		a.Env = append(a.Env, "TANDEM_ACCESS_KEY="+applicationAccount, "TANDEM_SECRET_KEY="+accountSecret)
	}
	for _, topic := range topics() {
		must.Get(s.tandemctl(ctx, "topic create --queues 4 --attribute message.type="+strings.ToUpper(topic)+" "+topic))
	}
	// The list comes from the install guide, so it lacks a node that was added later.
	nodes := s.nodes()
	addresses := strings.Join(withPort(nodes[:min(len(nodes), 3)], "8081"), ";")
	for name, program := range s.Clients {
		var groups []judge.ConsumerGroup
		for _, topic := range topics() {
			g := judge.ConsumerGroup{Name: name + "-" + topic, Topic: topic, Ordered: topic == "fifo"}
			must.Get(s.tandemctl(ctx,
				fmt.Sprintf("group create %s --orderly=%t --attribute consume.from=earliest", g.Name, g.Ordered)))
			groups = append(groups, g)
		}
		a.groups = append(a.groups, groups...)
		c := a.Start(ctx, name, program, addresses, groups...)
		a.awaitStart(ctx, c)
		a.Feed(ctx, c, sendInterval, topics()...)
	}
	return a
}

// awaitStart waits until a client reads its input. A client ends if its first request takes three seconds, and on a
// busy machine a new JVM needs that long to load its classes. So the client is started again, twice at most.
func (a *applications) awaitStart(ctx context.Context, c *steady.Client) {
	a.Read()
	marks := a.CountOf(c.Name, "marked", "")
	for restarts := 0; ; restarts++ {
		c.Send(steady.Body(judge.Nth("normal-"+c.Name, 0), "mark", 0, 1))
		must.Do(a.site.limit.Until(ctx, "the start of the client "+c.Name, func() bool {
			a.Read()
			return c.Ended() || a.CountOf(c.Name, "marked", "") > marks
		}))
		if !c.Ended() || restarts == 2 {
			a.Check()
			return
		}
		a.Restart(ctx, c)
	}
}

// pauseSends waits until the producers are quiet, before a step that gives up the latest messages. Consumers go on.
func pauseSends(ctx context.Context, s *site) {
	a := s.applications
	if a == nil {
		return
	}
	a.Paused.Store(true)
	isQuiet := a.Await(ctx, s.Patience, func() bool {
		recent := judge.Total(a.Producers(time.Now().Add(-quietTime), time.Now()))
		return recent.Done+recent.Failed == 0
	})
	must.Hold(isQuiet, "the producers do not get quiet")
}

func resumeSends(_ context.Context, s *site) {
	if s.applications != nil {
		s.applications.Paused.Store(false)
	}
}

// pointApplications restarts the applications with the addresses of some machines.
func pointApplications(hosts ...string) func(context.Context, *site) {
	return func(ctx context.Context, s *site) {
		a := s.applications
		if a == nil {
			return
		}
		pauseSends(ctx, s)
		for _, c := range a.Clients {
			c.Words[len(s.Clients[c.Name])] = strings.Join(withPort(hosts, "8081"), ";")
			if !slices.Contains(s.nodes(), "mq-0") { // The applications were lost with their site.
				must.Do(c.Kill())
			}
			a.Restart(ctx, c)
			a.awaitStart(ctx, c)
		}
		resumeSends(ctx, s)
	}
}

// awaitService waits until each producer has sent a new message, and each group has consumed one.
func (a *applications) awaitService(ctx context.Context) {
	a.AwaitSends(ctx, a.site.Patience, len(a.Clients)*len(topics()))
	began := time.Now()
	var served []judge.Activity
	held := a.Await(ctx, a.site.Patience, func() bool {
		served = slices.DeleteFunc(a.Consumers(began, time.Now()), func(c judge.Activity) bool { return c.Done == 0 })
		return len(served) == len(a.groups)
	})
	must.Hold(held, "only these groups consume: %+v", served)
	say("all applications are served")
}

// demandStored demands that the master still has each confirmed message, also one that was consumed long ago.
func (a *applications) demandStored(ctx context.Context) {
	master := a.site.dial(ctx, a.site.master(ctx))
	defer master.Close() //nolint:errcheck // only read
	a.site.eventually(ctx, "the confirmed messages in their queues", func(ctx context.Context) {
		inventory := judge.NewInventory(a.Journal, func(judge.Numbered) string { return "good" })
		steady.EachStored(ctx, master.Reader(), topics(), func(body []byte, place judge.QueueCopy) {
			inventory.Add(steady.Identify(body), place)
		})
		for _, g := range a.groups {
			lost := judge.Texts(inventory.Balance(g).Open, judge.Lost)
			must.Hold(len(lost) == 0, "%s", strings.Join(lost, "\n"))
		}
	})
}
