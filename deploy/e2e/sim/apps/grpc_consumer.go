package apps

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	awaitTime     = 10 * time.Second
	invisibleTime = 15 * time.Second
	// retryPause is for how long a consumer puts off a message on which its listener has failed.
	retryPause = 2 * time.Second
	batchSize  = 16
	// slowPause is the longest between two receives of a slow consumer.
	slowPause = 2 * longestPause
)

// simpleConsumer is a member of a group.
type simpleConsumer struct {
	*grpcClient
	group, topic string
	// slowUntil makes it take fewer messages than are sent, until it is closed; nil: it is not slow.
	slowUntil <-chan struct{}
	absences  absences
}

func (a *Apps) consumeByGRPC(ctx context.Context, sending <-chan struct{}, s Stream) {
	c := simpleConsumer{grpcClient: newGRPCClient(a.newClient(s, "consumer")), group: s.Topic, topic: s.Topic}
	c.absences = a.newAbsences(sending)
	if a.o.SlowConsumer && s == Streams()[0] {
		c.slowUntil = sending
	}
	c.run(ctx, func(m *v2.Message) {
		sys := m.GetSystemProperties()
		from := fmt.Sprintf("queue %d at %d by %s", sys.GetQueueId(), sys.GetQueueOffset(), c.o.Proxies[c.at])
		if failed, acked := c.listen(s, m.GetBody(), from); failed {
			c.putOff(ctx, sys)
		} else if c.ack(ctx, sys) {
			acked()
		}
	})
}

// ConsumeLatest is a member of a new group with consume.from=latest, until ctx ends.
func (a *Apps) ConsumeLatest(ctx context.Context, group string, created time.Time, report func(...judge.Finding)) {
	c := simpleConsumer{grpcClient: newGRPCClient(client{a, group + "/consumer"}), group: group, topic: Streams()[0].Topic}
	c.logf("starts")
	c.run(ctx, func(m *v2.Message) {
		report(a.o.History.DeliverToLatest(IDOf(m.GetBody()), group, created)...)
		c.ack(ctx, m.GetSystemProperties())
	})
}

func (c simpleConsumer) run(ctx context.Context, handle func(*v2.Message)) {
	for ctx.Err() == nil {
		c.absences.await(ctx, c.client)
		batch, err := c.receive(ctx, c.pace(ctx))
		for _, m := range batch {
			handle(m)
		}
		if err != nil {
			c.logf("cannot receive: %v", err)
			backoff.Sleep(ctx, time.Second)
		}
	}
}

// pace lets a slow consumer wait, and returns how many messages the next receive asks for.
func (c simpleConsumer) pace(ctx context.Context) int32 {
	if c.slowUntil == nil {
		return batchSize
	}
	select {
	case <-c.slowUntil:
		return batchSize
	default:
		backoff.Sleep(ctx, rand.N(slowPause))
		return 1
	}
}

// receive returns no message of an answer that breaks off.
func (c simpleConsumer) receive(ctx context.Context, most int32) (batch []*v2.Message, failure error) {
	defer func(asked time.Time) {
		if failure != nil && c.group == c.topic {
			c.o.History.Miss(c.topic, asked)
		}
	}(time.Now())
	ctx, cancel := context.WithTimeout(ctx, awaitTime+requestTimeout)
	defer cancel()
	stream, err := c.proxy().ReceiveMessage(c.signed(ctx), &v2.ReceiveMessageRequest{
		Group:            resource(c.group),
		MessageQueue:     &v2.MessageQueue{Topic: resource(c.topic), Id: -1, Broker: c.nextBroker()},
		FilterExpression: &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: "*"}, BatchSize: most,
		InvisibleDuration: durationpb.New(invisibleTime), LongPollingTimeout: durationpb.New(awaitTime),
	})
	var status *v2.Status
	for err == nil {
		var part *v2.ReceiveMessageResponse
		if part, err = stream.Recv(); part.GetMessage() != nil {
			batch = append(batch, part.GetMessage())
		} else if part.GetStatus() != nil {
			status = part.GetStatus()
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, c.result(nil, err)
	}
	return batch, c.result(status, nil)
}

func (c simpleConsumer) ack(ctx context.Context, m *v2.SystemProperties) (ok bool) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := c.proxy().AckMessage(c.signed(ctx), &v2.AckMessageRequest{
		Group: resource(c.group), Topic: resource(c.topic),
		Entries: []*v2.AckMessageEntry{
			{MessageId: m.GetMessageId(), ReceiptHandle: m.GetReceiptHandle(), LiteTopic: m.LiteTopic},
		},
	})
	if err = c.result(resp.GetStatus(), err); err != nil {
		c.logf("cannot acknowledge %s: %v", m.GetMessageId(), err)
	}
	return err == nil
}

// putOff has a message come again after retryPause. For a lite topic that is a suspension.
func (c simpleConsumer) putOff(ctx context.Context, m *v2.SystemProperties) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := c.proxy().ChangeInvisibleDuration(c.signed(ctx), &v2.ChangeInvisibleDurationRequest{
		Group: resource(c.group), Topic: resource(c.topic), MessageId: m.GetMessageId(),
		ReceiptHandle: m.GetReceiptHandle(), InvisibleDuration: durationpb.New(retryPause),
		LiteTopic: m.LiteTopic, Suspend: new(m.LiteTopic != nil),
	})
	if err = c.result(resp.GetStatus(), err); err != nil {
		c.logf("cannot put %s off: %v", m.GetMessageId(), err)
	}
}
