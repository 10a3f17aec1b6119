package client

import (
	"context"
	"slices"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

type (
	// Position identifies a message by its topic, queue id and queue offset.
	Position = storagev1.QueuePosition
	// Head is a summary of a message without its body. It has the message's id, tag and store time.
	Head = storagev1.MessageHead
)

// Heads returns the Head of the message at each position, in the order of positions. If the node has no message at a
// position, or the caller may not read it, the StoreTimestamp of that Head is 0.
func (r *Reader) Heads(ctx context.Context, positions []*Position) (heads []*Head, _ error) {
	const most = 1024
	for some := range slices.Chunk(positions, most) {
		var resp *storagev1.GetHeadsResponse
		err := r.each(ctx, func(ctx context.Context, n *nodes.Node) (err error) {
			resp, err = n.Msg.GetHeads(ctx, &storagev1.GetHeadsRequest{Positions: some})
			return err
		})
		if err != nil {
			return nil, err
		}
		if len(resp.GetHeads()) != len(some) {
			return nil, errdefs.Newf(errdefs.Internal, "BAD_ANSWER",
				"the storage returned %d message heads for %d positions",
				len(resp.GetHeads()), len(some))
		}
		heads = append(heads, resp.GetHeads()...)
	}
	return heads, nil
}

// FindTopics returns the sorted names of the topics that contain a message with the given id. It uses the key index,
// and so can fail for the same reasons as GetByKey.
func (r *Reader) FindTopics(ctx context.Context, messageID string) (topics []string, err error) {
	err = r.each(ctx, func(ctx context.Context, n *nodes.Node) error {
		resp, err := n.Msg.FindTopics(ctx, &storagev1.FindTopicsRequest{MessageId: messageID})
		topics = resp.GetTopics()
		return err
	})
	return topics, err
}
