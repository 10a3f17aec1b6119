package peers

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// WatchSuccessor is for a stopping proxy with local routes. It looks for a proxy that classic clients reach at other
// addresses. Until ctx ends it calls handOver with these addresses by broker group, or with nil while there is none.
func (a *Announcer) WatchSuccessor(ctx context.Context, handOver func(map[string]string)) {
	draw := rand.Int()
	for ctx = tracing.Untraced(ctx); ctx.Err() == nil; backoff.Sleep(ctx, route.PollInterval) {
		if reports, ok := a.fetchAllReports(ctx); ok {
			handOver(successorAddresses(a.OwnReport(), reports, draw))
		}
	}
}

// successorAddresses returns the classic addresses of a proxy that can take this proxy's clients, or nil. The random
// number draw chooses among several proxies.
func successorAddresses(own *clusterv1.Proxy, reports []*clusterv1.Proxy, draw int) map[string]string {
	reports = slices.DeleteFunc(slices.Clone(reports), func(p *clusterv1.Proxy) bool { return !canTakeOver(p, own) })
	if len(reports) == 0 {
		return nil
	}
	slices.SortFunc(reports, func(a, b *clusterv1.Proxy) int {
		return a.GetStartedAt().AsTime().Compare(b.GetStartedAt().AsTime())
	})
	addresses := map[string]string{}
	for _, r := range reports[draw%len(reports)].GetRoutes() {
		addresses[r.GetName()] = r.GetClassicAddress()
	}
	return addresses
}

// canTakeOver reports whether p keeps running, and serves each broker group of this proxy equally well at another
// address. Both must know their addresses: else clients may come through a balancer, and not reach p.
func canTakeOver(p, own *clusterv1.Proxy) bool {
	serves := func(mine, its *clusterv1.Route) bool {
		from, to := mine.GetClassicAddress(), its.GetClassicAddress()
		ip, _ := netip.ParseAddrPort(to)
		return mine.GetName() == its.GetName() && from != "" && to != "" && from != to &&
			(its.GetHasMaster() || !mine.GetHasMaster()) && (!ip.Addr().IsLoopback() || p.GetHost() == own.GetHost())
	}
	return isRunning(p) && slices.EqualFunc(own.GetRoutes(), p.GetRoutes(), serves)
}

// isRunning reports whether a report is current, and its proxy is not about to stop.
func isRunning(p *clusterv1.Proxy) bool {
	return !p.GetStopped() && !p.GetDraining() && p.GetAge().AsDuration() < 3*route.PollInterval
}
