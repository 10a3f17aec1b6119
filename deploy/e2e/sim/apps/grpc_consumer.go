package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// retryPause is for how long a consumer puts off a message on which its listener has failed.
const retryPause = 2 * time.Second

// grpcConsumer has the calls that all kinds of gRPC consumers make.
type grpcConsumer struct {
	*grpcClient
	groupName  string
	expression *v2.FilterExpression
	release    int // of its filter
}

func newGRPCConsumer(c client, kind v2.ClientType, group, topic string, f filter) grpcConsumer {
	expression := &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: f.expression}
	if f.kind == sqlFilter.kind {
		expression.Type = v2.FilterType_SQL
	}
	settings := &v2.Settings{ClientType: &kind, PubSub: &v2.Settings_Subscription{Subscription: &v2.Subscription{
		Group:         resource(group),
		Subscriptions: []*v2.SubscriptionEntry{{Topic: resource(topic), Expression: expression}},
	}}}
	return grpcConsumer{newGRPCClient(c, topic, settings), group, expression, f.release}
}

// batch is the answer to a receive.
type batch struct {
	request  *v2.ReceiveMessageRequest
	asked    time.Time
	proxy    string
	call     int64
	messages []*v2.Message
}

// receive completes and sends a request. It returns no message of an answer that breaks off.
func (c grpcConsumer) receive(ctx context.Context, req *v2.ReceiveMessageRequest) (batch, error) {
	ctx, cancel := context.WithTimeout(ctx, req.GetLongPollingTimeout().AsDuration()+requestTimeout)
	defer cancel()
	req.Group, req.FilterExpression = resource(c.groupName), c.expression
	b := batch{request: req, asked: time.Now(), call: c.receives.Add(1)}
	stream, err := c.proxy().ReceiveMessage(c.signed(ctx), req)
	var status *v2.Status
	for err == nil {
		var part *v2.ReceiveMessageResponse
		if part, err = stream.Recv(); part.GetMessage() != nil {
			b.messages = append(b.messages, part.GetMessage())
		} else if part.GetStatus() != nil {
			status = part.GetStatus()
		}
	}
	if errors.Is(err, io.EOF) {
		err = refusalOf(status)
	}
	if err == nil {
		b.proxy = proxyOf(stream)
		c.answered(b)
		return b, nil
	}
	if c.groupName == c.topic {
		c.o.History.Miss(c.topic, b.asked)
	}
	return batch{}, err
}

// leased is a delivery that its consumer has to settle.
type leased struct {
	delivery
	system *v2.SystemProperties
}

// noteBatch records the messages of a batch in the history.
func (c grpcConsumer) noteBatch(b batch) (all []leased) {
	for _, m := range b.messages {
		sys := m.GetSystemProperties()
		h := judge.Handout{ID: IDOf(m.GetBody()), Attempt: int(sys.GetDeliveryAttempt()), Asked: b.asked, Call: b.call}
		h.QueueID, h.Offset, h.Stored = sys.GetQueueId(), sys.GetQueueOffset(), sys.GetStoreTimestamp().AsTime()
		if h.Release = c.release; !b.request.GetAutoRenew() {
			h.Until = b.asked.Add(b.request.GetInvisibleDuration().AsDuration())
		}
		from := fmt.Sprint(cmp.Or(sys.GetLiteTopic(), fmt.Sprint("queue ", sys.GetQueueId())), " at ", sys.GetQueueOffset())
		all = append(all, leased{c.noteHandout(h, from), sys})
	}
	return all
}

// settlement is a call that settles a message. It logs its failure, which the caller needs only to repeat the call.
type settlement func(context.Context, leased) error

func (c grpcConsumer) ack(ctx context.Context, m leased) error {
	_, err := invoke(ctx, c.grpcClient, c.proxy().AckMessage, &v2.AckMessageRequest{
		Group: resource(c.groupName), Topic: resource(c.topic),
		Entries: []*v2.AckMessageEntry{{
			MessageId: m.system.GetMessageId(), ReceiptHandle: m.system.GetReceiptHandle(),
			LiteTopic: m.system.LiteTopic,
		}},
	})
	if err == nil && m.Delivery != nil {
		m.Acked()
	}
	return c.logFailure("acknowledge", m, err)
}

// putOff has a message come again after retryPause. For a lite topic that is a suspension.
func (c grpcConsumer) putOff(ctx context.Context, m leased) error {
	_, err := invoke(ctx, c.grpcClient, c.proxy().ChangeInvisibleDuration, &v2.ChangeInvisibleDurationRequest{
		Group: resource(c.groupName), Topic: resource(c.topic), MessageId: m.system.GetMessageId(),
		ReceiptHandle: m.system.GetReceiptHandle(), InvisibleDuration: durationpb.New(retryPause),
		LiteTopic: m.system.LiteTopic, Suspend: new(m.system.LiteTopic != nil),
	})
	return c.logFailure("put off", m, err)
}

// giveUp makes a dead letter of a message, as an ordered consumer does after its own retries.
func (c grpcConsumer) giveUp(ctx context.Context, m leased) error {
	req := &v2.ForwardMessageToDeadLetterQueueRequest{
		Group: resource(c.groupName), Topic: resource(c.topic), LiteTopic: m.system.LiteTopic,
		MessageId: m.system.GetMessageId(), ReceiptHandle: m.system.GetReceiptHandle(),
		DeliveryAttempt: Retries + 1, MaxDeliveryAttempts: Retries + 1,
	}
	_, err := invoke(ctx, c.grpcClient, c.proxy().ForwardMessageToDeadLetterQueue, req)
	return c.logFailure("make a dead letter of", m, err)
}

func (c grpcConsumer) logFailure(action string, m leased, err error) error {
	if err != nil {
		c.logf("cannot %s %s: %v", action, m.system.GetMessageId(), err)
	}
	return err
}

// workGate lets a consumer that shuts down finish the work that it has begun, and begin no more.
type workGate struct {
	closed  atomic.Bool
	running atomic.Int32
}

// pass calls work, unless the gate is closed.
func (g *workGate) pass(work func()) {
	g.running.Add(1)
	defer g.running.Add(-1)
	if !g.closed.Load() {
		work()
	}
}

// shutDown waits for the consumer's listeners, and then notifies the proxy. It abandons the receives that wait.
func (c grpcConsumer) shutDown(ctx context.Context, gate *workGate) {
	gate.closed.Store(true)
	for gate.running.Load() > 0 && backoff.Sleep(ctx, time.Second) {
		c.away(longestRestart + renewedTime)
	}
	req := &v2.NotifyClientTerminationRequest{Group: resource(c.groupName)}
	_, err := invoke(ctx, c.grpcClient, c.proxy().NotifyClientTermination, req)
	c.logf("has left; the error: %v", err)
}
