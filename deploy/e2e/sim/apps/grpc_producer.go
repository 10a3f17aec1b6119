package apps

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

type grpcProducer struct {
	stream          Stream
	sender, checker *grpcClient
}

func (a *Apps) newGRPCProducer(s Stream) *grpcProducer {
	c := a.newClient(s, "producer")
	return &grpcProducer{s, newGRPCClient(c), newGRPCClient(c)}
}

func (p *grpcProducer) send(ctx context.Context, m judge.Message, body []byte) (func(context.Context), error) {
	system := &v2.SystemProperties{
		MessageId: m.ID, MessageType: p.stream.Type, BornTimestamp: timestamppb.Now(),
		BodyEncoding: v2.Encoding_IDENTITY,
	}
	switch p.stream.Type {
	case v2.MessageType_FIFO:
		system.MessageGroup = &m.Key
	case v2.MessageType_LITE:
		system.LiteTopic = &m.Key
	case v2.MessageType_PRIORITY:
		system.Priority = new(int32(len(body) % priorities)) // each try of a message has the same
	default:
	}
	if !m.Due.IsZero() {
		system.DeliveryTimestamp = timestamppb.New(m.Due)
	}
	c := p.sender
	resp, err := c.proxy().SendMessage(c.signed(ctx), &v2.SendMessageRequest{
		Messages: []*v2.Message{{Topic: resource(m.Topic), SystemProperties: system, Body: body}},
	})
	if err := c.result(resp.GetStatus(), err); err != nil {
		return nil, err
	}
	transaction := resp.GetEntries()[0].GetTransactionId()
	return func(ctx context.Context) { p.end(ctx, c, m.ID, transaction, v2.TransactionSource_SOURCE_CLIENT) }, nil
}

// end sends the outcome of a transaction, if it has one yet.
func (p *grpcProducer) end(ctx context.Context, c *grpcClient, id, transaction string, source v2.TransactionSource) {
	commit, decided := c.o.History.Outcome(id)
	if !decided {
		return
	}
	req := &v2.EndTransactionRequest{
		Topic: resource(p.stream.Topic), MessageId: id, TransactionId: transaction, Source: source,
		Resolution: v2.TransactionResolution_ROLLBACK,
	}
	if commit {
		req.Resolution = v2.TransactionResolution_COMMIT
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := c.proxy().EndTransaction(c.signed(ctx), req)
	c.logf("ends %s with %v from %v; the error: %v", id, req.GetResolution(), source, c.result(resp.GetStatus(), err))
}

// run keeps a Telemetry stream open, on which the checks of transactions come.
func (p *grpcProducer) run(ctx context.Context) {
	for again := p.stream.Type == v2.MessageType_TRANSACTION; again; again = backoff.Sleep(ctx, time.Second) {
		p.checker.logf("has lost its stream: %v", p.checker.result(nil, p.answerChecks(ctx)))
	}
}

func (p *grpcProducer) answerChecks(ctx context.Context) error {
	topics := []*v2.Resource{resource(p.stream.Topic)}
	settings := &v2.Settings{
		ClientType: v2.ClientType_PRODUCER.Enum(),
		PubSub:     &v2.Settings_Publishing{Publishing: &v2.Publishing{Topics: topics}},
	}
	return p.checker.follow(ctx, settings, func(command *v2.TelemetryCommand) {
		if check := command.GetRecoverOrphanedTransactionCommand(); check != nil {
			id := IDOf(check.GetMessage().GetBody())
			p.end(ctx, p.checker, id, check.GetTransactionId(), v2.TransactionSource_SOURCE_SERVER_CHECK)
		}
	})
}
