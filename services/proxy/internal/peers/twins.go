package peers

import (
	"net/netip"
	"slices"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// All versions identify a proxy by its host and its listen address. Cloned machines have both in common, and their
// proxies would count as one. So a proxy that meets such a twin reports one of its IP addresses as its host.

// ReportedHost returns the name of this proxy's machine, or the IP address that has replaced it.
func (a *Announcer) ReportedHost() string {
	if ip := a.hostAddress.Load(); ip != nil {
		return *ip
	}
	return a.Host
}

// giveWayToTwin looks at a report that has this proxy's identity.
func (a *Announcer) giveWayToTwin(r datedReport) {
	if !r.at.After(a.StartedAt) { // It is from this proxy's predecessor, whose addresses may differ.
		return
	}
	if ip := addressApartFrom(r.report, a.OwnReport()); ip != "" && a.hostAddress.CompareAndSwap(nil, &ip) {
		a.log.Info("another machine has the same host name, so this proxy is listed by its IP address",
			"host", a.Host, "address", ip)
	}
}

// addressApartFrom returns the IP address by which a proxy differs from its twin, or "" if it keeps its name. The
// proxy that has started first keeps it, unless its twin has another version, which may not know this rule.
func addressApartFrom(twin, own *clusterv1.Proxy) string {
	listen, err := netip.ParseAddrPort(own.GetListen())
	if err != nil || !listen.Addr().IsUnspecified() && !listen.Addr().IsLoopback() || twin.GetStopped() {
		return ""
	}
	order := twin.GetStartedAt().AsTime().Compare(own.GetStartedAt().AsTime())
	if order == 0 || order > 0 && twin.GetVersion() == own.GetVersion() {
		return ""
	}
	for _, text := range own.GetClassic().GetNetworks() {
		network, err := netip.ParsePrefix(text)
		if err == nil && !slices.Contains(twin.GetClassic().GetNetworks(), text) {
			return network.Addr().String()
		}
	}
	return ""
}
