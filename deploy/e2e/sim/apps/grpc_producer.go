package apps

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// grpcProducer leaves the choice of a queue to the proxy, which ignores the one that a client names.
type grpcProducer struct {
	*grpcClient
	source *source
}

func (s *source) newGRPCProducer(c client) *grpcProducer {
	topics := []*v2.Resource{resource(s.stream.Topic)}
	p := &grpcProducer{newGRPCClient(c, s.stream.Topic, &v2.Settings{
		ClientType: v2.ClientType_PRODUCER.Enum(),
		PubSub:     &v2.Settings_Publishing{Publishing: &v2.Publishing{Topics: topics}},
	}), s}
	p.obey = p.answerCheck
	return p
}

func (p *grpcProducer) run(ctx context.Context) {
	p.runBeside(ctx, func(ctx context.Context) { <-ctx.Done() })
}

// send gives each try its own timeout. A transactional message has only one try.
func (p *grpcProducer) send(ctx context.Context, messages []outgoing) (_ ending, err error) {
	if len(p.queues(v2.Permission_WRITE)) == 0 {
		return nil, errNoQueue
	}
	req := &v2.SendMessageRequest{}
	for _, m := range messages {
		req.Messages = append(req.Messages, p.encode(m))
	}
	for try := 0; try == 0 || try < tries && !messages[0].Transactional; try++ {
		p.noteTry(messages)
		var resp *v2.SendMessageResponse
		if resp, err = invoke(ctx, p.grpcClient, p.proxy().SendMessage, req); err == nil {
			transaction := resp.GetEntries()[0].GetTransactionId()
			return func(ctx context.Context, commit bool) error {
				return p.end(ctx, messages[0].ID, transaction, commit, v2.TransactionSource_SOURCE_CLIENT)
			}, nil
		}
	}
	return nil, err
}

func (p *grpcProducer) encode(m outgoing) *v2.Message {
	system := &v2.SystemProperties{
		MessageId: m.ID, MessageType: p.source.stream.Type, BornTimestamp: timestamppb.Now(),
		BodyEncoding: v2.Encoding_IDENTITY, Tag: new(m.tag()),
	}
	switch system.GetMessageType() {
	case v2.MessageType_FIFO:
		system.MessageGroup = &m.Key
	case v2.MessageType_LITE:
		system.LiteTopic = &m.Key
	case v2.MessageType_PRIORITY:
		system.Priority = new(int32(m.Priority))
	case v2.MessageType_DELAY:
		system.DeliveryTimestamp = timestamppb.New(m.Due)
	default:
	}
	return &v2.Message{
		Topic: resource(m.Topic), SystemProperties: system, Body: m.body,
		UserProperties: map[string]string{tagProperty: m.tag()},
	}
}

func (p *grpcProducer) end(ctx context.Context, id, transaction string, commit bool, from v2.TransactionSource) error {
	req := &v2.EndTransactionRequest{
		Topic: resource(p.topic), MessageId: id, TransactionId: transaction, Source: from,
		Resolution: v2.TransactionResolution_ROLLBACK,
	}
	if commit {
		req.Resolution = v2.TransactionResolution_COMMIT
	}
	_, err := invoke(ctx, p.grpcClient, p.proxy().EndTransaction, req)
	return err
}

func (p *grpcProducer) answerCheck(ctx context.Context, command *v2.TelemetryCommand) {
	check := command.GetRecoverOrphanedTransactionCommand()
	if check == nil {
		return
	}
	id := IDOf(check.GetMessage().GetBody())
	if commit, known := p.source.check(id); known {
		if err := p.end(ctx, id, check.GetTransactionId(), commit, v2.TransactionSource_SOURCE_SERVER_CHECK); err != nil {
			p.logf("cannot answer the check of %s: %v", id, err)
		}
	}
}
