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

// liteMember is one run of a lite simple consumer.
type liteMember struct {
	grpcConsumer
	stream Stream
	group  *group
	record *judge.LiteMember
	// balanced spreads its calls over several proxies, as a balancer of calls does.
	balanced bool

	mu  sync.Mutex // guards set
	set map[string]bool
}

// runLiteMembers runs one member after the other, each with a new client id, until ctx ends.
func (g *group) runLiteMembers(ctx context.Context, sending <-chan struct{}, place int) {
	for s, run := g.stream, 1; ctx.Err() == nil; run++ {
		c := g.named(fmt.Sprintf("%s/member-%d-%d", s.Topic, place, run))
		m := &liteMember{stream: s, group: g, balanced: place > 0, set: map[string]bool{}}
		m.grpcConsumer = newGRPCConsumer(c, v2.ClientType_LITE_SIMPLE_CONSUMER, s.Topic, s.Topic, noFilter)
		m.obey, m.channel.balanced = m.noteLoss, m.balanced
		if s.Lite != Wildcard {
			m.record = g.o.History.LiteMember(c.name, s.Topic, s.Lite == Exclusive)
		}
		m.runBeside(ctx, func(ctx context.Context) { m.run(ctx, sending) })
		backoff.Sleep(ctx, rand.N(longestRestart))
	}
}

// newCaller returns the client for one kind of calls, and what closes its connection if it has one of its own.
func (m *liteMember) newCaller() (_ grpcConsumer, done func()) {
	if !m.balanced {
		return m.grpcConsumer, func() {}
	}
	c := newGRPCConsumer(m.client, m.settings.GetClientType(), m.groupName, m.topic, noFilter)
	c.channel.balanced = true
	return c, c.channel.close
}

// run returns when the member has crashed, or ctx has ended. After sending is closed, it does not crash of old age.
func (m *liteMember) run(ctx context.Context, sending <-chan struct{}) {
	var all sync.WaitGroup
	defer all.Wait()
	ctx, crash := context.WithCancel(ctx)
	defer crash()
	m.logf("starts")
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
	c, done := m.newCaller()
	defer done()
	for ctx.Err() == nil {
		c.route.Store(m.route.Load())
		b, err := c.receiveInTurn(ctx, 0, batchSize) // the Java client always names the first queue
		if err != nil {
			m.logf("cannot receive: %v", err)
			backoff.Sleep(ctx, memberPause)
			continue
		}
		var ids []string
		for _, message := range b.messages {
			ids = append(ids, IDOf(message.GetBody()))
			if message.GetSystemProperties().GetQueueOffset() == 0 {
				m.o.History.BeginsLiteTopic(IDOf(message.GetBody()))
			}
		}
		if m.record != nil {
			m.record.Received(b.request.GetMessageQueue().GetBroker().GetName(), b.asked, ids...)
		}
		messages := c.noteBatch(b)
		if len(messages) > 0 && rand.N(crashOnceIn) == 0 {
			m.logf("crashes with %v", ids)
			return
		}
		for i, settle := range m.listenTo(ctx, c, messages) {
			_ = settle(ctx, messages[i]) // the message comes again
		}
	}
}

// listenTo hands a batch to the listener, and returns the calls that settle it. A failure makes a dead letter of a
// poisoned message. Any other failure suspends the lite topic, with the rest of its messages in the batch.
func (m *liteMember) listenTo(ctx context.Context, c grpcConsumer, messages []leased) (calls []settlement) {
	suspended := map[string]bool{}
	for _, message := range messages {
		call, liteTopic := c.putOff, message.system.GetLiteTopic()
		switch {
		case suspended[liteTopic]:
		case m.group.listen(ctx, message.delivery):
			call = c.ack
		case strings.HasSuffix(message.id, poison):
			call = c.giveUp
		default:
			suspended[liteTopic] = true
		}
		calls = append(calls, call)
	}
	return calls
}

// noteLoss takes the notice that another member has taken a lite topic.
func (m *liteMember) noteLoss(_ context.Context, command *v2.TelemetryCommand) {
	if lost := command.GetNotifyUnsubscribeLiteCommand(); lost != nil {
		m.logf("has lost %s", lost.GetLiteTopic())
		m.hold(lost.GetLiteTopic(), false)
	}
}
