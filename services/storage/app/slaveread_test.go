package app

import (
	"context"
	"errors"
	"io"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestReadingFromASlave(t *testing.T) {
	t.Parallel()
	g := group(t, syncMaster, 2, func(c *Config) { c.SlaveReadEnable, c.AccessMessageInMemoryMaxRatio = true, 0 })
	g[2].cfg.SlaveReadEnable = false
	for _, n := range g {
		n.start()
	}
	g[0].awaitWritable().awaitSlaves(2)
	put := func(count int) {
		for range count {
			g[0].put([]byte("m"), func(r *storagev1.PutRequest) { r.Message.QueueId = new(int32) })
		}
	}
	get := func(n *node, at int64) *storagev1.GetResponse {
		r, err := n.message().Get(t.Context(), &storagev1.GetRequest{Topic: "TopicTest", QueueOffset: at})
		testkit.Must(t, err)
		return r
	}
	awaitHints := func(count int, first *node) {
		g[0].await("hints", func(*storagev1.StatusResponse) bool {
			h := get(g[0], 0).GetSlaveHints()
			return len(h) == count && h[0].GetAddress() == first.cfg.Listen && h[count-1].GetUntilQueueOffset() == 100
		})
	}
	put(100)
	awaitHints(2, g[1])
	if h := get(g[1], 0).GetSlaveHints(); h != nil {
		t.Errorf("a slave sends readers on: %v", h)
	}
	g[1].halt()
	awaitHints(1, g[2])

	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	c, err := client.Dial(ctx, client.Options{Addresses: g[0].cfg.HA.Peers})
	testkit.Must(t, err)
	defer c.Close()
	tail := func(next, end int64) {
		o := client.TailOptions{Topic: "TopicTest", From: next}
		err := c.Reader().Tail(ctx, o, func(m *client.StoredMessage) error {
			next++
			if m.GetQueueOffset() != next-1 || next == end {
				return io.EOF
			}
			return nil
		})
		if !errors.Is(err, io.EOF) || next != end {
			t.Errorf("read up to %d of %d: %v", next, end, err)
		}
	}
	tail(0, 100)
	g[0].halt()
	tail(0, 100)

	// A reader that is ahead of the slave keeps its offset, and its stream is held until the message comes.
	if r := get(g[2], 105); r.GetStatus() != storagev1.GetStatus_GET_STATUS_NO_NEW_MESSAGE || r.GetNextQueueOffset() != 105 {
		t.Errorf("ahead of the slave: %v", r)
	}
	stream, err := g[2].message().GetStream(ctx, &storagev1.GetStreamRequest{Topic: "TopicTest", QueueOffset: 105})
	testkit.Must(t, err)
	g[1].start()
	g[0].start().awaitWritable().awaitSlaves(2)
	put(6)
	if r, err := stream.Recv(); len(r.GetMessages()) != 1 || r.GetNextQueueOffset() != 106 {
		t.Errorf("the first answer of the held stream: %v, %v", r, err)
	}
}
