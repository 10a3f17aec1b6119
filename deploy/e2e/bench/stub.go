package main

import (
	"context"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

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
