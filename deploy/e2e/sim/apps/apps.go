package apps

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/network"
)

const (
	// requestTimeout is the timeout of RocketMQ's clients.
	requestTimeout = 3 * time.Second
	// Retries is how often a message is tried again before it becomes a dead letter.
	Retries = 2
	// poison ends the id of a message on which listeners always fail.
	poison = "-poison"
)

// Stream is a topic with its producers, and a consumer group of the same name.
type Stream struct {
	Topic   string
	Type    v2.MessageType
	Classic bool
	// Lite is the model of the group, if the type is LITE. Its members use gRPC, also beside a classic producer.
	Lite LiteModel
	// Once gives the topic a window for repeats.
	Once bool
	// Reset lets the operator reset the group. That can skip messages, so most groups are spared.
	Reset bool
}

// Streams are all that the applications use.
func Streams() []Stream {
	return []Stream{
		{Topic: "plain", Type: v2.MessageType_NORMAL},
		{Topic: "once", Type: v2.MessageType_NORMAL, Once: true, Reset: true},
		{Topic: "fifo", Type: v2.MessageType_FIFO, Reset: true},
		{Topic: "delay", Type: v2.MessageType_DELAY},
		{Topic: "tx", Type: v2.MessageType_TRANSACTION},
		{Topic: "classic", Type: v2.MessageType_NORMAL, Classic: true},
		{Topic: "classic-once", Type: v2.MessageType_NORMAL, Classic: true, Once: true, Reset: true},
		{Topic: "classic-fifo", Type: v2.MessageType_FIFO, Classic: true, Reset: true},
		{Topic: "classic-delay", Type: v2.MessageType_DELAY, Classic: true},
		{Topic: "classic-tx", Type: v2.MessageType_TRANSACTION, Classic: true},
		{Topic: "priority", Type: v2.MessageType_PRIORITY, Reset: true},
		{Topic: "lite-shared", Type: v2.MessageType_LITE, Lite: Shared, Reset: true},
		{Topic: "lite-exclusive", Type: v2.MessageType_LITE, Lite: Exclusive, Classic: true},
		{Topic: "lite-wildcard", Type: v2.MessageType_LITE, Lite: Wildcard, Once: true, Reset: true},
	}
}

// Options say where the applications run.
type Options struct {
	Network *network.Network
	// Proxies are the endpoints, and the name servers.
	Proxies []string
	// Harmed reports whether the machine of an address has a fault. It decides what is excused, and steers no client.
	Harmed func(addr string) bool
	// JustReturned reports, for the same purpose, whether such a fault has ended a moment ago.
	JustReturned func(addr string) bool
	// Dice choose the habits of the applications.
	Dice    *rand.Rand
	History *judge.History
	// SlowConsumer lets the first stream's consumer fall behind, so that it reads where retention removes.
	SlowConsumer bool
	// Absences keep the consumers of all streams away now and then, until retention has passed them.
	Absences bool
	// NoPoison leaves out the messages on which listeners always fail.
	NoPoison bool
	// SecondLiteGroup runs a member of the group of that name.
	SecondLiteGroup bool
	// Ordinary makes the load light and even, and lets consumers stop only for Restart and KeepAway.
	Ordinary bool
	// Rollouts gives more gRPC groups a filter, and always the first one, so that RollOut has some to widen.
	Rollouts bool
	// StartTime is how long a producer is given to start. A real one takes no send before it has its route.
	StartTime time.Duration
	// Log takes what a client sees.
	Log func(client, line string)
}

// Apps are all applications. The methods may be called concurrently.
type Apps struct {
	o      Options
	habits map[string]habits // by topic
	// latecomers are the consumers that Run is to start.
	latecomers chan func(context.Context)
	poisoning  atomic.Bool
	// gRPC members start with the filter of release, and the producers use the tag of announced.
	release, announced atomic.Int32

	mu     sync.Mutex      // guards the following
	paused map[string]bool // by topic
	ended  map[string]bool // by group
	served map[string]time.Time
	// readers are the consumers that keep their own offsets, by their keys in served.
	readers map[string]*judge.Audience
	// restart is closed and replaced by Restart.
	restart chan struct{}
	// leaves has the next leave of each stream's group, by topic.
	leaves map[string]*leave
	// oldFilterEnds is when the last old SQL92 filter of a crashed member of an ordered group ceases to count.
	oldFilterEnds time.Time
}

