package peers

import (
	"cmp"
	"maps"
	"sync"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// contentLifetime outlasts the longest pause between two fetches.
const contentLifetime = 2 * refreshInterval

// contentCache has the reports that config sync nodes have lately listed, so that they need not send them again. Unlike
// reportCache it also keeps outdated reports, as a node lists those until it hears from their proxies.
type contentCache struct {
	mu       sync.Mutex
	byDigest map[uint64]cachedContent
}

type cachedContent struct {
	report   *clusterv1.Proxy
	listedAt time.Time
}

// snapshot returns the contents that a request may name as known.
func (c *contentCache) snapshot() map[uint64]cachedContent {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byDigest, func(_ uint64, e cachedContent) bool { return time.Since(e.listedAt) > contentLifetime })
	return maps.Clone(c.byDigest)
}

// resolve completes a node's answer from the snapshot that the request has named, and keeps its contents.
func (c *contentCache) resolve(
	answer []*clusterv1.ListedReport, known map[uint64]cachedContent, asked time.Time,
) (reports []datedReport) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byDigest == nil {
		c.byDigest = map[uint64]cachedContent{}
	}
	for _, listed := range answer {
		if report := cmp.Or(listed.GetProxy(), known[listed.GetDigest()].report); report != nil {
			c.byDigest[listed.GetDigest()] = cachedContent{report, asked}
			reports = append(reports, datedReport{report, asked.Add(-listed.GetAge().AsDuration())})
		}
	}
	return reports
}
