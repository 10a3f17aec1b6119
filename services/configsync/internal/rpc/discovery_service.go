package rpc

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// reportTTL is how long a proxy that has fallen silent is still listed.
	reportTTL = 2 * time.Minute
	// maxReportBytes bounds the reports of all proxies, bytes; each counts as minReportBytes or more.
	maxReportBytes = 2 << 20
	minReportBytes = 1 << 10
)

var errTooManyProxies = errdefs.New(errdefs.ResourceExhausted, "TOO_MANY_PROXIES",
	"the reports of other proxies fill the node's list").WithRemedy("none: the proxy works, and `status` does not list it")

// Discovery implements DiscoveryService and ProxyRegistryService.
type Discovery struct {
	clusterv1.UnimplementedDiscoveryServiceServer
	clusterv1.UnimplementedProxyRegistryServiceServer

	describeSelf func() *clusterv1.Node

	mu               sync.Mutex // guards the following
	proxyReports     map[proxyID]proxyReport
	totalReportBytes int
}

type proxyID struct{ host, listen string }

type proxyReport struct {
	proxy      *clusterv1.Proxy
	receivedAt time.Time
	bytes      int
}

// NewDiscovery makes the services; self describes the node.
func NewDiscovery(self func() *clusterv1.Node) *Discovery {
	return &Discovery{describeSelf: self, proxyReports: map[proxyID]proxyReport{}}
}

// Describe implements DiscoveryService.
func (d *Discovery) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	return d.SelfAndProxies(), nil
}

// SelfAndProxies returns the node, and the proxies that have announced themselves to it.
func (d *Discovery) SelfAndProxies() *clusterv1.DescribeResponse {
	resp := &clusterv1.DescribeResponse{Kind: clusterv1.NodeKind_NODE_KIND_CONFIG_SYNC, Node: d.describeSelf()}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropExpiredReports()
	for _, r := range d.proxyReports {
		p := proto.CloneOf(r.proxy)
		p.Age = durationpb.New(time.Since(r.receivedAt))
		resp.Proxies = append(resp.Proxies, p)
	}
	return resp
}

// HasOlderProxy reports whether a proxy of release 5 or older may be running.
func (d *Discovery) HasOlderProxy() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropExpiredReports()
	for _, r := range d.proxyReports {
		if r.proxy.GetClassic() == nil && !r.proxy.GetStopped() {
			return true
		}
	}
	return false
}

// Announce implements ProxyRegistryService.
func (d *Discovery) Announce(_ context.Context, req *clusterv1.AnnounceRequest) (*clusterv1.AnnounceResponse, error) {
	p := proto.CloneOf(req.GetProxy()) // a proxy in this process keeps its request
	if p.GetListen() == "" {
		return nil, errdefs.Invalid("proxy.listen", "is empty")
	}
	id, r := proxyID{p.GetHost(), p.GetListen()}, proxyReport{p, time.Now(), max(proto.Size(p), minReportBytes)}
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.proxyReports[id].proxy; old.GetStopped() && proto.Equal(old.GetStartedAt(), p.GetStartedAt()) {
		return &clusterv1.AnnounceResponse{}, nil // The proxy's report of its stop has come first.
	}
	fits := func() bool { return d.totalReportBytes-d.proxyReports[id].bytes+r.bytes <= maxReportBytes }
	if !fits() {
		d.dropExpiredReports()
		if !fits() {
			return nil, errTooManyProxies
		}
	}
	d.totalReportBytes += r.bytes - d.proxyReports[id].bytes
	d.proxyReports[id] = r
	return &clusterv1.AnnounceResponse{}, nil
}

func (d *Discovery) dropExpiredReports() {
	for id, r := range d.proxyReports {
		if time.Since(r.receivedAt) > reportTTL {
			d.totalReportBytes -= r.bytes
			delete(d.proxyReports, id)
		}
	}
}
