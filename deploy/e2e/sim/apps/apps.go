package apps

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
)

const (
	// requestTimeout is the timeout of RocketMQ's clients.
	requestTimeout = 3 * time.Second
	// Retries is how often a message is tried again before it becomes a dead letter.
	Retries = 2
	// failOnceIn is how rarely a listener fails on an ordinary message.
	failOnceIn = 25
	// poison ends the id of a message on which listeners always fail.
	poison = "-poison"
)

// Stream is a topic with one producer, and a consumer group of the same name.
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
		{Topic: "fifo", Type: v2.MessageType_FIFO},
		{Topic: "delay", Type: v2.MessageType_DELAY},
		{Topic: "tx", Type: v2.MessageType_TRANSACTION},
		{Topic: "classic", Type: v2.MessageType_NORMAL, Classic: true},
		{Topic: "classic-once", Type: v2.MessageType_NORMAL, Classic: true, Once: true, Reset: true},
		{Topic: "classic-fifo", Type: v2.MessageType_FIFO, Classic: true},
		{Topic: "classic-delay", Type: v2.MessageType_DELAY, Classic: true},
		{Topic: "classic-tx", Type: v2.MessageType_TRANSACTION, Classic: true},
		{Topic: "priority", Type: v2.MessageType_PRIORITY},
		{Topic: "lite-shared", Type: v2.MessageType_LITE, Lite: Shared},
		{Topic: "lite-exclusive", Type: v2.MessageType_LITE, Lite: Exclusive, Classic: true},
		{Topic: "lite-wildcard", Type: v2.MessageType_LITE, Lite: Wildcard, Once: true},
	}
}

// Options say where the applications run.
type Options struct {
	Network *network.Network
	// Proxies are the endpoints, and the name servers.
	Proxies []string
	// Brokers are the names of the broker groups.
	Brokers []string
	History *judge.History
	// SlowConsumer lets the first stream's consumer fall behind, so that it reads where retention removes.
	SlowConsumer bool
	// Absences keep the consumers of all streams but lite topics away now and then, until retention has passed them.
	Absences bool
	// Log takes what a client sees.
	Log func(client, line string)
}

// Apps are all applications. The methods may be called concurrently.
type Apps struct {
	o     Options
	conns []*grpc.ClientConn // to the proxies
	// latecomers are the consumers that Run is to start.
	latecomers chan func(context.Context)

	mu     sync.Mutex // guards served
	served map[string]time.Time
}

// New makes the applications, which connect when they run.
func New(o Options) (*Apps, error) {
	a := &Apps{o: o, latecomers: make(chan func(context.Context)), served: map[string]time.Time{}}
	for _, addr := range o.Proxies {
		conn, err := grpcx.Dial(addr, grpcx.ClientOptions{Network: o.Network})
		if err != nil {
			return nil, errors.Join(err, a.Close())
		}
		a.conns = append(a.conns, conn)
	}
	return a, nil
}

// Close closes the connections.
func (a *Apps) Close() (err error) {
	for _, conn := range a.conns {
		err = errors.Join(err, conn.Close())
	}
	return err
}

// Run runs all streams until ctx ends. Producers send until sending is closed, and answer checks after that too.
func (a *Apps) Run(ctx context.Context, sending <-chan struct{}) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, s := range Streams() {
		var p producer
		if s.Classic {
			p = a.newClassicProducer(s)
		} else {
			p = a.newGRPCProducer(s)
		}
		switch {
		case s.Type == v2.MessageType_LITE:
			for place := range liteMembers {
				all.Go(func() { a.runLiteMembers(ctx, sending, s, place) })
			}
		case s.Classic:
			all.Go(func() { a.newStreamConsumer(s, sending).run(ctx) })
		default:
			all.Go(func() { a.consumeByGRPC(ctx, sending, s) })
		}
		all.Go(func() { p.run(ctx) })
		all.Go(func() { a.produce(ctx, sending, s, p) })
	}
	all.Go(func() { a.broadcast(ctx, sending) })
	for {
		select {
		case run := <-a.latecomers:
			all.Go(func() { run(ctx) })
		case <-ctx.Done():
			return
		}
	}
}

// Served returns when each producer last had a send confirmed, and each consumer last got a message.
func (a *Apps) Served() map[string]time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.served)
}

// client is one producer or consumer.
type client struct {
	*Apps
	name string
}

func (a *Apps) newClient(s Stream, role string) client {
	c := client{a, s.Topic + "/" + role}
	c.noteServed()
	return c
}

func (c client) noteServed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.served[c.name] = time.Now()
}

func (c client) logf(format string, args ...any) { c.o.Log(c.name, fmt.Sprintf(format, args...)) }

// listen is the listener of all consumers. It never fails in a FIFO topic, where it would have to wait.
func (c client) listen(s Stream, body []byte, from string) (failed bool, acked func()) {
	id := IDOf(body)
	failed = s.Type != v2.MessageType_FIFO && (strings.HasSuffix(id, poison) || rand.N(failOnceIn) == 0)
	c.logf("gets %s from %s; the listener fails: %t", id, from, failed)
	c.noteServed()
	return failed, c.o.History.Deliver(id, failed)
}

// IDOf returns the id of the message that has this body.
func IDOf(body []byte) string {
	id, _, _ := strings.Cut(string(body), " ")
	return id
}
