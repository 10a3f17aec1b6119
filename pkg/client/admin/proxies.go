package admin

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/human"
)

// proxySilence is the age from which a proxy's report says that the proxy is gone. It reports every second.
const proxySilence = 5 * time.Second

// ProxyStatus is a proxy, as it last reported to a config sync node or answered at a given address.
type ProxyStatus struct {
	// Address is where it listens, with its machine's name where it listens on all interfaces.
	Address string
	// Up is false when its reports have ceased without an orderly stop.
	Up bool
	// Report has its version, its broker groups and what it finds of them, and the report's age.
	Report *clusterv1.Proxy
}

// newestReports returns the latest report of each proxy that was not stopped, by address.
func newestReports(all []*clusterv1.Proxy) []*clusterv1.Proxy {
	which := func(a, b *clusterv1.Proxy) int {
		return cmp.Or(cmp.Compare(a.GetHost(), b.GetHost()), cmp.Compare(a.GetListen(), b.GetListen()))
	}
	running := func(p *clusterv1.Proxy) int { return slices.Index([]bool{p.GetStopped(), true}, true) }
	all = slices.Clone(all)
	slices.SortFunc(all, func(a, b *clusterv1.Proxy) int {
		return cmp.Or(which(a, b), b.GetStartedAt().AsTime().Compare(a.GetStartedAt().AsTime()),
			cmp.Compare(running(a), running(b)), cmp.Compare(a.GetAge().AsDuration(), b.GetAge().AsDuration()))
	})
	all = slices.CompactFunc(all, func(a, b *clusterv1.Proxy) bool { return which(a, b) == 0 })
	return slices.DeleteFunc(all, (*clusterv1.Proxy).GetStopped)
}

func proxyStatus(report *clusterv1.Proxy) ProxyStatus {
	p := ProxyStatus{Address: report.GetListen(), Up: report.GetAge().AsDuration() <= proxySilence, Report: report}
	if host, port, err := net.SplitHostPort(p.Address); err == nil && everywhere(host) {
		p.Address = net.JoinHostPort(report.GetHost(), port)
	}
	return p
}

// Routes are the names of the broker groups that the proxy lists.
func (p ProxyStatus) Routes() (names []string) {
	for _, r := range p.Report.GetRoutes() {
		names = append(names, r.GetName())
	}
	return names
}

// examineProxies adds the problems of the proxies. What a broker group lacks for all is that group's problem.
func (s *Status) examineProxies() {
	var first *ProxyStatus
	for i, p := range s.Proxies {
		if !p.Up {
			s.finding(proxyDown, "PROXY_DOWN", "", p.Address,
				"the proxy has not reported for "+human.Duration(p.Report.GetAge().AsDuration()),
				"start it, or let it reach the config sync nodes; one that is gone for good is forgotten after 2 minutes")
			continue
		}
		if first = cmp.Or(first, &s.Proxies[i]); !slices.Equal(first.Routes(), p.Routes()) {
			s.fault("PROXY_ROUTES_DIFFER", "", p.Address, fmt.Sprintf("the proxy lists %s, and %s lists %s",
				strings.Join(p.Routes(), ", "), first.Address, strings.Join(first.Routes(), ", ")),
				"give all proxies the same `storages` and `configsyncs`: else consumers miss messages, and FIFO order breaks")
		}
		for _, l := range p.Report.GetLimits() {
			s.fault("PROXY_AT_LIMIT", "", p.Address, l.GetProblem(), l.GetRemedy())
		}
		for _, r := range p.Report.GetRoutes() {
			s.examineRoute(p, r)
		}
	}
	s.adviseOnRoutes()
}

// examineSilentProxies adds the given proxies that do not answer, if no proxy is known. A proxy that was stopped in
// order has no report, so nothing else would show that applications have no way in.
func (s *Status) examineSilentProxies(addresses []string) {
	if len(s.Proxies) > 0 {
		return
	}
	for _, addr := range addresses {
		s.finding(proxyDown, "PROXY_DOWN",
			"", addr, "the proxy does not answer", "start it; its log says why it has ended")
	}
}

func (s *Status) examineRoute(p ProxyStatus, r *clusterv1.Route) {
	i := slices.IndexFunc(s.Brokers, func(b BrokerStatus) bool {
		return b.Name == r.GetName() || r.GetUnnamed() && len(s.Brokers) == 1
	})
	if i < 0 {
		return
	}
	s.examineListedNodes(&s.Brokers[i], p, r)
	const remedy = "wait a few seconds after a failover; else check the proxy's `storages`, `configsyncs` and " +
		"`brokerTls`, and read its log"
	switch b := s.Brokers[i]; {
	case len(r.GetRefused()) > 0:
		s.fault("PROXY_REFUSES_NODES",
			b.Name, p.Address, "the proxy does not use "+strings.Join(r.GetRefused(), ", ")+", listed for this group",
			"list each node under its own broker group, as NAME/host:port, and check that DNS leads its name to it. "+
				"A standby is also refused in a drill, and with another log after a restore (UNRELATED_LOG)")
	case b.Master != "" && !r.GetHasMaster():
		s.finding(peerEffect, "PROXY_MISSES_MASTER",
			b.Name, p.Address, "the proxy does not reach the master "+b.Master, remedy)
	case b.Leader != "" && !r.GetHasLeader():
		s.finding(peerEffect, "PROXY_MISSES_CONFIG_MASTER",
			b.Name, p.Address, "the proxy does not reach the leading config sync node "+b.Leader, remedy)
	}
}
