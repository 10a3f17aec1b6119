package admin

import (
	"testing"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

func TestSharedRoutesAreAdvisedOnlyWhereTheyHelp(t *testing.T) {
	proxy := func(routes clusterv1.ClassicRoutes, advertised string) ProxyStatus {
		return ProxyStatus{Up: true, Report: &clusterv1.Proxy{
			Classic: &clusterv1.ClassicAccess{Routes: routes},
			Routes:  []*clusterv1.Route{{Advertised: advertised != "", ClassicAddress: advertised}},
		}}
	}
	const upgraded = clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL_AFTER_UPGRADE
	const local = clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL
	at := func(network, advertised string) ProxyStatus {
		p := proxy(clusterv1.ClassicRoutes_CLASSIC_ROUTES_SHARED, advertised)
		p.Report.Host, p.Report.Classic.Networks = network, []string{network, "172.17.0.1/16"}
		return p
	}
	member, standby := at("10.0.0.1/24", ""), at("10.0.1.1/24", "")
	member.Report.Node = &clusterv1.Node{Address: "a", Peers: []string{"a"}}
	standby.Report.Node = &clusterv1.Node{Address: "b", Peers: []string{"a", "b"}}
	for name, tc := range map[string]struct {
		proxies []ProxyStatus
		notices int
	}{
		"upgraded":        {[]ProxyStatus{proxy(upgraded, ""), proxy(upgraded, "")}, 1},
		"one subnet":      {[]ProxyStatus{at("10.0.0.1/24", ""), at("10.0.0.2/24", "")}, 0},
		"two subnets":     {[]ProxyStatus{at("10.0.0.1/24", ""), at("10.0.1.1/24", "")}, 1},
		"both advertise":  {[]ProxyStatus{at("10.0.0.1/24", "a:1"), at("10.0.1.1/24", "b:1")}, 0},
		"a standby":       {[]ProxyStatus{member, standby}, 0},
		"one proxy":       {[]ProxyStatus{proxy(upgraded, "")}, 0},
		"a load balancer": {[]ProxyStatus{proxy(upgraded, "lb:1"), proxy(upgraded, "lb:1")}, 0},
		"the key is set":  {[]ProxyStatus{proxy(local, ""), proxy(local, "")}, 0},
	} {
		s := &Status{Proxies: tc.proxies}
		s.examineProxies()
		if len(s.Problems) != tc.notices || tc.notices > 0 && !s.Problems[0].Notice {
			t.Errorf("%s: the problems are %+v, want %d notices", name, s.Problems, tc.notices)
		}
	}
}
