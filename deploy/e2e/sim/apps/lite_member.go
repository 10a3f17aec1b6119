package apps

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// liteMembers is how many members each lite group has at a time.
	liteMembers = 2
	// A member runs for up to longestLife, and its successor starts up to longestRestart later.
	longestLife, longestRestart = 5 * time.Minute, 5 * time.Second
	// memberPause follows a failure. It is longer than the pause of other clients, as connections take much CPU.
	memberPause = 3 * time.Second
	// crashOnceIn is how rarely a member crashes with a batch that it has just received.
	crashOnceIn = 80
)

// liteMember is one run of a lite simple consumer. It calls from three goroutines, each with a grpcClient of its own.
type liteMember struct {
	client
	stream Stream
	// group is the client that must be served, by any of its members.
	group  client
	record *judge.LiteMember
	// link is nil for a member whose calls go to several proxies, as behind a balancer of calls.
	link *link

	mu  sync.Mutex // guards set
	set map[string]bool
}

// runLiteMembers runs one member after the other, each with a new client id, until ctx ends.
func (a *Apps) runLiteMembers(ctx context.Context, sending <-chan struct{}, s Stream, place int) {
	group := a.newClient(s, "consumer")
	for run := 1; ctx.Err() == nil; run++ {
		name := fmt.Sprintf("%s/member-%d-%d", s.Topic, place, run)
		m := &liteMember{client: client{a, name}, stream: s, group: group, set: map[string]bool{}}
		if s.Lite != Wildcard {
			m.record = a.o.History.LiteMember(name, s.Topic, s.Lite == Exclusive)
		}
		if place == 0 {
			m.link = a.newLink()
		}
		m.run(ctx, sending)
		if m.link != nil {
			m.link.drop(nil)
		}
		backoff.Sleep(ctx, rand.N(longestRestart))
	}
}

func (m *liteMember) newCaller() *grpcClient {
	c := newGRPCClient(m.client)
	c.link = m.link
	return c
}

// run returns when the member has crashed, or ctx has ended. After sending is closed, it does not crash of old age.
func (m *liteMember) run(ctx context.Context, sending <-chan struct{}) {
	var all sync.WaitGroup
	defer all.Wait()
	ctx, crash := context.WithCancel(ctx)
	defer crash()
	m.logf("starts")
	all.Go(func() { m.keepStream(ctx) })
	all.Go(func() { m.keepSubscriptions(ctx, sending) })
	all.Go(func() {
		if sleepWhile(ctx, sending, rand.N(longestLife)) {
			crash()
		}
	})
	m.consume(ctx)
	m.logf("stops")
	if m.record != nil {
		m.record.Stop()
	}
}

// consume returns when ctx ends, or to crash.
func (m *liteMember) consume(ctx context.Context) {
	c := simpleConsumer{grpcClient: m.newCaller(), group: m.stream.Topic, topic: m.stream.Topic}
	for ctx.Err() == nil {
		began := time.Now()
		batch, err := c.receive(ctx, batchSize)
		if err != nil {
			m.logf("cannot receive: %v", err)
			backoff.Sleep(ctx, memberPause)
			continue
		}
		var ids []string
		for _, message := range batch {
			ids = append(ids, IDOf(message.GetBody()))
			if message.GetSystemProperties().GetQueueOffset() == 0 {
				m.o.History.BeginsLiteTopic(IDOf(message.GetBody()))
			}
		}
		if m.record != nil {
			m.record.Received(c.lastBroker(), began, ids...)
		}
		if len(batch) > 0 && rand.N(crashOnceIn) == 0 {
			m.logf("crashes with %v", ids)
			return
		}
		for _, settle := range m.listenTo(c, batch) {
			settle(ctx)
		}
	}
}

// listenTo hands a batch to the listener, and returns the calls that settle it. A failure makes a dead letter of a
// poisoned message. Any other failure suspends the lite topic, with the rest of its messages in the batch.
func (m *liteMember) listenTo(c simpleConsumer, batch []*v2.Message) (calls []func(context.Context)) {
	suspended := map[string]bool{}
	for _, message := range batch {
		sys := message.GetSystemProperties()
		call := func(ctx context.Context) { c.putOff(ctx, sys) }
		if suspended[sys.GetLiteTopic()] {
			calls = append(calls, call)
			continue
		}
		from := fmt.Sprintf("%s at %d by %s at %s", sys.GetLiteTopic(), sys.GetQueueOffset(), c.o.Proxies[c.at], m.name)
		switch failed, acked := m.group.listen(m.stream, message.GetBody(), from); {
		case !failed:
			call = func(ctx context.Context) {
				if c.ack(ctx, sys) {
					acked()
				}
			}
		case strings.HasSuffix(IDOf(message.GetBody()), poison):
			call = func(ctx context.Context) { c.giveUp(ctx, sys) }
		default:
			suspended[sys.GetLiteTopic()] = true
		}
		calls = append(calls, call)
	}
	return calls
}

// giveUp makes a dead letter of a message, as an ordered consumer does after its own retries.
func (c simpleConsumer) giveUp(ctx context.Context, m *v2.SystemProperties) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := c.proxy().ForwardMessageToDeadLetterQueue(c.signed(ctx), &v2.ForwardMessageToDeadLetterQueueRequest{
		Group: resource(c.group), Topic: resource(c.topic), LiteTopic: m.LiteTopic, MessageId: m.GetMessageId(),
		ReceiptHandle: m.GetReceiptHandle(), DeliveryAttempt: Retries + 1, MaxDeliveryAttempts: Retries + 1,
	})
	if err = c.result(resp.GetStatus(), err); err != nil {
		c.logf("cannot make a dead letter of %s: %v", m.GetMessageId(), err)
	}
}

// keepStream keeps a Telemetry stream open, on which the member learns that it has lost a lite topic.
func (m *liteMember) keepStream(ctx context.Context) {
	c := m.newCaller()
	settings := &v2.Settings{
		ClientType: v2.ClientType_LITE_SIMPLE_CONSUMER.Enum(),
		PubSub: &v2.Settings_Subscription{Subscription: &v2.Subscription{
			Group: resource(m.stream.Topic),
			Subscriptions: []*v2.SubscriptionEntry{{
				Topic:      resource(m.stream.Topic),
				Expression: &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: "*"},
			}},
		}},
	}
	for again := true; again; again = backoff.Sleep(ctx, memberPause) {
		err := c.follow(ctx, settings, func(command *v2.TelemetryCommand) {
			if lost := command.GetNotifyUnsubscribeLiteCommand(); lost != nil {
				m.logf("has lost %s", lost.GetLiteTopic())
				m.hold(lost.GetLiteTopic(), false)
			}
		})
		m.logf("has lost its stream: %v", c.result(nil, err))
	}
}
