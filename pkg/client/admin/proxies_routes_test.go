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
	old := proxy(upgraded, "")
	old.Report.Classic = nil
	for name, tc := range map[string]struct {
		proxies []ProxyStatus
		notices int
	}{
		"upgraded":        {[]ProxyStatus{proxy(upgraded, ""), proxy(upgraded, "")}, 1},
		"one proxy":       {[]ProxyStatus{proxy(upgraded, "")}, 0},
		"half upgraded":   {[]ProxyStatus{proxy(upgraded, ""), old}, 0},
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
