package peers

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// stopReportTimeout is how long a config sync node that does not answer holds up the proxy's stop.
const stopReportTimeout = 300 * time.Millisecond

// Announcer represents this proxy among the others. It implements DiscoveryService, reports to the config sync nodes,
// and keeps the other proxies' reports.
type Announcer struct {
	clusterv1.UnimplementedDiscoveryServiceServer

	// Host and Listen identify the proxy, unless another one has both too: see ReportedHost.
	Host, Listen, Version string
	StartedAt             time.Time
	Cluster               *route.Cluster
	// ClassicAddresses has the host:port at which classic clients reach each broker group here, where that is known.
	ClassicAddresses map[string]string
	// RecentlyHitLimits returns the limits that the proxy has lately reached. It may be nil.
	RecentlyHitLimits func() []*clusterv1.Limit
	// HasAdvertisedAddress reports whether a broker group's classic address is from classic.advertise.
	HasAdvertisedAddress func(broker string) bool
	// RouteMode is the key classic.routes.
	RouteMode clusterv1.ClassicRoutes
	// InProcessStorageNode is the storage in this process. It is nil if the proxy is a separate service.
	InProcessStorageNode *clusterv1.Node
	// Settings are those that must be equal on the brokers of a group. It is nil if the proxy is a separate service.
	Settings *clusterv1.GroupSettings
	// CheckReady is the proxy's health check.
	CheckReady func(context.Context) error
	// DescribeClassicPorts describes the classic ports and their clients. It is called once a second.
	DescribeClassicPorts func() *clusterv1.ClassicAccess
	// RightsMode is the proxy's rights.mode.
	RightsMode string
	// ExpiringCertificates returns the expiring certificates of the proxy. It may be nil.
	ExpiringCertificates func() []*clusterv1.ExpiringCertificate
	// ReportUsage answers a question about the proxy's clients.
	ReportUsage func(*clusterv1.UsageQuery) *clusterv1.UsageReport

	log                *slog.Logger
	network            *network.Network
	hostAddress        atomic.Pointer[string]
	draining           atomic.Bool
	stopBegun          chan struct{}
	cachedClassicPorts atomic.Pointer[clusterv1.ClassicAccess] // It is the last result of DescribeClassicPorts.
	peerReports        reportCache
	registries         []*registry
	cachedView         atomic.Pointer[datedView]
	// WatchForCutOff sets these three.
	cutOffFromMaster, isolated, hearsNoPeer atomic.Bool
}

// NewAnnouncer makes an announcer. The caller sets the other exported fields before it is used.
func NewAnnouncer(c *route.Cluster, n *network.Network, log *slog.Logger) *Announcer {
	a := &Announcer{Cluster: c, network: n, log: log, stopBegun: make(chan struct{}), registries: registriesOf(c)}
	for _, r := range a.registries {
		r.lacksReport = func(ctx context.Context) bool { // A twin's report may have taken its place.
			before := a.ReportedHost()
			a.refreshPeerReports(ctx, r)
			return a.ReportedHost() == before
		}
	}
	return a
}

// BeginStop takes the proxy out of the shared routes, and tells the other proxies at once. It waits a moment for their
// latest reports, as its successor may have only just started. It is called once.
func (a *Announcer) BeginStop(ctx context.Context) {
	a.draining.Store(true)
	close(a.stopBegun)
	ctx, cancel := context.WithTimeout(tracing.Untraced(ctx), stopReportTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, r := range a.chooseSources() {
		calls.Go(func() { a.refreshPeerReports(ctx, r) })
	}
	calls.Wait()
}

// CheckServing is like CheckReady, but also fails once BeginStop was called.
func (a *Announcer) CheckServing(ctx context.Context) error {
	if a.draining.Load() {
		return grpcx.ErrDraining
	}
	return a.CheckReady(ctx)
}

// CheckAccepted fails while most of the config sync nodes that answer refuse this proxy's credentials. Its polls need
// none, so nothing else would show that before a send fails.
func (a *Announcer) CheckAccepted() (refusal error) {
	balance := 0
	for _, r := range a.registries {
		if s := r.state(); s.refusal != nil {
			balance, refusal = balance-1, s.refusal
		} else if s.lastAnswer != nil {
			balance++
		}
	}
	if balance >= 0 {
		return nil
	}
	return refusal
}

// SharesRoutes reports whether the proxy gives shared routes.
func (a *Announcer) SharesRoutes() bool { return a.effectiveRouteMode() == RoutesShared }

// OwnReport describes the proxy and its broker groups. The caller may change the result.
func (a *Announcer) OwnReport() *clusterv1.Proxy {
	p := &clusterv1.Proxy{
		Host: a.ReportedHost(), Listen: a.Listen, Version: a.Version, StartedAt: timestamppb.New(a.StartedAt),
		Draining: a.draining.Load(), RightsMode: a.RightsMode, Settings: proto.CloneOf(a.Settings),
		Classic: proto.CloneOf(a.cachedClassicPorts.Load()), Node: proto.CloneOf(a.InProcessStorageNode),
		ServesUsage:     true,
		KnowsLiteTopics: true, // Version 0.9.0 reads it.
	}
	if p.Classic != nil {
		p.Classic.Routes, p.Classic.Ready = a.effectiveRouteMode(), a.CheckReady(context.Background()) == nil
	}
	if a.ExpiringCertificates != nil {
		p.ExpiringCertificates = a.ExpiringCertificates()
	}
	if a.RecentlyHitLimits != nil {
		p.Limits = a.RecentlyHitLimits()
	}
	for _, b := range a.Cluster.Brokers() {
		_, isMaster := roleInGroup(b, a.InProcessStorageNode)
		if isMaster {
			p.Node.Master = true
		}
		r := b.RouteReport()
		r.BesideMaster, r.Advertised, r.ClassicAddress = isMaster, a.HasAdvertisedAddress(b.Name),
			a.ClassicAddresses[b.Name]
		p.Routes = append(p.Routes, r)
	}
	return p
}

// Describe implements DiscoveryService.
func (a *Announcer) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	return &clusterv1.DescribeResponse{
		Kind: clusterv1.NodeKind_NODE_KIND_PROXY, Proxies: []*clusterv1.Proxy{a.OwnReport()},
	}, nil
}

