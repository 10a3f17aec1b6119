package light

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// callTimeout bounds a call of a Member. It is longer than the Java client's timeout, as a load keeps the server busy.
const callTimeout = 30 * time.Second

// Member is a gRPC client of one topic, which sends, subscribes and receives as a push consumer for Java does. The
// caller makes the loops. Its methods may be called concurrently.
type Member struct {
	Conn             *grpc.ClientConn
	ID, Group, Topic string
	Account          Account
	// Padding is added to the 8 bytes of each body.
	Padding []byte
}

func (m *Member) service() v2.MessagingServiceClient { return v2.NewMessagingServiceClient(m.Conn) }

func (m *Member) signed(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(m.Account.signCall(ctx), "x-mq-client-id", m.ID, "x-mq-language", "JAVA",
		"x-mq-client-version", "5.2.0")
}

func (m *Member) call(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(m.signed(ctx), callTimeout)
}

func named(name string) *v2.Resource { return &v2.Resource{Name: name} }

func allTags() *v2.FilterExpression {
	return &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: "*"}
}

func refusal(status *v2.Status, err error) error {
	if status.GetCode() == v2.Code_TOO_MANY_REQUESTS {
		return fmt.Errorf("%w: %s", ErrBusy, status.GetMessage())
	}
	if code := status.GetCode(); err == nil && code != v2.Code_OK && code != v2.Code_MESSAGE_NOT_FOUND {
		return fmt.Errorf("%v: %s", code, status.GetMessage())
	}
	return err
}

// Join tells the proxy the member's settings, on a stream that stays open until ctx ends.
func (m *Member) Join(ctx context.Context, kind v2.ClientType) error {
	stream, err := m.service().Telemetry(m.signed(ctx))
	if err != nil {
		return err
	}
	err = stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: &v2.Settings{
		ClientType: &kind, RequestTimeout: durationpb.New(callTimeout),
		PubSub: &v2.Settings_Subscription{Subscription: &v2.Subscription{
			Group:         named(m.Group),
			Subscriptions: []*v2.SubscriptionEntry{{Topic: named(m.Topic), Expression: allTags()}},
		}},
	}}})
	if err != nil {
		return err
	}
	answer, err := stream.Recv()
	return refusal(answer.GetStatus(), err)
}

// Heartbeat keeps the member in its group.
func (m *Member) Heartbeat(ctx context.Context, kind v2.ClientType) error {
	ctx, cancel := m.call(ctx)
	defer cancel()
	resp, err := m.service().Heartbeat(ctx, &v2.HeartbeatRequest{Group: named(m.Group), ClientType: kind})
	return refusal(resp.GetStatus(), err)
}

// Subscribe replaces the member's set of lite topics.
func (m *Member) Subscribe(ctx context.Context, liteTopics []string) error {
	ctx, cancel := m.call(ctx)
	defer cancel()
	resp, err := m.service().SyncLiteSubscription(ctx, &v2.SyncLiteSubscriptionRequest{
		Action: v2.LiteSubscriptionAction_COMPLETE_ADD, Topic: named(m.Topic), Group: named(m.Group),
		LiteTopicSet: liteTopics,
	})
	return refusal(resp.GetStatus(), err)
}

// Send sends a message with these properties, to which it adds an id. Age says later how long ago that was.
func (m *Member) Send(ctx context.Context, system *v2.SystemProperties) error {
	ctx, cancel := m.call(ctx)
	defer cancel()
	system.MessageId = fmt.Sprintf("01%016X%016X", rand.Uint64(), rand.Uint64())
	system.BornTimestamp, system.BodyEncoding = timestamppb.Now(), v2.Encoding_IDENTITY
	resp, err := m.service().SendMessage(ctx, &v2.SendMessageRequest{
		Messages: []*v2.Message{{Topic: named(m.Topic), SystemProperties: system, Body: append(stamp(), m.Padding...)}},
	})
	return refusal(resp.GetStatus(), err)
}

func stamp() []byte { return binary.BigEndian.AppendUint64(nil, uint64(time.Since(origin))) }

// Age returns how long ago this process has begun to send a message.
func Age(m *v2.Message) time.Duration {
	return time.Since(origin) - time.Duration(binary.BigEndian.Uint64(m.GetBody()))
}

// Receive waits for a batch of up to 32 messages, for ReceiveWait at most.
func (m *Member) Receive(ctx context.Context) (batch []*v2.Message, _ error) {
	ctx, cancel := m.call(ctx)
	defer cancel()
	stream, err := m.service().ReceiveMessage(ctx, &v2.ReceiveMessageRequest{
		Group:            named(m.Group),
		MessageQueue:     &v2.MessageQueue{Topic: named(m.Topic), Id: -1, Broker: &v2.Broker{Name: brokerName}},
		FilterExpression: allTags(), BatchSize: 32, AutoRenew: true,
		LongPollingTimeout: durationpb.New(ReceiveWait), AttemptId: new(strconv.FormatUint(rand.Uint64(), 16)),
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
		return nil, err
	}
	return batch, refusal(status, nil)
}

// Ack acknowledges messages in one call. The Java client makes a call for each.
func (m *Member) Ack(ctx context.Context, batch []*v2.Message) error {
	ctx, cancel := m.call(ctx)
	defer cancel()
	req := &v2.AckMessageRequest{Group: named(m.Group), Topic: named(m.Topic)}
	for _, message := range batch {
		sys := message.GetSystemProperties()
		req.Entries = append(req.Entries, &v2.AckMessageEntry{
			MessageId: sys.GetMessageId(), ReceiptHandle: sys.GetReceiptHandle(), LiteTopic: sys.LiteTopic,
		})
	}
	resp, err := m.service().AckMessage(ctx, req)
	return refusal(resp.GetStatus(), err)
}

// SendLite sends a message to a lite topic as a classic producer does, which takes less CPU than a send of a Member.
func (c *Conn) SendLite(topic, liteTopic string, queue int) error {
	_, _, err := c.call(codeSend, list("a", "light", "b", topic, "c", "TBW102", "d", "4", "e", strconv.Itoa(queue),
		"f", "0", "g", strconv.FormatInt(time.Now().UnixMilli(), 10), "h", "0", "j", "0", "n", brokerName,
		"i", properties()+rocketmq.PropertyLiteTopic+"\x01"+liteTopic+"\x02"), stamp(), "")
	return err
}
