package rpc

import (
	"context"
	"slices"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

const (
	// countTime is how long ListTopicSizes reads units that are not counted yet.
	countTime = 750 * time.Millisecond
	// topicsPerAnswer keeps an answer far below the largest message.
	topicsPerAnswer = 2000
)

// ListTopicSizes implements MessageService.
func (s *MessageServer) ListTopicSizes(
	req *storagev1.ListTopicSizesRequest, stream storagev1.MessageService_ListTopicSizesServer,
) error {
	who := authz.From(stream.Context())
	who.Checks()
	ctx, cancel := context.WithTimeout(stream.Context(), countTime)
	defer cancel()
	var visible []*storagev1.TopicSize
	for _, t := range s.TopicSizes(ctx, req.GetPrefix()) {
		if who.May(authz.See, rights.Topic(t.Topic)) {
			visible = append(visible, &storagev1.TopicSize{
				Topic: validUTF8([]byte(t.Topic)), Bytes: t.Bytes, Messages: t.Messages, Incomplete: t.Incomplete,
			})
		}
	}
	for topics := range slices.Chunk(visible, topicsPerAnswer) {
		if err := stream.Send(&storagev1.ListTopicSizesResponse{Topics: topics}); err != nil {
			return err
		}
	}
	return nil
}
