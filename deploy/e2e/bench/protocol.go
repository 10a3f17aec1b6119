package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

const (
	proxyTopic = "benchmark"
	// window is fixed, which spares the pings by which gRPC finds a size.
	window = 1 << 20
)

// generate has callers send by RocketMQ 5's protocol over one connection; without callers it sends one message.
func generate(ctx context.Context, addr string, callers int, d time.Duration) (worker.Answer, error) {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window))
	if err != nil {
		return worker.Answer{}, err
	}
	defer conn.Close() //nolint:errcheck // nothing is under way
	ctx, cancel := context.WithTimeout(ctx, d+patience)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", "bench", "x-mq-language", "GOLANG")
	c, body := v2.NewMessagingServiceClient(conn), make([]byte, bodySize)
	send := func() error {
		r, err := c.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
			Topic: &v2.Resource{Name: proxyTopic}, Body: body,
			SystemProperties: &v2.SystemProperties{
				MessageId: fmt.Sprintf("01%032X", rand.Uint64()), MessageType: v2.MessageType_NORMAL,
				BodyEncoding: v2.Encoding_IDENTITY, BornTimestamp: timestamppb.Now(), BornHost: "bench",
				QueueId: rand.Int32N(4),
			},
		}}})
		if err == nil && r.GetStatus().GetCode() != v2.Code_OK {
			err = fmt.Errorf("a send is answered %v", r.GetStatus())
		}
		return err
	}
	if err := send(); err != nil || callers == 0 {
		return worker.Answer{}, err
	}
	return worker.Loop(callers, d, func(int) func() error { return send })
}

// idle answers a producer and stores nothing: what a client reaches against it is the client's own limit.
type idle struct {
	v2.UnimplementedMessagingServiceServer
}

var statusOK = &v2.Status{Code: v2.Code_OK}

func (idle) QueryRoute(_ context.Context, r *v2.QueryRouteRequest) (*v2.QueryRouteResponse, error) {
	return &v2.QueryRouteResponse{Status: statusOK, MessageQueues: []*v2.MessageQueue{{
		Topic: r.GetTopic(), Permission: v2.Permission_READ_WRITE,
		Broker:             &v2.Broker{Name: "stub", Endpoints: r.GetEndpoints()},
		AcceptMessageTypes: []v2.MessageType{v2.MessageType_NORMAL},
	}}}, nil
}

func (idle) Heartbeat(context.Context, *v2.HeartbeatRequest) (*v2.HeartbeatResponse, error) {
	return &v2.HeartbeatResponse{Status: statusOK}, nil
}

func (idle) SendMessage(_ context.Context, r *v2.SendMessageRequest) (*v2.SendMessageResponse, error) {
	answer := &v2.SendMessageResponse{Status: statusOK}
	for _, m := range r.GetMessages() {
		id := m.GetSystemProperties().GetMessageId()
		answer.Entries = append(answer.Entries, &v2.SendResultEntry{Status: statusOK, MessageId: id})
	}
	return answer, nil
}

func (idle) Telemetry(stream v2.MessagingService_TelemetryServer) error {
	for {
		command, err := stream.Recv()
		if p := command.GetSettings().GetPublishing(); p != nil {
			command.Status, p.MaxBodySize = statusOK, 4<<20
			err = stream.Send(command)
		}
		if err != nil {
			return err
		}
	}
}
