package storageclient

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// growing is a storage whose queue gets one message in each of its epochs.
type growing struct {
	storagev1.MessageServiceClient
	grpc.ClientStream
	epochs []int64
	end    int64
}

func (g *growing) WatchQueues(
	context.Context, *storagev1.WatchQueuesRequest, ...grpc.CallOption,
) (grpc.ServerStreamingClient[storagev1.WatchQueuesResponse], error) {
	return g, nil
}

func (g *growing) Recv() (*storagev1.WatchQueuesResponse, error) {
	if g.end == int64(len(g.epochs)) {
		return nil, io.EOF
	}
	g.end++
	queues := []*storagev1.Queue{{Topic: "T", MaxQueueOffset: g.end}}
	return &storagev1.WatchQueuesResponse{Queues: queues, Epoch: g.epochs[g.end-1]}, nil
}

func TestWatchLeavesOutLaterEpochs(t *testing.T) {
	var got []int64
	q := &Client{messageClient: &growing{epochs: []int64{0, 3, 5}}}
	err := q.WatchBounds(t.Context(), 3, 0, func(ends BoundsByTopic, _ bool) { got = append(got, ends.Max("T", 0)) })
	if !errors.Is(err, io.EOF) || !slices.Equal(got, []int64{1, 2}) {
		t.Errorf("ends %v, %v", got, err)
	}
}