// Run reports to each config sync node until ctx ends, and then reports that the proxy stops. Failures are not logged:
// the polls report a node that is away.
func (a *Announcer) Run(ctx context.Context) error {
	ctx = tracing.Untraced(ctx)
	a.cachedClassicPorts.Store(a.DescribeClassicPorts())
	var all sync.WaitGroup
	all.Go(func() {
		for backoff.Sleep(ctx, route.PollInterval) {
			a.cachedClassicPorts.Store(a.DescribeClassicPorts())
		}
	})
	all.Go(func() {
		for backoff.Sleep(ctx, route.PollInterval/2) {
			a.askOverdueProxies(ctx)
		}
	})
	a.keepReporting(ctx)
	a.reportStop(context.WithoutCancel(ctx))
	all.Wait()
	return nil
}

// keepReporting starts a round of calls about once a second. A node that still owes an answer misses the round.
func (a *Announcer) keepReporting(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	var report *clusterv1.Proxy
	var refusal error
	stopBegun := a.stopBegun
	// The first reports come sooner, as the polls are just finding the masters.
	for pause := route.PollInterval / 16; ; pause = min(2*pause, route.HeartbeatInterval) {
		select {
		case <-time.After(pause):
		case <-stopBegun: // The next reports come sooner again, as the other proxies may be stopping too.
			stopBegun, pause = nil, route.PollInterval/16
		case <-ctx.Done():
			return
		}
		before := refusal
		if refusal = a.CheckAccepted(); refusal != nil && before == nil {
			a.log.Warn("the nodes refuse this proxy, so it is not ready", slog.Any("error", refusal))
		}
		if now := a.OwnReport(); !proto.Equal(now, report) {
			report = now
		}
		a.startRound(ctx, report, &calls)
	}
}

func (a *Announcer) startRound(ctx context.Context, report *clusterv1.Proxy, calls *sync.WaitGroup) {
	sources := a.chooseSources()
	for _, r := range a.registries {
		// A node of another cluster would lead its operators to this proxy.
		if !r.isMember() || !r.beginRound() {
			continue
		}
		calls.Go(func() {
			r.announce(ctx, report)
			if r.state().lastAnswer != nil && r.servesUsage.CompareAndSwap(false, true) {
				calls.Go(func() { a.serveUsage(ctx, r) })
			}
			isSource := slices.Contains(sources, r)
			if isSource {
				a.refreshPeerReports(ctx, r)
			}
			if a.draining.Load() && !report.GetDraining() { // The node may have missed the round that tells of the stop.
				r.announce(ctx, a.OwnReport())
			}
			r.endRound(isSource)
		})
	}
}

func (a *Announcer) reportStop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopReportTimeout)
	defer cancel()
	report := a.OwnReport()
	report.Stopped = true
	var calls sync.WaitGroup
	for _, r := range a.registries {
		calls.Go(func() { r.announce(ctx, report) })
	}
	calls.Wait()
}

// refreshPeerReports takes the reports of the other proxies from a config sync node.
func (a *Announcer) refreshPeerReports(ctx context.Context, from *registry) {
	reports, _ := from.fetch(ctx, route.PollTimeout) // The polls log a node that is away.
	for _, r := range reports {
		switch p := r.report; {
		case p.GetListen() != a.Listen:
			a.peerReports.recordDated(r)
		case p.GetHost() == a.ReportedHost():
			a.giveWayToTwin(r)
		case p.GetHost() != a.Host || !p.GetStartedAt().AsTime().Equal(a.StartedAt):
			a.peerReports.recordDated(r) // It is not this proxy's report under its former name.
		}
	}
}
