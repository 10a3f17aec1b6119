package coordinator

import (
	"cmp"
	"context"
	"math"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// HasStandIn reports whether a slave serves consumers in place of a master, or would at their first call.
func (c *Client) HasStandIn(ctx context.Context) bool {
	n, err := c.leaders.Find(ctx)
	return err == nil && n.standsIn.Load()
}

// bestStandIn returns the one with the best log, or nil. All callers choose alike.
func bestStandIn(replies []nodes.Reply[*node, *config.NodeStatus]) (best *node) {
	length := func(s *configsyncv1.StandIn) int64 {
		if s.GetLinked() { // such logs grow, and would overtake each other
			return math.MaxInt64
		}
		return s.GetReadableOffset()
	}
	var top *configsyncv1.StandIn
	for _, r := range replies {
		s := r.Status.GetStandIn()
		if r.Err != nil || s == nil {
			continue
		}
		if top == nil || cmp.Or(cmp.Compare(s.GetEpoch(), top.GetEpoch()), cmp.Compare(length(s), length(top)),
			cmp.Compare(top.GetNodeId(), s.GetNodeId())) > 0 {
			best, top = r.Node, s
		}
	}
	return best
}

// standInConn says in the calls to a slave that the caller has chosen it as the stand-in.
type standInConn struct {
	grpc.ClientConnInterface
	chosen *atomic.Bool
}

func (c standInConn) marked(ctx context.Context) context.Context {
	if !c.chosen.Load() {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, grpcx.StandInHeader, "1")
}

// Invoke implements grpc.ClientConnInterface.
func (c standInConn) Invoke(ctx context.Context, method string, req, resp any, o ...grpc.CallOption) error {
	return c.ClientConnInterface.Invoke(c.marked(ctx), method, req, resp, o...)
}

// NewStream implements grpc.ClientConnInterface.
func (c standInConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, o ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return c.ClientConnInterface.NewStream(c.marked(ctx), desc, method, o...)
}
