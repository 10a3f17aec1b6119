package route

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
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
	// Advertises reports whether a broker group's address in Classic is from classic.advertise.
	Advertises func(broker string) bool
	// Routes is the key classic.routes.
	Routes clusterv1.ClassicRoutes
	// Node is the storage in this process; nil: the proxy is separate.
	Node *clusterv1.Node
	// Ready is the proxy's health check.
	Ready func(context.Context) error
	// Survey describes the classic ports and their clients. It is called once a second.
	Survey func() *clusterv1.ClassicAccess
	// Certificates returns the expiring certificates of the proxy; may be nil.
	Certificates func() []*clusterv1.ExpiringCertificate

	draining  atomic.Bool
	stopBegun chan struct{}
	access    atomic.Pointer[clusterv1.ClassicAccess] // the last result of Survey
	directory directory
	asked     atomic.Int32 // see askedAll
	view      atomic.Pointer[datedView]
}

// NewAnnouncer makes an announcer. The caller sets the other exported fields before it is used.
func NewAnnouncer(c *Cluster) *Announcer {
	return &Announcer{Cluster: c, stopBegun: make(chan struct{})}
}

// BeginStop takes the proxy out of the shared routes, and tells the other proxies at once. It waits a moment for their
// latest reports, as its successor may have only just started. It is called once.
func (a *Announcer) BeginStop(ctx context.Context) {
	a.draining.Store(true)
	close(a.stopBegun)
	ctx, cancel := context.WithTimeout(tracing.Untraced(ctx), goodbyeTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, b := range a.Cluster.brokers {
		for _, addr := range b.Addresses.ConfigSyncs {
			if b.roster.Refusal(addr) == nil {
				calls.Go(func() { a.learnFrom(ctx, b, addr) })
			}
		}
	}
	calls.Wait()
}

// Stopping reports whether BeginStop was called.
func (a *Announcer) Stopping() bool { return a.draining.Load() }

// Shares reports whether the proxy gives shared routes.
func (a *Announcer) Shares() bool { return a.routesInForce() == RoutesShared }

// Report describes the proxy and its broker groups. The caller may change the result.
func (a *Announcer) Report() *clusterv1.Proxy {
	p := &clusterv1.Proxy{
		Host: a.Host, Listen: a.Listen, Version: a.Version, StartedAt: timestamppb.New(a.Started),
		Draining: a.draining.Load(), KnowsLiteTopics: true,
		Classic: proto.CloneOf(a.access.Load()), Node: proto.CloneOf(a.Node),
	}
	if p.Classic != nil {
		p.Classic.Routes, p.Classic.Ready = a.routesInForce(), a.Ready(context.Background()) == nil
	}
	if a.Certificates != nil {
		p.ExpiringCertificates = a.Certificates()
	}
	if a.Limits != nil {
		p.Limits = a.Limits()
	}
	for _, b := range a.Cluster.brokers {
		used := func(addr string) bool { return b.roster.Refusal(addr) == nil }
		_, isMaster := b.isGroupOf(a.Node)
		if isMaster {
			p.Node.Master = true
		}
		p.Routes = append(p.Routes, &clusterv1.Route{
			BesideMaster: isMaster, Advertised: a.Advertises(b.Name),
			Name: b.Name, Unnamed: b.Addresses.Unnamed, ClassicAddress: a.Classic[b.Name],
			Storages: slices.Clone(b.Addresses.Storages), ConfigSyncs: slices.Clone(b.Addresses.ConfigSyncs),
			HasMaster: b.Up(), HasLeader: b.found.leads.Load(),
			Refused: slices.DeleteFunc(slices.Concat(b.Addresses.Storages, b.Addresses.ConfigSyncs), used),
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
	a.access.Store(a.Survey())
	var all sync.WaitGroup
	all.Go(func() {
		for backoff.Sleep(ctx, PollInterval) {
			a.access.Store(a.Survey())
		}
	})
	all.Go(func() {
		for backoff.Sleep(ctx, PollInterval/2) {
			a.askOverdue(ctx)
		}
	})
	for _, b := range a.Cluster.brokers {
		for _, addr := range b.Addresses.ConfigSyncs {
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
	noteAsked, stopBegun := sync.OnceFunc(func() { a.asked.Add(1) }), a.stopBegun
	// The first reports come sooner, as the polls are just finding the masters.
	for pause := PollInterval / 16; ; pause = min(2*pause, HeartbeatInterval) {
		select {
		case <-time.After(pause):
		case <-stopBegun: // The next reports come sooner again, as the other proxies may be stopping too.
			stopBegun, pause = nil, PollInterval/16
		case <-ctx.Done():
			send(context.WithoutCancel(ctx), goodbyeTimeout, true)
			return
		}
		if b.roster.Refusal(addr) == nil { // else its cluster's operators would be led to this one
			send(ctx, PollTimeout, false)
			a.learnFrom(ctx, b, addr)
		}
		noteAsked()
	}
}

// learnFrom takes the reports of the other proxies from a config sync node, and that node's claim.
func (a *Announcer) learnFrom(ctx context.Context, b *Broker, addr string) {
	conn, err := a.Cluster.conns.Get(addr)
	if err != nil || !a.mayShare() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, PollTimeout)
	defer cancel()
	asked := time.Now()
	resp, err := clusterv1.NewDiscoveryServiceClient(conn).Describe(ctx, &clusterv1.DescribeRequest{})
	if err != nil {
		return // The polls report a node that is away.
	}
	node := resp.GetNode()
	b.found.configSyncs.note(addr, claim{node.GetMaster(), node.GetLogId(), node.GetStartedAt().AsTime()})
	for _, p := range resp.GetProxies() {
		if p.GetHost() != a.Host || p.GetListen() != a.Listen {
			a.directory.note(p, asked)
		}
	}
}
