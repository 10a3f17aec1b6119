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

	self func() *clusterv1.Node

	mu      sync.Mutex // guards the following
	reports map[proxyID]proxyReport
	bytes   int
}

type proxyID struct{ host, listen string }

type proxyReport struct {
	proxy *clusterv1.Proxy
	at    time.Time
	bytes int
}

// NewDiscovery makes the services; self describes the node.
func NewDiscovery(self func() *clusterv1.Node) *Discovery {
	return &Discovery{self: self, reports: map[proxyID]proxyReport{}}
}

// Describe implements DiscoveryService.
func (d *Discovery) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	return d.Known(), nil
}

// Known returns the node, and the proxies that have announced themselves to it.
func (d *Discovery) Known() *clusterv1.DescribeResponse {
	resp := &clusterv1.DescribeResponse{Kind: clusterv1.NodeKind_NODE_KIND_CONFIG_SYNC, Node: d.self()}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.expire()
	for _, r := range d.reports {
		p := proto.CloneOf(r.proxy)
		p.Age = durationpb.New(time.Since(r.at))
		resp.Proxies = append(resp.Proxies, p)
	}
	return resp
}

// HasOlderProxy reports whether a proxy of release 5 or older may be running.
func (d *Discovery) HasOlderProxy() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.expire()
	for _, r := range d.reports {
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
	if old := d.reports[id].proxy; old.GetStopped() && proto.Equal(old.GetStartedAt(), p.GetStartedAt()) {
		return &clusterv1.AnnounceResponse{}, nil // The proxy's report of its stop has come first.
	}
	fits := func() bool { return d.bytes-d.reports[id].bytes+r.bytes <= maxReportBytes }
	if !fits() {
		d.expire()
		if !fits() {
			return nil, errTooManyProxies
		}
	}
	d.bytes += r.bytes - d.reports[id].bytes
	d.reports[id] = r
	return &clusterv1.AnnounceResponse{}, nil
}

func (d *Discovery) expire() {
	for id, r := range d.reports {
		if time.Since(r.at) > reportTTL {
			d.bytes -= r.bytes
			delete(d.reports, id)
		}
	}
}
