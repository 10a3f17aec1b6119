package archive

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// The clients, by the names of package clients. Each has a consumer group CLIENT-TOPIC for each topic.
const grpcClient, classicClient = "java", "classic"

var (
	clientNames = []string{grpcClient, classicClient}
	topics      = []string{"normal", "fifo", "tx"}
	topicTypes  = map[string]string{"normal": "MIXED", "fifo": "FIFO", "tx": "TRANSACTION"}
)

// message is the nth that a client sends to a topic, in the stream TOPIC-CLIENT.
type message = judge.Numbered

// kindOf returns the tag of a message. The producer leaves an open transaction to the checks, which commit it.
func kindOf(m message) string {
	switch tenth := m.Number % 10; {
	case m.Stream == oldStream && m.Number == poisoned:
		return "poison"
	case m.Stream == oldStream && tenth == 3:
		return "flaky"
	case m.Stream == oldStream, m.Stream == newStream:
	case m.Topic() == "normal" && tenth == 0:
		return "delayed"
	case m.Topic() == "tx" && tenth == 0:
		return "open"
	case m.Topic() == "tx" && tenth == 1:
		return "rollback"
	}
	return "good"
}

// bodyOf returns the body, which is also the line that makes a client send the message.
func bodyOf(m message) string {
	size := 2 << 10
	if strings.HasPrefix(m.Stream, bulkStream) {
		size = bulkBody
	}
	return steady.Body(m, kindOf(m), 0, size)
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

// retryStarts starts the clients again that have ended. On a busy machine the first call of a client can time out,
// which it does not survive.
func (s *apps) retryStarts(ctx context.Context, load *steady.Load) {
	for _, c := range load.Clients {
		if c.Ended() {
			s.Say("%s has not started, and tries again", c.Name)
			load.Restart(ctx, c)
		}
	}
}

// groupOf returns the consumer group OWNER-TOPIC.
func groupOf(owner, topic string) judge.ConsumerGroup {
	return judge.ConsumerGroup{Name: owner + "-" + topic, Topic: topic}
}

// consumes leaves the ordered classic group out of a short run, as a restored group lets it wait about 30 s for its queues.
func (s *loss) consumes(name, topic string) bool {
	return !s.short || name != classicClient || topic != "fifo"
}

// startApps starts both clients with their groups, and waits until each has sent a message.
func (s *loss) startApps(ctx context.Context, c *cluster.Cluster, load *steady.Load) {
	var proxies []string
	for _, n := range c.Nodes {
		must.Do(c.AddProxy(ctx, n))
		proxies = append(proxies, n.ProxyAddr)
	}
	for _, name := range clientNames {
		var groups []judge.ConsumerGroup
		for _, topic := range topics {
			if s.consumes(name, topic) {
				groups = append(groups, groupOf(name, topic))
			}
		}
		load.Start(ctx, name, s.programs[name], strings.Join(proxies, ";"), groups...)
	}
	must.Do(c.Await(ctx, "a first send of each client", func() bool {
		s.retryStarts(ctx, load)
		if s.ordered%10 == 9 { // nothing should have to wait for these messages
			s.ordered++
		}
		s.order(load.Clients)
		must.Sleep(ctx, 200*time.Millisecond)
		load.Read()
		sent := map[string]bool{}
		for m := range load.SentAt {
			sent[m.Stream] = true
		}
		return len(sent) == len(topics)*len(clientNames)
	}))
}

// order has each client send a message to each topic. One goroutine at a time calls it.
func (s *loss) order(all []*steady.Client) {
	s.ordered++
	for _, a := range all {
		for _, topic := range topics {
			// A client that has ended sends nothing, which fails the scene.
			a.Send(bodyOf(judge.Nth(topic+"-"+a.Name, s.ordered)))
		}
	}
}

// stored counts the copies of the messages in the queues of topics.
func stored(ctx context.Context, c *cluster.Cluster, topics ...string) map[message]int {
	all := map[message]int{}
	steady.EachStored(ctx, c.Client.Reader(), topics, func(body []byte, at judge.QueueCopy) {
		m := steady.Identify(body)
		must.Hold(string(body) == bodyOf(m), "%v at %v has another body than was sent", m, at)
		all[m]++
	})
	return all
}
