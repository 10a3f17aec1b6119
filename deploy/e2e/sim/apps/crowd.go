package apps

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// javaWindow is the Java client's window of HTTP/2. Beyond it a proxy waits for the client, and within it for TCP.
const javaWindow = 1 << 20

// ConsumerKind is a protocol, and a way to ask for messages.
type ConsumerKind string

// The kinds of consumers.
const (
	ClassicPush ConsumerKind = "classic"
	GRPCPush    ConsumerKind = "push"
	GRPCSimple  ConsumerKind = "simple"
)

// Subscribers are a consumer group whose members have a connection each, and finish each message at once.
type Subscribers struct {
	Kind         ConsumerKind
	Topic, Group string
	Members      int

	mu       sync.Mutex // guards the following
	got      map[string]time.Time
	failures []string
}

// Intake returns what the group has got until now.
func (g *Subscribers) Intake() judge.Intake {
	g.mu.Lock()
	defer g.mu.Unlock()
	return judge.Intake{Group: g.Group, Got: maps.Clone(g.got), Failures: slices.Clone(g.failures)}
}

func (g *Subscribers) noteMessage(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, again := g.got[id]; !again {
		g.got[id] = time.Now()
	}
}

func (g *Subscribers) noteFailure(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failures = append(g.failures, err.Error())
}

// Consume runs a group until ctx ends. Its members connect at once, and ask for messages from begin on.
func (s *Site) Consume(ctx context.Context, g *Subscribers, begin time.Time) {
	g.mu.Lock()
	g.got = map[string]time.Time{}
	g.mu.Unlock()
	var all sync.WaitGroup
	defer all.Wait()
	var members []string
	for place := range g.Members {
		members = append(members, fmt.Sprint(g.Group, "/member-", place))
	}
	for _, name := range members {
		if c := (client{Apps: s.apps, name: name}); g.Kind == ClassicPush {
			all.Go(func() { g.runClassic(ctx, c, members, begin) })
		} else {
			all.Go(func() { g.runGRPC(ctx, c, begin) })
		}
	}
}

func (g *Subscribers) runClassic(ctx context.Context, member client, members []string, begin time.Time) {
	c := newClassicConsumer(member, javaClient, subscription{
		groupName: g.Group, topic: g.Topic, model: clustering, from: fromFirst, filter: noFilter,
	})
	c.runLoad(ctx, func(r route) {
		var all sync.WaitGroup
		defer all.Wait()
		time.Sleep(time.Until(begin))
		for _, q := range shareOf(r.queues(g.Topic, permRead), members, c.name) {
			all.Go(func() { c.follow(ctx, q, g.noteMessage, g.noteFailure) })
		}
	})
}

func (g *Subscribers) runGRPC(ctx context.Context, member client, begin time.Time) {
	kind := v2.ClientType_SIMPLE_CONSUMER
	if g.Kind == GRPCPush {
		kind = v2.ClientType_PUSH_CONSUMER
	}
	c := newGRPCConsumer(member, kind, g.Group, g.Topic, noFilter)
	c.channel.window = []int32{0, javaWindow}[rand.N(2)]
	c.runBeside(ctx, func(ctx context.Context) {
		var acks sync.WaitGroup
		defer acks.Wait()
		time.Sleep(time.Until(begin))
		for turn := 0; ctx.Err() == nil; {
			b, err := g.receive(ctx, c, turn)
			if err != nil && ctx.Err() == nil {
				c.logf("cannot receive: %v", err)
				g.noteFailure(err)
				backoff.Sleep(ctx, time.Second)
				continue
			}
			turn++
			ack := &v2.AckMessageRequest{Group: resource(g.Group), Topic: resource(g.Topic)}
			for _, m := range b.messages {
				g.noteMessage(IDOf(m.GetBody()))
				system := m.GetSystemProperties()
				entry := &v2.AckMessageEntry{MessageId: system.GetMessageId(), ReceiptHandle: system.GetReceiptHandle()}
				ack.Entries = append(ack.Entries, entry)
			}
			if len(ack.GetEntries()) > 0 { // After a failure the messages come again, or stay with the member.
				acks.Go(func() { _, _ = invoke(ctx, c.grpcClient, c.proxy().AckMessage, ack) })
			}
		}
	})
}

// receive makes the turn a push consumer's attempt id, which is thus repeated after a failure.
func (g *Subscribers) receive(ctx context.Context, c grpcConsumer, turn int) (batch, error) {
	if g.Kind == GRPCSimple {
		return c.receiveInTurn(ctx, turn, batchSize)
	}
	terms := c.granted.Load().GetSubscription()
	anyQueue := &v2.MessageQueue{Topic: resource(g.Topic), Id: -1, Broker: c.queues(v2.Permission_READ)[0].GetBroker()}
	return c.receive(ctx, &v2.ReceiveMessageRequest{
		MessageQueue: anyQueue, BatchSize: terms.GetReceiveBatchSize(), LongPollingTimeout: terms.GetLongPollingTimeout(),
		AutoRenew: true, AttemptId: new(fmt.Sprint(c.name, "-", turn)),
	})
}

// Upload is the asynchronous sends of one producer, without retries.
type Upload struct {
	Sender
	Topic string
	// The producer makes Count sends, with a Pause before each. At most UnderWay of them lack an answer.
	Count, UnderWay int
	Pause           time.Duration
	// LinkTime is how long each body occupies the producer's link.
	LinkTime time.Duration
}

// headersFirst writes the headers of each send at once, and the bodies in turn at the link's speed. The Java client
// does that, whereas gRPC for Go keeps headers behind the bodies of earlier calls.
func (u Upload) headersFirst() grpc.UnaryClientInterceptor {
	link := rate.NewLimiter(rate.Every(u.LinkTime), 1)
	return func(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, _ grpc.UnaryInvoker,
		options ...grpc.CallOption,
	) error {
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{}, method, options...)
		if err != nil {
			return err
		}
		if method == v2.MessagingService_SendMessage_FullMethodName {
			backoff.Sleep(ctx, link.Reserve().Delay())
		}
		_ = stream.SendMsg(req) // the answer has the reason of a failure
		return stream.RecvMsg(resp)
	}
}

// Send connects at once, and plays an upload from begin on. It begins no further send when sending is closed.
func (s *Site) Send(ctx context.Context, u Upload, begin time.Time, sending <-chan struct{}) (sends judge.LoadSends) {
	c := client{Apps: s.apps, name: fmt.Sprintf("%s-classic-%t", u.Topic, u.Classic)}
	run, send := c.openSender(u.Topic, u.Sender, u.headersFirst())
	runUntil(ctx, run, func() {
		var mu sync.Mutex
		var all errgroup.Group
		all.SetLimit(u.UnderWay)
		padding := bytes.Repeat([]byte{' '}, u.Size)
		time.Sleep(time.Until(begin))
		for n := 0; n < u.Count && sleepWhile(ctx, sending, u.Pause); n++ {
			all.Go(func() error {
				sent := send.try(ctx, fmt.Sprint(c.name, "-", n), padding)
				mu.Lock()
				defer mu.Unlock()
				sends = append(sends, sent)
				return nil
			})
		}
		_ = all.Wait() // they return no error
	})
	return sends
}
