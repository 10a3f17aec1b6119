package grpcv2

import (
	"cmp"
	"context"
	"slices"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// maxEntries bounds the messages of a send and the entries of an acknowledgement.
const maxEntries = 4096

// SendMessage stores the messages of a request in one queue, all or none.
func (s *Server) SendMessage(ctx context.Context, req *v2.SendMessageRequest) (*v2.SendMessageResponse, error) {
	messages, resp := req.GetMessages(), &v2.SendMessageResponse{}
	if s.o.Tracer != nil && len(messages) > 0 {
		m := messages[0]
		ctx = withParent(ctx, cmp.Or(m.GetUserProperties()[propTraceParent], m.GetSystemProperties().GetTraceContext()))
	}
	resp.Status = s.call(ctx, "SendMessage", func(ctx context.Context) (err error) {
		resp.Entries, err = s.send(ctx, messages)
		return err
	})
	return resp, nil
}

func (s *Server) send(ctx context.Context, messages []*v2.Message) ([]*v2.SendResultEntry, error) {
	kind, err := s.checkBatch(messages)
	if err != nil {
		return nil, err
	}
	t, err := s.topicFor(ctx, messages[0].GetTopic().GetName(), kind)
	if err != nil {
		return nil, err
	}
	if kind == v2.MessageType_TRANSACTION {
		s.producers.beganTransaction(clientID(ctx), t.Name)
	}
	batch := route.Batch{
		Key:   messages[0].GetSystemProperties().GetMessageGroup(),
		Timed: kind == v2.MessageType_DELAY, Half: kind == v2.MessageType_TRANSACTION,
	}
	from := peerAddress(ctx)
	for _, m := range messages {
		batch.Messages = append(batch.Messages, incoming(m, from, clientID(ctx)))
	}
	b, results, err := s.cluster.Send(ctx, t, batch)
	if err != nil {
		return nil, err
	}
	entries := make([]*v2.SendResultEntry, len(results))
	for i, r := range results {
		entries[i] = &v2.SendResultEntry{
			Status: statusOf(putError(r)), MessageId: messages[i].GetSystemProperties().GetMessageId(),
			Offset:        max(0, r.GetQueueOffset()),
			TransactionId: qualify(b, r.GetTransactionId()), RecallHandle: qualify(b, r.GetRecallHandle()),
		}
	}
	if err = overall(entries); err == nil {
		s.sent.Add(int64(len(entries)))
	}
	return entries, err
}

// waits reports whether the storage holds messages of a type back.
func waits(kind v2.MessageType) bool {
	return kind == v2.MessageType_DELAY || kind == v2.MessageType_TRANSACTION
}

// checkBatch checks the messages of a request and returns their type.
func (s *Server) checkBatch(messages []*v2.Message) (kind v2.MessageType, err error) {
	if n := len(messages); n == 0 || n > maxEntries {
		return 0, refuse(v2.Code_MESSAGE_CORRUPTED, "the request has %d messages; send 1 to %d", n, maxEntries)
	}
	topic, group, size := messages[0].GetTopic().GetName(), messages[0].GetSystemProperties().GetMessageGroup(), 0
	if err := checkTopic(topic); err != nil {
		return 0, err
	}
	for _, m := range messages {
		kind, err = typeOf(m.GetSystemProperties())
		switch err = cmp.Or(s.checkMessage(m), err); {
		case err != nil:
			return 0, err
		case m.GetTopic().GetName() != topic || m.GetSystemProperties().GetMessageGroup() != group:
			return 0, refuse(v2.Code_MESSAGE_CORRUPTED, "the messages differ in topic or message group; send them apart")
		case waits(kind) && len(messages) > 1:
			return 0, refuse(v2.Code_MESSAGE_CORRUPTED, "a %v message cannot be in a batch; send it alone", kind)
		}
		size += len(m.GetBody())
	}
	if size > s.o.MaxBody {
		return 0, s.tooLarge(size)
	}
	return kind, nil
}

// topicFor returns a topic that takes messages of a type. It refuses only by the current table, not by the cache.
func (s *Server) topicFor(ctx context.Context, name string, kind v2.MessageType) (route.Topic, error) {
	t, err := s.cluster.Destination(ctx, name)
	if err != nil || slices.Contains(s.accepted(t), kind) {
		return t, err
	}
	if t, err = s.cluster.Route(ctx, name); err != nil || slices.Contains(s.accepted(t), kind) {
		return t, err
	}
	return t, refuse(v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "the topic takes %s messages, not %v; use another "+
		"topic, or `tandemctl topic update %s --attribute message.type=%[2]v` (MIXED takes all types)", t.Type, kind, name)
}

// RecallMessage removes a delayed message that still waits.
func (s *Server) RecallMessage(ctx context.Context, req *v2.RecallMessageRequest) (*v2.RecallMessageResponse, error) {
	resp, topic := &v2.RecallMessageResponse{}, req.GetTopic().GetName()
	resp.Status = s.call(ctx, "RecallMessage", func(ctx context.Context) error {
		b, handle, err := s.resolve(req.GetRecallHandle(), "recall handle", v2.Code_BAD_REQUEST)
		if err = cmp.Or(checkTopic(topic), err); err == nil {
			resp.MessageId, err = b.Producer.Recall(ctx, topic, handle)
		}
		return err
	})
	return resp, nil
}
