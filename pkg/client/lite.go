package client

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// CountLiteTopics returns how many lite topics a parent topic has in the broker group. A lite topic is a lightweight
// queue below a parent topic; see SetLiteTopic.
func (r *Reader) CountLiteTopics(ctx context.Context, parent string) (count int64, err error) {
	err = r.each(ctx, func(ctx context.Context, n *nodes.Node) error {
		resp, err := n.Msg.ListQueues(ctx, &storagev1.ListQueuesRequest{LiteParent: parent, PageSize: 1})
		count = resp.GetLiteCount()
		return err
	})
	return count, err
}

// ListAllQueues lists the node's queues of all topics. Unlike ListQueues, it includes the queues of lite topics (see
// SetLiteTopic).
func (a *Admin) ListAllQueues(ctx context.Context) ([]*Queue, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	qs, err := a.n.AllOwnQueues(ctx)
	return qs, nodes.Explain(err, a.n.Addr)
}
