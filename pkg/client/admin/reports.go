package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// reportCache keeps the contents of the proxies' reports. Each config sync node lists all proxies, and each report names
// all nodes, so the contents are fetched from one node only. Its methods may be called concurrently.
type reportCache struct {
	conns    *grpcx.Conns
	turn     chan struct{} // has a token while a node is asked for contents
	turnTime time.Duration // after which one more node is asked

	mu       sync.Mutex               // guards the following
	contents map[uint64]*cachedReport // by digest
	fetched  chan struct{}            // is closed and replaced when contents have arrived
}

type cachedReport struct {
	proxy    *clusterv1.Proxy
	listedAt time.Time
}

func newReportCache(conns *grpcx.Conns, patience time.Duration) *reportCache {
	return &reportCache{
		conns: conns, turn: make(chan struct{}, 1), turnTime: patience / 4,
		contents: map[uint64]*cachedReport{}, fetched: make(chan struct{}),
	}
}

// describeOn asks a node to describe itself. A config sync node gives only the digests of its reports.
func describeOn(ctx context.Context, conn *grpc.ClientConn) (*clusterv1.DescribeResponse, error) {
	req := &clusterv1.DescribeRequest{ByDigest: true, OnlyDigests: true}
	return clusterv1.NewDiscoveryServiceClient(conn).Describe(ctx, req)
}

// reportsOf returns the reports in the answer of the node at addr, which must not be changed. If the node falls silent,
// the result lacks the reports whose contents are not known.
func (c *reportCache) reportsOf(ctx context.Context, addr string, said *clusterv1.DescribeResponse) []*clusterv1.Proxy {
	known, fetched := c.lookUp(said.GetListedReports())
	if len(known) < len(said.GetListedReports()) {
		endTurn := c.awaitTurn(ctx, fetched)
		defer endTurn()
		known, _ = c.lookUp(said.GetListedReports())
	}
	if len(known) < len(said.GetListedReports()) {
		said = cmp.Or(c.fetch(ctx, addr, slices.Sorted(maps.Keys(known))), said)
	}
	reports := slices.Clone(said.GetProxies())
	for _, listed := range said.GetListedReports() {
		if content := cmp.Or(listed.GetProxy(), known[listed.GetDigest()]); content != nil {
			report := shallowCopy(content)
			report.Age, reports = listed.GetAge(), append(reports, report)
		}
	}
	return reports
}

// fetch returns a node's answer with the contents that are not known, or nil after a failure.
func (c *reportCache) fetch(ctx context.Context, addr string, known []uint64) *clusterv1.DescribeResponse {
	conn, err := c.conns.Get(addr)
	if err != nil {
		return nil
	}
	req := &clusterv1.DescribeRequest{ByDigest: true, KnownDigests: known}
	said, err := clusterv1.NewDiscoveryServiceClient(conn).Describe(ctx, req)
	if err == nil {
		c.add(said.GetListedReports())
	}
	return said
}

// lookUp returns the known contents of some reports, and a channel that is closed when further contents have arrived.
func (c *reportCache) lookUp(reports []*clusterv1.ListedReport) (map[uint64]*clusterv1.Proxy, <-chan struct{}) {
	known, now := make(map[uint64]*clusterv1.Proxy, len(reports)), time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, listed := range reports {
		if cached := c.contents[listed.GetDigest()]; cached != nil {
			known[listed.GetDigest()], cached.listedAt = cached.proxy, now
		}
	}
	return known, c.fetched
}

// awaitTurn waits until the caller may fetch, or until another node's contents have arrived. Little is missing after
// that, so all callers may fetch the rest at once.
func (c *reportCache) awaitTurn(ctx context.Context, fetched <-chan struct{}) (end func()) {
	select {
	case c.turn <- struct{}{}:
		end = sync.OnceFunc(func() { <-c.turn })
		time.AfterFunc(c.turnTime, end)
		return end
	case <-fetched:
	case <-ctx.Done():
	}
	return func() {}
}

// add keeps new contents, and forgets the contents that no node has listed for a while.
func (c *reportCache) add(reports []*clusterv1.ListedReport) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.contents, func(_ uint64, r *cachedReport) bool { return now.Sub(r.listedAt) > forgetAfter })
	for _, listed := range reports {
		if listed.GetProxy() != nil {
			c.contents[listed.GetDigest()] = &cachedReport{listed.GetProxy(), now}
		}
	}
	close(c.fetched)
	c.fetched = make(chan struct{})
}

func shallowCopy(report *clusterv1.Proxy) *clusterv1.Proxy {
	out := &clusterv1.Proxy{}
	for field, value := range report.ProtoReflect().Range {
		out.ProtoReflect().Set(field, value)
	}
	return out
}
