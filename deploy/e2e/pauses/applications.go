package pauses

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	classicGo, grpcJava = "classicgo", "java"
	// members is the number of clients of each family. Each one is a producer, and a member of one of four groups.
	members = 12
	// sendInterval is the time between two sends of a producer. The producers of a family take turns within it.
	sendInterval = time.Second
)

// families names the programs of package clients, and their machines. RocketMQ runs without proxies, so it has only
// classic clients.
func (p plan) families() []string {
	if p.Setup == original {
		return []string{"classic", classicGo}
	}
	return []string{"classic", classicGo, grpcJava}
}

// topics has the topics of a scene. The queues of the last topic are mostly idle, so its pulls wait at a proxy for long.
var topics = []struct {
	name, kind string
	queues     int
}{{"normal", "NORMAL", 8}, {"fifo", "FIFO", 8}, {"quiet", "NORMAL", 32}}

// groupsOf returns the consumer groups of a family. They consume the messages of all families.
func groupsOf(family string) []judge.ConsumerGroup {
	return []judge.ConsumerGroup{
		{Name: family + "-concurrent", Topic: "normal"},
		{Name: family + "-orderly1", Topic: "fifo", Ordered: true},
		{Name: family + "-orderly2", Topic: "fifo", Ordered: true},
		{Name: family + "-quiet", Topic: "quiet"},
	}
}

// streamOf returns the stream that a member sends, which is also that client's name. Clients repeat sync, async and
// ordered sends by different rules, or not at all, so all three kinds are among the streams.
func streamOf(family string, member int) string {
	if member == 1 {
		return "quiet-" + family + "-1"
	}
	kinds := []string{"fifo-%s-%d", "normal-%s-%d", "normal-%s-%d-async"}
	return fmt.Sprintf(kinds[member%len(kinds)], family, member)
}

// startApplications returns when all clients work, and their groups have divided the queues.
func (s *stage) startApplications(ctx context.Context) {
	s.say("starting %d clients", members*len(s.families()))
	s.load = steady.NewLoad(s.Dir, "history")
	s.load.Env = []string{"STEADY_TOPICS=normal"}
	for _, family := range s.families() {
		s.load.Command = func(ctx context.Context, words ...string) *exec.Cmd {
			return s.hosts[family].Command(ctx, words[0], words[1:]...)
		}
		go feed(ctx, s.load.Start(ctx, family, s.Programs[family], s.addresses(family)))
	}
	s.load.AwaitSends(ctx, patience, members*len(s.families()))
	must.Sleep(ctx, routeInterval+shortPause) // each client has then asked for its routes again
	var rows []row
	settled := s.load.Await(ctx, time.Minute, func() bool {
		rows = s.measure(step{began: time.Now().Add(-10 * time.Second)}, time.Now())
		return !slices.ContainsFunc(rows, func(r row) bool { return r.consumerPause() > shortPause })
	})
	if !settled {
		s.say("consumers pause although all nodes run: %v", rows) // the first step's figures will have those pauses
	}
}

// feed lets the members of a family join, and has them send. Their starts are spread over the interval of routes, so
// that a fault meets some clients just after their request for a route.
func feed(ctx context.Context, program *steady.Client) {
	const between = int(routeInterval / sendInterval / members)
	groups := groupsOf(program.Name)
	began := time.Now()
	for tick := 0; backoff.Sleep(ctx, time.Until(began.Add(time.Duration(tick)*sendInterval/members))); tick++ {
		member := tick % members
		stream, group := streamOf(program.Name, member), groups[member%len(groups)]
		if n := tick/members - member*between; n == 0 {
			program.Send(fmt.Sprintf("%s %s 0 join %s", group.Topic, stream, group.Name))
		} else if n > 0 {
			program.Send(steady.Body(judge.Nth(stream, n), "good", 1, 8))
		}
	}
}

// measure returns a row for each family.
func (s *stage) measure(from step, to time.Time) (rows []row) {
	s.load.Check()
	producers := s.load.Producers(from.began, to)
	var lostPulls map[string]bool
	if !s.killed.IsZero() {
		log := must.Get(os.ReadFile(filepath.Join(s.Dir, classicJavaLog)))
		lostPulls = groupsWithLostPulls(string(log), s.nodes[0].IP, s.killed)
	}
	for _, family := range s.families() {
		total := func(ordered bool) sends {
			a := judge.Total(slices.DeleteFunc(slices.Clone(producers), func(a judge.Activity) bool {
				return !strings.Contains(a.Client, "-"+family+"-") || (a.Topic == "fifo") != ordered
			}))
			return sends{a.Done, a.Failed, max(a.Pause-sendInterval, 0)}
		}
		r := row{Step: from.name, Family: family, Plain: total(false), Ordered: total(true)}
		for _, g := range groupsOf(family) {
			switch pause := s.load.GroupPause(g, from.began, to); {
			case g.Ordered:
				r.OrderedGroups = max(r.OrderedGroups, pause)
			case lostPulls[g.Name]:
				r.GroupsWithLostPulls = max(r.GroupsWithLostPulls, pause)
			default:
				r.PlainGroups = max(r.PlainGroups, pause)
			}
		}
		rows = append(rows, r)
	}
	return rows
}
