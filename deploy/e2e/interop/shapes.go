package interop

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client"
)

// shape is a broker's folder that is not plain, and what a broker must show after Tandem's storage alone had it.
type shape struct {
	folder   string
	settings []string // of the broker
	link     string   // a folder beside the store that becomes its log
	puts     int      // to the first topic, by Tandem's client
	topics   []string
	messages int            // in all topics
	units    map[string]int // of light queues; Tandem's client puts one message into each
}

var allShapes = []shape{
	{
		folder: "light-queues", settings: []string{"enableLmq=true", "enableMultiDispatch=true"},
		topics: []string{"TopicL"}, messages: 100 + 2, units: map[string]int{"%LMQ%a": 100 + 1, "%LMQ%b": 100 + 1},
	},
	{folder: "batch-queues", topics: []string{"TopicQ", "TopicS"}, messages: 50 + 5},
	{folder: "queue-numbers", puts: 80, topics: []string{"TopicA"}, messages: 40 + 80},
	{folder: "waiting", topics: []string{"TopicW"}, messages: 10 + 6}, // the 6 are due when the broker is back
	{folder: "log-elsewhere", link: "disk2-commitlog", topics: []string{"TopicE"}, messages: 100},
}

// shapes gives each folder to Tandem and then to a broker.
func shapes(ctx context.Context, s *stage, version string) string {
	j := s.jury(ctx, s.q)
	var names []string
	for _, sh := range allShapes {
		must.In(sh.folder, func() { j.shown(ctx, sh) })
		names = append(names, sh.folder)
	}
	return fmt.Sprintf("a RocketMQ %s broker shows all messages of folders that Tandem had before: %s",
		version, strings.Join(names, ", "))
}

// shown gives a folder to Tandem and then to a broker, and wants all of its messages from that.
func (j *jury) shown(ctx context.Context, sh shape) {
	store := j.unpack(ctx, sh.folder)
	if sh.link != "" {
		must.Do(os.Symlink(filepath.Join("..", sh.link), filepath.Join(store, "commitlog")))
	}
	j.had(ctx, store, sh)
	b := j.master(ctx, sh.folder, store, sh.settings...)
	j.shows(ctx, b, sh)
	must.Do(b.Kill())
}

// shows wants all that the folder holds from its broker.
func (j *jury) shows(ctx context.Context, b *broker, sh shape) {
	j.receives(ctx, sh.messages, sh.topics...)
	for queue, units := range sh.units {
		got, _ := j.client.ask(ctx, "offsets %s %s 0", b.addr, queue)
		want := fmt.Sprint(0, units)
		must.Hold(got == want, "the broker has the offsets %s in %s, due are %s", got, queue, want)
	}
	for i := range sh.puts {
		key := message(i+1, sh.topics[0]).GetKeys()[0]
		got, _ := j.client.ask(ctx, "find %s %s", sh.topics[0], key)
		must.Hold(got == "1", "the broker finds %q messages with the key %s, due is 1", got, key)
	}
	j.say("%s: the consumer received all %d messages; %d puts are found by key", sh.folder, sh.messages, sh.puts)
}

// had lets Tandem's storage have a folder for a while.
func (j *jury) had(ctx context.Context, store string, sh shape) {
	n := j.writable(ctx, store, "brokerRole=ASYNC_MASTER", "enableLmq=true")
	p := &putter{p: n.Producer(client.ProducerOptions{}), topic: sh.topics[0]}
	p.all(ctx, sh.puts, client.StatusOK)
	for queue := range sh.units {
		m := message(0, sh.topics[0])
		m.Properties["INNER_MULTI_DISPATCH"] = queue
		must.Get(p.p.Put(ctx, m))
	}
	stop(ctx, n)
}
