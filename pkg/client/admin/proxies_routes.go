package admin

import (
	"net/netip"
	"slices"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// adviseOnRoutes adds a notice where proxies name themselves to classic clients although no setting asks for that.
func (s *Status) adviseOnRoutes() {
	if from, to, found := findProxiesApart(s.Proxies); found {
		text := "the proxy " + from + " cannot send classic clients to " + to + ", which is in another subnet; " +
			"their sends can fail while a proxy restarts"
		s.AddNotices(Problem{
			Code: "ROUTES_LACK_ADDRESSES", Summary: text, Reason: text,
			Remedy: "on each proxy, set `classic.advertise` (`proxy.classic.advertise` in a broker) to the host:port at " +
				"which clients reach it; or set `classic.routes: local`",
		})
	}
	if wouldGainBySharedRoutes(s.Proxies) {
		const text = "each proxy names itself to classic clients, as the cluster was created by version 0.5.0 or older; " +
			"their sends can fail while that proxy restarts"
		s.AddNotices(Problem{
			Code: "ROUTES_ARE_LOCAL", Summary: text, Reason: text,
			Remedy: "if classic clients can reach every proxy, set `classic.routes: shared` on all proxies " +
				"(`proxy.classic.routes` in a broker); else set it to `local`",
		})
	}
}

// wouldGainBySharedRoutes reports whether a proxy that lacks the key classic.routes could send its clients to another
// one.
func wouldGainBySharedRoutes(proxies []ProxyStatus) bool {
	isBalanced := func(a, b *clusterv1.Route) bool {
		return a.GetAdvertised() && a.GetClassicAddress() == b.GetClassicAddress()
	}
	for _, p := range proxies {
		couldSucceed := func(other ProxyStatus) bool {
			return other.Report != p.Report && (other.Report.GetNode() == nil) == (p.Report.GetNode() == nil) &&
				!slices.EqualFunc(p.Report.GetRoutes(), other.Report.GetRoutes(), isBalanced)
		}
		if p.Report.GetClassic().GetRoutes() == clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL_AFTER_UPGRADE &&
			slices.ContainsFunc(proxies, couldSucceed) {
			return true
		}
	}
	return false
}

// findProxiesApart returns two proxies that would name each other if they had advertised addresses.
func findProxiesApart(proxies []ProxyStatus) (from, to string, found bool) {
	proxies = slices.DeleteFunc(slices.Clone(proxies), func(p ProxyStatus) bool {
		return !p.Up || p.Report.GetClassic().GetRoutes() != clusterv1.ClassicRoutes_CLASSIC_ROUTES_SHARED
	})
	for _, p := range proxies {
		if slices.ContainsFunc(p.Report.GetRoutes(), (*clusterv1.Route).GetAdvertised) {
			continue
		}
		for _, other := range proxies {
			if a, b := p.Report, other.Report; a.GetHost() != b.GetHost() && arePeers(a, b) && !shareSubnet(a, b) {
				return p.Address, other.Address, true
			}
		}
	}
	return "", "", false
}

// arePeers reports whether both proxies are separate, or are part of brokers that list each other, as no standby is.
func arePeers(a, b *clusterv1.Proxy) bool {
	x, y := a.GetNode(), b.GetNode()
	return x == nil && y == nil ||
		slices.Contains(x.GetPeers(), y.GetAddress()) && slices.Contains(y.GetPeers(), x.GetAddress())
}

// shareSubnet does not count an address that both machines have, such as the address of a bridge for containers.
func shareSubnet(a, b *clusterv1.Proxy) bool {
	for _, here := range a.GetClassic().GetNetworks() {
		network, _ := netip.ParsePrefix(here) // The zero prefix contains nothing.
		for _, there := range b.GetClassic().GetNetworks() {
			if other, err := netip.ParsePrefix(there); err == nil && here != there && network.Contains(other.Addr()) {
				return true
			}
		}
	}
	return false
}
