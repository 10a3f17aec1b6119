package main

import (
	"context"
	"crypto/md5"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

const stubPolling = 20 * time.Second

var statusOK = &v2.Status{Code: v2.Code_OK}

// stub is a server that stores nothing, and so a bound for all others. It makes the backlogs up, drops what is sent to
// sendTopic, and hands other messages to a receive.
type stub struct {
	v2.UnimplementedMessagingServiceServer

	mu     sync.Mutex
	topics map[string]chan *v2.Message
	given  map[string]int // messages of a backlog, by group
}

func newStub() *stub { return &stub{topics: map[string]chan *v2.Message{}, given: map[string]int{}} }

func (s *stub) topic(name string) chan *v2.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.topics[name] == nil {
		s.topics[name] = make(chan *v2.Message, live.count+1) // no send of that load waits
	}
	return s.topics[name]
}

func stubQueues(topic *v2.Resource, endpoints *v2.Endpoints) (all []*v2.MessageQueue) {
	for id := range int32(queuesOfLoad) {
		all = append(all, &v2.MessageQueue{
			Topic: topic, Id: id, Permission: v2.Permission_READ_WRITE, Broker: &v2.Broker{Name: toStub, Endpoints: endpoints},
		})
	}
	return all
}

func (*stub) QueryRoute(_ context.Context, r *v2.QueryRouteRequest) (*v2.QueryRouteResponse, error) {
	return &v2.QueryRouteResponse{Status: statusOK, MessageQueues: stubQueues(r.GetTopic(), r.GetEndpoints())}, nil
}

func (*stub) QueryAssignment(_ context.Context, r *v2.QueryAssignmentRequest) (*v2.QueryAssignmentResponse, error) {
	answer := &v2.QueryAssignmentResponse{Status: statusOK}
	for _, q := range stubQueues(r.GetTopic(), r.GetEndpoints()) {
		answer.Assignments = append(answer.Assignments, &v2.Assignment{MessageQueue: q})
	}
	return answer, nil
}

func (*stub) Heartbeat(context.Context, *v2.HeartbeatRequest) (*v2.HeartbeatResponse, error) {
	return &v2.HeartbeatResponse{Status: statusOK}, nil
}

func (*stub) AckMessage(context.Context, *v2.AckMessageRequest) (*v2.AckMessageResponse, error) {
	return &v2.AckMessageResponse{Status: statusOK}, nil
}

func (s *stub) SendMessage(ctx context.Context, r *v2.SendMessageRequest) (*v2.SendMessageResponse, error) {
	answer := &v2.SendMessageResponse{Status: statusOK}
	for _, m := range r.GetMessages() {
		id := m.GetSystemProperties().GetMessageId()
		answer.Entries = append(answer.Entries, &v2.SendResultEntry{Status: statusOK, MessageId: id})
		if topic := m.GetTopic().GetName(); topic != sendTopic {
			select {
			case s.topic(topic) <- m:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
	}
	return answer, nil
}

func (s *stub) ReceiveMessage(r *v2.ReceiveMessageRequest, stream v2.MessagingService_ReceiveMessageServer) error {
	batch := s.makeUp(r)
	if len(batch) == 0 {
		select {
		case m := <-s.topic(r.GetMessageQueue().GetTopic().GetName()):
			batch = append(batch, m)
		case <-time.After(stubPolling):
		case <-stream.Context().Done():
		}
	}
	err := stream.Send(&v2.ReceiveMessageResponse{Content: &v2.ReceiveMessageResponse_Status{Status: statusOK}})
	for i := 0; i < len(batch) && err == nil; i++ {
		sys := batch[i].GetSystemProperties()
		sys.ReceiptHandle = new(sys.GetMessageId())
		sys.BodyDigest = &v2.Digest{Type: v2.DigestType_MD5, Checksum: fmt.Sprintf("%X", md5.Sum(batch[i].GetBody()))}
		err = stream.Send(&v2.ReceiveMessageResponse{Content: &v2.ReceiveMessageResponse_Message{Message: batch[i]}})
	}
	return err
}

// makeUp returns the group's next messages, if the topic has a backlog.
func (s *stub) makeUp(r *v2.ReceiveMessageRequest) (batch []*v2.Message) {
	topic, group := r.GetMessageQueue().GetTopic(), r.GetGroup().GetName()
	s.mu.Lock()
	from := s.given[group]
	to := min(from+int(r.GetBatchSize()), fills[topic.GetName()].count)
	s.given[group] = to
	s.mu.Unlock()
	for i := from; i < to; i++ {
		batch = append(batch, &v2.Message{Topic: topic, Body: make([]byte, 1024), SystemProperties: &v2.SystemProperties{
			MessageId: fmt.Sprintf("01%032X", i), BodyEncoding: v2.Encoding_IDENTITY, BornTimestamp: timestamppb.Now(),
		}})
	}
	return batch
}

func (*stub) Telemetry(stream v2.MessagingService_TelemetryServer) error {
	for {
		command, err := stream.Recv()
		if err != nil {
			return nil //nolint:nilerr // the client has ended
		}
		if p := command.GetSettings().GetPublishing(); p != nil {
			p.MaxBodySize, p.ValidateMessageType = 4<<20, false
		}
		if s := command.GetSettings().GetSubscription(); s != nil {
			s.Fifo = new(strings.HasPrefix(s.GetGroup().GetName(), orderedTopic))
			s.ReceiveBatchSize, s.LongPollingTimeout = new(int32(32)), durationpb.New(stubPolling)
			command.GetSettings().BackoffPolicy = &v2.RetryPolicy{
				MaxAttempts: 1, Strategy: &v2.RetryPolicy_ExponentialBackoff{ExponentialBackoff: &v2.ExponentialBackoff{}},
			}
		}
		command.Status = statusOK
		if err := stream.Send(command); err != nil {
			return err
		}
	}
}
