package admin

import (
	"context"
	"slices"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// ownAddress stands in a survey for the proxy that makes it. It is never dialled.
const ownAddress = "this proxy"

// OpenWithinProxy is Open for a proxy's own process. The cluster has the broker groups of the proxy's report, and none
// that only other proxies list. It calls no node until it is used.
func OpenWithinProxy(ctx context.Context, report func() *clusterv1.Proxy, o Options) (*Cluster, error) {
	return open(ctx, nil, o, func(c *Cluster) error {
		c.ownReport = report
		c.take(c.ownSurvey().place().layout())
		return nil
	})
}

// RefreshIfDue is for a server that keeps a cluster open. It finds the nodes again unless that was just done. Only the
// first search is awaited in full, so that a silent node does not hold up every call.
func (c *Cluster) RefreshIfDue(ctx context.Context) {
	c.mu.Lock()
	last := c.refreshed
	c.mu.Unlock()
	if time.Since(last) <= refreshEvery {
		return
	}
	patience := c.o.Patience / 10
	if last.IsZero() {
		patience += c.o.Patience
	}
	c.probes.sweep()
	refresh := func(ctx context.Context) (any, error) { return nil, c.Refresh(ctx) }
	_, _ = await(ctx, &c.probes, "refresh", patience, refresh) // After a failure the known layout stays.
}

// ownSurvey returns a survey in which the proxy has answered.
func (c *Cluster) ownSurvey() *survey {
	report := c.ownReport()
	for _, r := range report.GetRoutes() {
		listed := func(addr string) bool { return slices.Contains(r.GetStorages(), addr) }
		for _, known := range c.Layout().Brokers {
			if r.GetUnnamed() && slices.ContainsFunc(known.Storages, listed) {
				r.Name = known.Name // The group keeps its real name while its nodes are down.
			}
		}
	}
	said := &clusterv1.DescribeResponse{Kind: proxyKind, Proxies: []*clusterv1.Proxy{report}}
	return &survey{
		given:   []string{ownAddress},
		answers: map[string]*clusterv1.DescribeResponse{ownAddress: said}, failures: map[string]error{},
	}
}

// withinProxy reports whether ownSurvey has made the survey.
func (s *survey) withinProxy() bool { return s.isProxy(ownAddress) }
