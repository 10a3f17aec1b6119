package client

import (
	"context"
	"errors"
	"io"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// TopicSizes returns what the topics with a prefix have in the log of one node, by name.
func (r *Reader) TopicSizes(ctx context.Context, prefix string) (all []*storagev1.TopicSize, err error) {
	err = r.each(ctx, func(ctx context.Context, n *nodes.Node) error {
		all = nil
		stream, err := n.Msg.ListTopicSizes(ctx, &storagev1.ListTopicSizesRequest{Prefix: prefix})
		for err == nil {
			var resp *storagev1.ListTopicSizesResponse
			resp, err = stream.Recv()
			all = append(all, resp.GetTopics()...)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	return all, err
}
