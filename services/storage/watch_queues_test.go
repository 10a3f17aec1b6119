package main

import (
	"context"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// TestWatchQueues: the stream answers at once, and then names only the queue that has grown.
func TestWatchQueues(t *testing.T) {
	t.Parallel()
	n := group(t, asyncMaster, 0)[0]
	n.start()
	n.awaitWritable()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	stream, err := n.message().WatchQueues(ctx, &storagev1.WatchQueuesRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if resp, err := stream.Recv(); err != nil || len(resp.GetQueues()) > 0 || resp.GetMore() {
		t.Fatalf("of an empty store: %v, %v", resp, err)
	}
	for _, id := range []int32{1, 2, 1, 1} {
		put := n.put([]byte("x"), func(r *storagev1.PutRequest) { r.Message.QueueId = &id })
		for end := int64(0); end != put.GetQueueOffset()+1; {
			resp, err := stream.Recv()
			if err != nil || len(resp.GetQueues()) != 1 || resp.GetQueues()[0].GetQueueId() != id {
				t.Fatalf("after a put to queue %d: %v, %v", id, resp, err)
			}
			end = resp.GetQueues()[0].GetMaxQueueOffset()
		}
	}
}
