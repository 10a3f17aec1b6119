package peers

import (
	"context"
	"slices"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// viewCacheTime is how long a view is used for further routes.
const viewCacheTime = 100 * time.Millisecond

// The kinds of routes, as a report names them.
const (
	RoutesAuto   = clusterv1.ClassicRoutes_CLASSIC_ROUTES_UNSPECIFIED
	RoutesShared = clusterv1.ClassicRoutes_CLASSIC_ROUTES_SHARED
	RoutesLocal  = clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL

	routesLocalAfterUpgrade = clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL_AFTER_UPGRADE
)

// roleInGroup reports whether a storage, which may be nil, belongs to the broker group, and whether it is its master.
func roleInGroup(b *route.Broker, storage *clusterv1.Node) (belongs, isMaster bool) {
	m := b.LastMaster()
	belongs = storage != nil && m != nil && m.BrokerName == storage.GetBrokerName()
	return belongs, belongs && b.Up() && m.NodeID == storage.GetNodeId()
}

// LocalNodeIsMaster reports whether the storage in this process is a master now. The last poll may be older than a
// promotion that an operator has made right before a stop.
func (a *Announcer) LocalNodeIsMaster(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, route.ShortTimeout)
	defer cancel()
	for _, b := range a.Cluster.Brokers() {
		known := b.LastMaster()
		if _, was := roleInGroup(b, a.InProcessStorageNode); was && known != nil {
			addr, err := b.StorageClient().FindMaster(ctx)
			return err == nil && addr == known.Address
		}
	}
	return false
}

// OwnGroupIsDown reports whether the proxy is part of a broker whose group has no master.
func (a *Announcer) OwnGroupIsDown() bool {
	for _, b := range a.Cluster.Brokers() {
		if belongs, _ := roleInGroup(b, a.InProcessStorageNode); belongs {
			return b.Down()
		}
	}
	return false
}

// effectiveRouteMode resolves RoutesAuto. One older broker group keeps the routes of the whole cluster local. While a
// group has had no master since this proxy started, the proxy does what the others do.
func (a *Announcer) effectiveRouteMode() clusterv1.ClassicRoutes {
	var masters []*route.MasterInfo
	for _, b := range a.Cluster.Brokers() {
		masters = append(masters, b.LastMaster())
	}
	return a.routeModeForMasters(masters)
}

func (a *Announcer) routeModeForMasters(masters []*route.MasterInfo) clusterv1.ClassicRoutes {
	if a.RouteMode != RoutesAuto {
		return a.RouteMode
	}
	knowsAll := true
	for _, m := range masters {
		if m != nil && !m.LogDefaultsToSharedRoutes {
			return routesLocalAfterUpgrade
		}
		knowsAll = knowsAll && m != nil
	}
	if knowsAll || a.peerReports.anyLiveReportMatches(sharesRoutes) {
		return RoutesShared
	}
	return RoutesAuto
}

// needsPeerReports reports whether the proxy needs the reports of the others.
func (a *Announcer) needsPeerReports() bool {
	routes := a.effectiveRouteMode()
	return routes == RoutesShared || routes == RoutesAuto
}

type datedView struct {
	*View
	at                 time.Time
	builtWhileDraining bool
}

// View returns what the proxy knows of all proxies. Right after the start it waits a moment for their reports.
func (a *Announcer) View(ctx context.Context) *View {
	for ctx.Err() == nil && time.Since(a.StartedAt) < route.ShortTimeout && a.needsPeerReports() &&
		!a.askedAllConfigSyncs() {
		backoff.Sleep(ctx, viewCacheTime/10)
	}
	v, draining := a.cachedView.Load(), a.draining.Load()
	if v == nil || time.Since(v.at) >= viewCacheTime || v.builtWhileDraining != draining {
		v = &datedView{NewView(a.OwnReport(), a.peerReports.reports()), time.Now(), draining}
		a.cachedView.Store(v)
	}
	return v.View
}

// askedAllConfigSyncs reports whether no config sync node may have reports that this proxy has yet to ask for.
func (a *Announcer) askedAllConfigSyncs() bool {
	return !slices.ContainsFunc(a.registries, func(r *registry) bool { return r.isMember() && !r.state().surveyed })
}
