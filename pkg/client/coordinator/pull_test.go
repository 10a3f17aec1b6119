package coordinator

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// gapCounter is a coordinator that passes on the gaps that are reported to it.
type gapCounter struct {
	configsyncv1.UnimplementedCoordinatorServiceServer
	gaps chan *configsyncv1.PassedGap
}

func (c gapCounter) QueryPosition(
	_ context.Context, req *configsyncv1.QueryPositionRequest,
) (*configsyncv1.QueryPositionResponse, error) {
	c.gaps <- req.GetGap()
	return &configsyncv1.QueryPositionResponse{}, nil
}

func TestAPullOfAGroupReportsAGap(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, counter := grpc.NewServer(), gapCounter{gaps: make(chan *configsyncv1.PassedGap, 2)}
	configsyncv1.RegisterCoordinatorServiceServer(server, counter)
	go server.Serve(ln)
	defer server.Stop()
	storage := clienttest.Start(t, clienttest.Options{})
	storage.OnGet(func(resp *storagev1.GetResponse) error {
		resp.Gap, resp.MinQueueOffset, resp.NextQueueOffset = true, 1, 7
		return nil
	})
	c, err := Dial(Options{
		Storage: client.Options{Addresses: []string{storage.Addr()}},
		Config:  config.Options{Addresses: []string{ln.Addr().String()}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, group := range []string{"", "G"} {
		req := &storagev1.GetRequest{Topic: "T", QueueOffset: 3, Group: group}
		if _, err := c.Pull(t.Context(), &Serving{}, req, func(string) InProcessRead { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if len(counter.gaps) != 1 {
		t.Fatalf("%d gaps are reported", len(counter.gaps))
	}
	if gap := <-counter.gaps; gap.GetBegin() != 3 || gap.GetEnd() != 7 || gap.GetMinQueueOffset() != 1 {
		t.Errorf("the gap is %v", gap)
	}
}
