package route

import (
	"context"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// viewLife is how long a view is used for further routes.
const viewLife = 100 * time.Millisecond

// The kinds of routes, as a report names them.
const (
	RoutesAuto   = clusterv1.ClassicRoutes_CLASSIC_ROUTES_UNSPECIFIED
	RoutesShared = clusterv1.ClassicRoutes_CLASSIC_ROUTES_SHARED
	RoutesLocal  = clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL

	routesUpgraded = clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL_AFTER_UPGRADE
)

// MasterInfo is what the last master of a broker group has said of itself.
type MasterInfo struct {
	Address, BrokerName string
	NodeID              int64
	SharesRoutes        bool
}

// describeMaster asks the master that a poll has found for its facts, unless they are known. After a failure the next
// poll asks again.
func (b *Broker) describeMaster(ctx context.Context, addr string) {
	if known := b.found.master.Load(); known != nil && known.Address == addr && b.Up() {
		return
	}
	admin, err := b.storage.Admin(addr)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ShortTimeout)
	defer cancel()
	if st, err := admin.Status(ctx); err == nil {
		b.found.master.Store(&MasterInfo{
			Address: addr, BrokerName: st.GetBrokerName(), NodeID: st.GetNodeId(),
			SharesRoutes: len(st.GetEpochs()) > 0 && epochs.HasSharedRoutes(st.GetEpochs()[0].GetId()),
		})
	}
}

// isGroupOf reports whether a storage, which may be nil, belongs to the broker group, and whether it is its master.
func (b *Broker) isGroupOf(storage *clusterv1.Node) (belongs, isMaster bool) {
	m := b.found.master.Load()
	belongs = storage != nil && m != nil && m.BrokerName == storage.GetBrokerName()
	return belongs, belongs && b.Up() && m.NodeID == storage.GetNodeId()
}

// IsBesideMaster reports whether the storage in this process is a master now. The last poll may be older than a
// promotion that an operator has made right before a stop.
func (a *Announcer) IsBesideMaster(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, ShortTimeout)
	defer cancel()
	for _, b := range a.Cluster.brokers {
		known := b.found.master.Load()
		if _, was := b.isGroupOf(a.Node); was && known != nil {
			addr, err := b.storage.FindMaster(ctx)
			return err == nil && addr == known.Address
		}
	}
	return false
}

// OwnGroupIsDown reports whether the proxy is part of a broker whose group has no master.
func (a *Announcer) OwnGroupIsDown() bool {
	for _, b := range a.Cluster.brokers {
		if belongs, _ := b.isGroupOf(a.Node); belongs {
			return b.Down()
		}
	}
	return false
}

// routesInForce resolves RoutesAuto. One older broker group keeps the routes of the whole cluster local. While a group
// has had no master since this proxy started, the proxy does what the others do.
func (a *Announcer) routesInForce() clusterv1.ClassicRoutes {
	if a.Routes != RoutesAuto {
		return a.Routes
	}
	knowsAll := true
	for _, b := range a.Cluster.brokers {
		m := b.found.master.Load()
		if m != nil && !m.SharesRoutes {
			return routesUpgraded
		}
		knowsAll = knowsAll && m != nil
	}
	if knowsAll || a.directory.has(peers.Shares) {
		return RoutesShared
	}
	return RoutesAuto
}

// mayShare reports whether the proxy needs the reports of the others.
func (a *Announcer) mayShare() bool {
	routes := a.routesInForce()
	return routes == RoutesShared || routes == RoutesAuto
}

type datedView struct {
	*peers.View
	at       time.Time
	draining bool
}

// View returns what the proxy knows of all proxies. Right after the start it waits a moment for their reports.
func (a *Announcer) View(ctx context.Context) *peers.View {
	for ctx.Err() == nil && time.Since(a.Started) < ShortTimeout && a.mayShare() && !a.askedAll() {
		backoff.Sleep(ctx, viewLife/10)
	}
	v, draining := a.view.Load(), a.draining.Load()
	if v == nil || time.Since(v.at) >= viewLife || v.draining != draining {
		v = &datedView{peers.NewView(a.Report(), a.directory.reports()), time.Now(), draining}
		a.view.Store(v)
	}
	return v.View
}

// askedAll reports whether each config sync node was asked for its reports once.
func (a *Announcer) askedAll() bool {
	nodes := 0
	for _, b := range a.Cluster.brokers {
		nodes += len(b.Addresses.ConfigSyncs)
	}
	return int(a.asked.Load()) == nodes
}
