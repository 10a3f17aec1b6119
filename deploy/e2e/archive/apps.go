package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// The clients, by the names of package clients. Each has a consumer group CLIENT-TOPIC for each topic.
const grpcClient, classicClient = "java", "classic"

var (
	clientNames = []string{grpcClient, classicClient}
	topics      = []string{"normal", "fifo", "tx"}
	topicTypes  = map[string]string{"normal": "MIXED", "fifo": "FIFO", "tx": "TRANSACTION"}
)

// message is the nth that a client sends to a topic.
type message struct {
	stream string // TOPIC-CLIENT
	number int
}

func (m message) topic() string {
	topic, _, _ := strings.Cut(m.stream, "-")
	return topic
}

// kind is also the tag. The producer leaves an open transaction to the checks, which commit it.
func (m message) kind() string {
	switch tenth := m.number % 10; {
	case m.stream == oldStream && m.number == poisoned:
		return "poison"
	case m.stream == oldStream && tenth == 3:
		return "flaky"
	case m.stream == oldStream, m.stream == newStream:
	case m.topic() == "normal" && tenth == 0:
		return "delayed"
	case m.topic() == "tx" && tenth == 0:
		return "open"
	case m.topic() == "tx" && tenth == 1:
		return "rollback"
	}
	return "good"
}

// body is also the line that makes a client send the message.
func (m message) body() string {
	size := 2 << 10
	if strings.HasPrefix(m.stream, bulkStream) {
		size = bulkBody
	}
	return fmt.Sprintf("%s %s %d %s 0 %s", m.topic(), m.stream, m.number, m.kind(), strings.Repeat("x", size))
}

func createTables(ctx context.Context, c *cluster.Cluster) {
	for _, topic := range topics {
		must.Do(c.AddTopic(ctx, topic, topicTypes[topic]))
		for _, name := range clientNames {
			group := &config.Group{Name: name + "-" + topic, ConsumeMessageOrderly: topic == "fifo"}
			must.Get(c.Config.Groups().Create(ctx, group, nil))
		}
	}
}

// apps starts the clients of a scene.
type apps struct {
	*run
	home     string
	programs map[string][]string
}

// installApps compiles the clients in a folder of the scene.
func (r *run) installApps(ctx context.Context, l *cluster.Launcher) apps {
	home := filepath.Join(l.Dir, "clients")
	return apps{r, home, clients.SteadyJava(ctx, home)}
}

// app is a running client.
type app struct {
	*spawn.Process
	name  string
	input io.Writer
	again func() app
}

// retryStart starts a client again that has ended. On a busy machine its first call can time out, which it does not
// survive.
func (s *apps) retryStart(a *app) {
	if a.Ended() {
		s.Say("%s has not started, and tries again", a.Name)
		*a = a.again()
	}
}

// startApp starts a client with groups, each as NAME:TOPIC:TAGS. It notes its events in the file history.
func (s *apps) startApp(ctx context.Context, name, endpoints, history string, groups ...string) app {
	words := s.programs[name]
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Args, cmd.Dir = append(append(cmd.Args, endpoints, history), groups...), s.home
	input := must.Get(cmd.StdinPipe())
	again := func() app { return s.startApp(ctx, name, endpoints, history, groups...) }
	return app{s.start(name+"-"+history, cmd), name, input, again}
}

// consumes leaves the ordered classic group out of a short run, as a restored group lets it wait about 30 s for its queues.
func (s *loss) consumes(name, topic string) bool {
	return !s.short || name != classicClient || topic != "fifo"
}

// startApps starts both clients with their groups, and waits until each has sent a message.
func (s *loss) startApps(ctx context.Context, c *cluster.Cluster, history string) (all []app) {
	var proxies []string
	for _, n := range c.Nodes {
		must.Do(c.AddProxy(ctx, n))
		proxies = append(proxies, n.ProxyAddr)
	}
	for _, name := range clientNames {
		var groups []string
		for _, topic := range topics {
			if s.consumes(name, topic) {
				groups = append(groups, name+"-"+topic+":"+topic+":*")
			}
		}
		all = append(all, s.startApp(ctx, name, strings.Join(proxies, ";"), history, groups...))
	}
	must.Do(c.Await(ctx, "a first send of each client", func() bool {
		for i := range all {
			s.retryStart(&all[i])
		}
		if s.ordered%10 == 9 { // nothing should have to wait for these messages
			s.ordered++
		}
		s.order(all)
		must.Sleep(ctx, 200*time.Millisecond)
		sent := map[string]bool{}
		for m := range s.read(history).sent {
			sent[m.stream] = true
		}
		return len(sent) == len(topics)*len(all)
	}))
	return all
}

// order has each client send a message to each topic. One goroutine at a time calls it.
func (s *loss) order(all []app) {
	s.ordered++
	for _, a := range all {
		for _, topic := range topics {
			// A client that has ended sends nothing, which fails the scene.
			_, _ = fmt.Fprintln(a.input, message{topic + "-" + a.name, s.ordered}.body())
		}
	}
}

// delivery is a message for a consumer group.
type delivery struct {
	group string
	message
}

// notes are what clients have written into a history.
type notes struct {
	sent     map[message]time.Time // confirmed
	consumed map[delivery]bool
}

func (s *apps) read(name string) notes {
	h := notes{map[message]time.Time{}, map[delivery]bool{}}
	text, _ := os.ReadFile(filepath.Join(s.home, name)) // a client may not have begun
	for line := range strings.Lines(string(text)) {
		switch at, what, d := parseNote(line); what {
		case "sent":
			h.sent[d.message] = at
		case "consumed":
			h.consumed[d] = true
		}
	}
	return h
}

// parseNote reads a line of a history. What has happened is empty unless the line is complete.
func parseNote(line string) (at time.Time, what string, d delivery) {
	var millis int64
	_, err := fmt.Sscan(line, &millis, new(string), &what, &d.group, &d.stream, &d.number)
	if err != nil || !strings.HasSuffix(line, "\n") {
		what = ""
	}
	return time.UnixMilli(millis), what, d
}

// stored returns the messages in the queues of topics.
func stored(ctx context.Context, c *cluster.Cluster, topics ...string) map[message]bool {
	all, reader := map[message]bool{}, c.Client.Reader()
	for _, topic := range topics {
		for _, q := range must.Get(reader.Queues(ctx, topic)) {
			for next := q.GetMinQueueOffset(); next < q.GetMaxQueueOffset(); {
				got := must.Get(reader.Get(ctx, &client.GetRequest{Topic: topic, QueueId: q.GetQueueId(), QueueOffset: next}))
				must.Hold(got.GetNextQueueOffset() > next, "%s answers %v at %d", topic, got.GetStatus(), next)
				for _, one := range got.GetMessages() {
					var m message
					body := string(one.GetMessage().GetBody())
					must.Get(fmt.Sscan(body, new(string), &m.stream, &m.number))
					must.Hold(body == m.body(), "%v has another body than was sent", m)
					all[m] = true
				}
				next = got.GetNextQueueOffset()
			}
		}
	}
	return all
}
