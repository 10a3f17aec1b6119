package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// application speaks the protocol of RocketMQ 5's clients.
type application struct {
	v2.MessagingServiceClient
	queue *v2.MessageQueue
	group *v2.Resource
}

func (s *story) useProxy(ctx context.Context) {
	step("An application speaks RocketMQ 5's protocol to the proxy")
	s.cluster.start("proxy")
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", "demo"), 6*patience)
	defer cancel()
	a := s.application(ctx, "DemoOrders")
	a.play(ctx)
	s.useQueues(ctx)
	s.killConfigSync(ctx)
	s.cluster.stop("proxy")
}

func (s *story) application(ctx context.Context, topic string) *application {
	return newApplication(ctx, s.cluster.conns["proxy"], s.cluster.addr("proxy"), topic)
}

// newApplication asks the proxy at an address for the route of a topic, as a client does at its start.
func newApplication(ctx context.Context, conn *grpc.ClientConn, addr, topic string) *application {
	a := &application{v2.NewMessagingServiceClient(conn), nil, &v2.Resource{Name: "shipping"}}
	at := netip.MustParseAddrPort(addr)
	endpoints := &v2.Endpoints{
		Scheme: v2.AddressScheme_IPv4, Addresses: []*v2.Address{{Host: at.Addr().String(), Port: int32(at.Port())}},
	}
	route := await(ctx, "a route", func(ctx context.Context) (*v2.QueryRouteResponse, error) {
		return a.QueryRoute(ctx, &v2.QueryRouteRequest{Topic: &v2.Resource{Name: topic}, Endpoints: endpoints})
	}, func(r *v2.QueryRouteResponse) bool { return len(r.GetMessageQueues()) > 0 })
	a.queue = route.GetMessageQueues()[0]
	return a
}

// play uses one queue, so a message that is delivered in error comes before the one that is expected.
func (a *application) play(ctx context.Context) {
	paid := a.send(ctx, "paid", v2.MessageType_TRANSACTION, nil)
	unpaid := a.send(ctx, "unpaid", v2.MessageType_TRANSACTION, nil)
	a.send(ctx, "hello", v2.MessageType_NORMAL, nil)
	a.expect(ctx, "hello")
	say("a plain message is received and acknowledged; two open transactions before it are not seen")
	a.end(ctx, unpaid, v2.TransactionResolution_ROLLBACK)
	a.end(ctx, paid, v2.TransactionResolution_COMMIT)
	a.expect(ctx, "paid")
	say("one is rolled back, one committed: only that one arrives")
	due := time.Now().Add(time.Second).Truncate(time.Millisecond)
	a.send(ctx, "reminder", v2.MessageType_DELAY, timestamppb.New(due))
	a.expect(ctx, "reminder")
	late := time.Since(due)
	must.Hold(late >= 0, "a delayed message came %v early", -late)
	say("a message that is delayed by 1 s arrives %v after its time", late.Round(time.Millisecond))
}

// refusal is the error of a call, or its status unless that is OK.
func refusal(resp interface{ GetStatus() *v2.Status }, err error) error {
	if st := resp.GetStatus(); err == nil && st.GetCode() != v2.Code_OK {
		return fmt.Errorf("%v: %s", st.GetCode(), st.GetMessage())
	}
	return err
}

func (a *application) send(
	ctx context.Context, body string, kind v2.MessageType, due *timestamppb.Timestamp,
) *v2.SendResultEntry {
	resp, err := a.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
		Topic: a.queue.GetTopic(), Body: []byte(body),
		SystemProperties: &v2.SystemProperties{
			MessageId: fmt.Sprintf("%032X", body), MessageType: kind, QueueId: a.queue.GetId(), DeliveryTimestamp: due,
			BodyEncoding: v2.Encoding_IDENTITY, BornTimestamp: timestamppb.Now(),
		},
	}}})
	must.Dof(refusal(resp, err), "send %q", body)
	return resp.GetEntries()[0]
}

func (a *application) end(ctx context.Context, half *v2.SendResultEntry, how v2.TransactionResolution) {
	must.Do(refusal(a.EndTransaction(ctx, &v2.EndTransactionRequest{
		Topic: a.queue.GetTopic(), MessageId: half.GetMessageId(), TransactionId: half.GetTransactionId(), Resolution: how,
	})))
}

// expect receives exactly one message, with this body, and acknowledges it.
func (a *application) expect(ctx context.Context, body string) {
	got, err := a.receive(ctx, patience/2)
	if err != nil || !slices.Equal(got, []string{body}) {
		must.Fail("expected %q and received %q: %w", body, got, err)
	}
}

// receive waits for messages, acknowledges them and returns their bodies. None is an error.
func (a *application) receive(ctx context.Context, wait time.Duration) ([]string, error) {
	stream, err := a.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{
		Group: a.group, MessageQueue: a.queue, BatchSize: 16,
		FilterExpression:  &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: "*"},
		InvisibleDuration: durationpb.New(patience), LongPollingTimeout: durationpb.New(wait),
	})
	ack := &v2.AckMessageRequest{Group: a.group, Topic: a.queue.GetTopic()}
	var got []string
	for err == nil {
		var resp *v2.ReceiveMessageResponse
		if resp, err = stream.Recv(); resp.GetStatus() != nil {
			err = refusal(resp, err)
		} else if p := resp.GetMessage().GetSystemProperties(); p != nil {
			got = append(got, string(resp.GetMessage().GetBody()))
			ack.Entries = append(ack.Entries, &v2.AckMessageEntry{
				MessageId: p.GetMessageId(), ReceiptHandle: p.GetReceiptHandle(),
			})
		}
	}
	if !errors.Is(err, io.EOF) {
		return got, err
	}
	return got, refusal(a.AckMessage(ctx, ack))
}