// New makes the applications, which connect when they run.
func New(o Options) *Apps {
	a := &Apps{
		o: o, habits: map[string]habits{}, latecomers: make(chan func(context.Context)),
		paused: map[string]bool{}, ended: map[string]bool{}, served: map[string]time.Time{},
		readers: map[string]*judge.Audience{}, restart: make(chan struct{}), leaves: map[string]*leave{},
	}
	for _, s := range Streams() {
		h := chooseHabits(o.Dice, s)
		if a.fallsBehind(s) {
			h.members, h.push = 1, false
		}
		if o.Ordinary {
			h.restless, h.slowListener, h.bursts, h.wrongChecker = true, false, false, false
			h.offsetOptions, h.absent = false, false
		}
		if o.Rollouts && mayWiden(s) && (s == Streams()[0] || o.Dice.IntN(2) == 0) {
			h.filter = []filter{tagFilter, sqlFilter}[o.Dice.IntN(2)]
		}
		a.habits[s.Topic], a.leaves[s.Topic] = h, newLeave()
		o.Log(s.Topic, fmt.Sprintf("has the habits %+v", h))
	}
	return a
}

func (a *Apps) fallsBehind(s Stream) bool { return a.o.SlowConsumer && s == Streams()[0] }

// Run runs all streams until ctx ends. Producers send until sending is closed, and answer checks after that too.
func (a *Apps) Run(ctx context.Context, sending <-chan struct{}) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, s := range Streams() {
		all.Go(func() { a.produce(ctx, sending, s) })
		if s.Type == v2.MessageType_LITE {
			all.Go(func() { a.runLiteGroup(ctx, sending, s) })
			continue
		}
		g := a.newGroup(s, consumerRole, sending)
		for place := range g.members {
			all.Go(func() { g.runMembers(ctx, sending, place) })
		}
	}
	if a.o.SecondLiteGroup {
		all.Go(func() { a.readAllLiteTopics(ctx) })
	}
	for _, r := range a.chooseReaders() {
		all.Go(func() { a.runReader(ctx, sending, r) })
	}
	for {
		select {
		case run := <-a.latecomers:
			all.Go(func() { run(ctx) })
		case <-ctx.Done():
			return
		}
	}
}

// Served returns when each producer last had a send confirmed, and each consumer last got a message. The time lies
// ahead while an application waits by its own doing.
func (a *Apps) Served() map[string]time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.served)
}

// Position returns the judge's position of a consumer, by its key in Served.
func (a *Apps) Position(application string) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	if reader := a.readers[application]; reader != nil {
		return reader.Position()
	}
	topic, _, _ := strings.Cut(application, "/")
	return a.o.History.Position(topic)
}

// Restart makes the first member of each group leave or crash on an ordinary day, and also the consumers that keep
// their own offsets. Their successors start within some seconds.
func (a *Apps) Restart() {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.restart)
	a.restart = make(chan struct{})
}

// awaitRestart waits until the consumer at a place of its group is to stop, and reports false if ctx has ended first.
func (a *Apps) awaitRestart(ctx context.Context, sending, leave <-chan struct{}, place int, longest time.Duration,
) bool {
	var restart <-chan struct{}
	switch {
	case !a.o.Ordinary && sleepWhile(ctx, sending, rand.N(longest)):
		return true
	case place == 0:
		a.mu.Lock()
		restart = a.restart
		a.mu.Unlock()
	}
	select {
	case <-restart:
		return true
	case <-leave:
		return true
	case <-ctx.Done():
		return false
	}
}

// Members returns how many members the group of a topic has.
func (a *Apps) Members(topic string) int { return a.habits[topic].members }

// PoisonAll says whether listeners always fail on the messages that are sent from now on, except in FIFO topics.
func (a *Apps) PoisonAll(on bool) { a.poisoning.Store(on) }

// Pause says whether the producers of a topic begin no sends.
func (a *Apps) Pause(topic string, paused bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.paused[topic] = paused
}

func (a *Apps) isPaused(topic string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.paused[topic]
}

// HasEnded reports whether the only consumer of a group has stopped for good.
func (a *Apps) HasEnded(group string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ended[group]
}

func (a *Apps) noteEnd(group string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ended[group] = true
}

// IDOf returns the id of the message that has this body.
func IDOf(body []byte) string {
	id, _, _ := bytes.Cut(body, []byte(" "))
	return string(id)
}
