package route

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// goodbyeTimeout is how long a config sync node that does not answer holds up the proxy's stop.
const goodbyeTimeout = 300 * time.Millisecond

// Limit is a bound that the proxy has reached, in words for an operator.
type Limit = clusterv1.Limit

// Announcer makes a proxy known to operators: it implements DiscoveryService, and reports to the config sync nodes.
type Announcer struct {
	clusterv1.UnimplementedDiscoveryServiceServer

	// Host and Listen identify the proxy.
	Host, Listen, Version string
	Started               time.Time
	Cluster               *Cluster
	// Classic has the host:port at which classic clients reach each broker group here, where that is known.
	Classic map[string]string
	// Limits returns the limits that the proxy has lately reached; may be nil.
	Limits func() []*Limit

	draining atomic.Bool
}

// Report describes the proxy and its broker groups. The caller may change the result.
func (a *Announcer) Report() *clusterv1.Proxy {
	p := &clusterv1.Proxy{
		Host: a.Host, Listen: a.Listen, Version: a.Version, StartedAt: timestamppb.New(a.Started),
		Draining: a.draining.Load(), KnowsLiteTopics: true,
	}
	if a.Limits != nil {
		p.Limits = a.Limits()
	}
	for _, b := range a.Cluster.brokers {
		used := func(addr string) bool { return b.roster.Refusal(addr) == nil }
		p.Routes = append(p.Routes, &clusterv1.Route{
			Name: b.Name, Unnamed: b.nodes.Unnamed, ClassicAddress: a.Classic[b.Name],
			Storages: slices.Clone(b.nodes.Storages), ConfigSyncs: slices.Clone(b.nodes.ConfigSyncs),
			HasMaster: b.Up(), HasLeader: b.found.leads.Load(),
			Refused: slices.DeleteFunc(slices.Concat(b.nodes.Storages, b.nodes.ConfigSyncs), used),
		})
	}
	return p
}

// Describe implements DiscoveryService.
func (a *Announcer) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	return &clusterv1.DescribeResponse{
		Kind: clusterv1.NodeKind_NODE_KIND_PROXY, Proxies: []*clusterv1.Proxy{a.Report()},
	}, nil
}

// Run reports to each config sync node until ctx ends, and then that the proxy stops. Failures are not logged: the
// polls report a node that is away, and one of release 2 lacks the call.
func (a *Announcer) Run(ctx context.Context) error {
	ctx = tracing.Untraced(ctx)
	var all sync.WaitGroup
	for _, b := range a.Cluster.brokers {
		for _, addr := range b.nodes.ConfigSyncs {
			all.Go(func() { a.reportTo(ctx, b, addr) })
		}
	}
	all.Wait()
	return nil
}

func (a *Announcer) reportTo(ctx context.Context, b *Broker, addr string) {
	node, err := b.tables.Admin(addr)
	if err != nil {
		return
	}
	send := func(ctx context.Context, limit time.Duration, stopped bool) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		p := a.Report()
		p.Stopped = stopped
		_ = node.AnnounceProxy(ctx, p)
	}
	// The first reports come sooner, as the polls are just finding the masters.
	for pause := probeEvery / 16; backoff.Sleep(ctx, pause); pause = min(2*pause, probeEvery) {
		if b.roster.Refusal(addr) == nil { // else its cluster's operators would be led to this one
			send(ctx, probeTimeout, false)
		}
	}
	send(context.WithoutCancel(ctx), goodbyeTimeout, true)
}
