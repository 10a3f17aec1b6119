package coordinator

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// HasStandIn reports whether a slave serves consumers in place of a master, or would at their first call. If ctx
// ends while the search waits for a silent master, the result of the search before it counts.
func (c *Client) HasStandIn(ctx context.Context) bool {
	_, _ = c.leaders.Find(ctx) // it notes what it has found
	return c.leaders.foundStandIn.Load()
}

// awayGap is how much older than another slave's snapshot the snapshot of a slave is that has been away. A busy master
// takes one every second.
const awayGap = 5 * time.Second

// farBehind is how many bytes of the log a slave must lack for that to be worse than the repeats of one that was away.
const farBehind = 16 << 20

type nodeReply = nodes.Reply[*node, *config.NodeStatus]

// bestStandIn returns the stand-in with the best log among those that have not been away, or nil. All callers choose
// alike.
func bestStandIn(replies []nodeReply) *node {
	all := slices.DeleteFunc(slices.Clone(replies), func(r nodeReply) bool {
		return r.Err != nil || r.Status.GetStandIn() == nil
	})
	current := slices.DeleteFunc(slices.Clone(all), func(r nodeReply) bool {
		return slices.ContainsFunc(all, func(other nodeReply) bool {
			return isOutdated(r.Status.GetStandIn(), other.Status.GetStandIn())
		})
	})
	if len(current) == 0 {
		return nil
	}
	linkedEnd := int64(-1)
	for _, r := range current {
		if s := r.Status.GetStandIn(); s.GetLinked() {
			linkedEnd = max(linkedEnd, s.GetReadableOffset())
		}
	}
	return slices.MaxFunc(current, func(a, b nodeReply) int {
		return compareLogs(a.Status.GetStandIn(), b.Status.GetStandIn(), linkedEnd)
	}).Node
}

// isOutdated reports whether s has missed acknowledgements and commits that another stand-in has, whose log is not
// far behind.
func isOutdated(s, other *configsyncv1.StandIn) bool {
	if s.GetEpoch() != other.GetEpoch() {
		return s.GetEpoch() < other.GetEpoch()
	}
	if s.GetReadableOffset()-other.GetReadableOffset() > farBehind {
		return false
	}
	return other.GetCurrentAt().AsTime().Sub(s.GetCurrentAt().AsTime()) > awayGap
}

// compareLogs orders stand-ins of one epoch by the length of their logs. Of two equal ones, the lower id is the better.
//
// A slave whose log ends at linkedEnd, as the longest log with a link does, counts as linked. It drops its link for
// each candidacy, and consumers that moved to another slave meanwhile would get messages again.
func compareLogs(a, b *configsyncv1.StandIn, linkedEnd int64) int {
	length := func(s *configsyncv1.StandIn) int64 {
		if s.GetLinked() || s.GetReadableOffset() == linkedEnd { // such logs grow, and would overtake each other
			return math.MaxInt64
		}
		return s.GetReadableOffset()
	}
	return cmp.Or(cmp.Compare(length(a), length(b)), cmp.Compare(b.GetNodeId(), a.GetNodeId()))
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
