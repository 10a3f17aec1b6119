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
)

// reportCache keeps the contents of the proxies' reports. Each config sync node lists all proxies, and each report names
// all nodes, so the contents are fetched from one node only. Its methods may be called concurrently.
type reportCache struct {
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

func newReportCache(patience time.Duration) *reportCache {
	return &reportCache{
		turn: make(chan struct{}, 1), turnTime: patience / 4,
		contents: map[uint64]*cachedReport{}, fetched: make(chan struct{}),
	}
}

// describe returns a node's answer with its Proxies. The reports of a config sync node must not be changed.
func (c *reportCache) describe(ctx context.Context, conn *grpc.ClientConn) (*clusterv1.DescribeResponse, error) {
	node := clusterv1.NewDiscoveryServiceClient(conn)
	said, err := node.Describe(ctx, &clusterv1.DescribeRequest{ByDigest: true, OnlyDigests: true})
	if err != nil {
		return nil, err
	}
	known, fetched := c.lookUp(said.GetListedReports())
	if len(known) < len(said.GetListedReports()) {
		endTurn := c.awaitTurn(ctx, fetched)
		defer endTurn()
		known, _ = c.lookUp(said.GetListedReports())
	}
	if len(known) < len(said.GetListedReports()) {
		req := &clusterv1.DescribeRequest{ByDigest: true, KnownDigests: slices.Sorted(maps.Keys(known))}
		if said, err = node.Describe(ctx, req); err != nil {
			return nil, err
		}
		c.add(said.GetListedReports())
	}
	for _, listed := range said.GetListedReports() {
		report := shallowCopy(cmp.Or(listed.GetProxy(), known[listed.GetDigest()]))
		report.Age = listed.GetAge()
		said.Proxies = append(said.Proxies, report)
	}
	return said, nil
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
