package rpc

import (
	"context"

	"google.golang.org/grpc/metadata"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// InProcessTopics is the table of topics as the proxy of the same process reads it. The proxy has all rights.
type InProcessTopics struct {
	service   *TopicService
	getMethod *grpcx.Entry
}

// InProcess returns direct calls of the service, which the server accounts for like its own.
func (s *TopicService) InProcess(server *grpcx.Server) *InProcessTopics {
	return &InProcessTopics{s, server.Entry(configsyncv1.TopicService_GetTopic_FullMethodName)}
}

// GetTopic is TopicService.GetTopic.
func (t *InProcessTopics) GetTopic(
	ctx context.Context, req *configsyncv1.GetTopicRequest,
) (*configsyncv1.GetTopicResponse, error) {
	header, _ := metadata.FromOutgoingContext(ctx) // It may say that the call is meant for the master.
	return grpcx.Enter(ctx, t.getMethod, func(ctx context.Context) (*configsyncv1.GetTopicResponse, error) {
		return t.service.GetTopic(metadata.NewIncomingContext(ctx, header), req)
	})
}
