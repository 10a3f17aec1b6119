package peers

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// proxiesOfGroups returns separate proxies that have a port for each broker group.
func proxiesOfGroups(proxies, groups int) (all []*report) {
	for n := range proxies {
		p := separate(n + 1)
		p.Routes, p.Classic.SpreadsBrokerGroups = nil, true
		for g := range groups {
			p.Routes = append(p.Routes, &clusterv1.Route{Name: fmt.Sprint(g), HasMaster: true})
			listen(9000+g, fmt.Sprint(g), p)
		}
		all = append(all, p)
	}
	return all
}

func addressOfGroup(proxy, group int) string { return fmt.Sprintf("10.0.0.%d:%d", proxy+1, 9000+group) }

func clientIP(n byte) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, n}) }

// agreedRoute returns the index of the proxy that all proxies name to a client, for each broker group.
func agreedRoute(t *testing.T, all []*report, client byte) (route []int) {
	t.Helper()
	for i, p := range all {
		view := NewView(p, slices.Delete(slices.Clone(all), i, i+1))
		c := Client{RemoteIP: clientIP(client), LocalAddr: netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:8081", i+1))}
		var named []int
		for g, r := range p.GetRoutes() {
			at := netip.MustParseAddrPort(view.ChooseProxy(c, r.GetName(), addressOfGroup(i, g)).Address)
			named = append(named, int(at.Addr().As4()[3])-1)
		}
		if i > 0 && !slices.Equal(named, route) {
			t.Fatalf("client %d gets the routes %v and %v", client, route, named)
		}
		route = named
	}
	return route
}

func TestTheBrokerGroupsOfAClientAreSpreadEvenly(t *testing.T) {
	for _, size := range [][2]int{{2, 2}, {2, 3}, {3, 2}, {3, 4}, {6, 5}, {6, 20}} {
		for client := range byte(40) {
			counts := make([]int, size[0])
			for _, proxy := range agreedRoute(t, proxiesOfGroups(size[0], size[1]), client) {
				counts[proxy]++
			}
			if slices.Max(counts) > slices.Min(counts)+1 {
				t.Fatalf("the proxies have %v broker groups of client %d", counts, client)
			}
		}
	}
}

func TestMostBrokerGroupsStayWhenAnotherProxyLeaves(t *testing.T) {
	stayed, moved := 0, 0
	for client := range byte(20) {
		all := proxiesOfGroups(6, 20)
		before := agreedRoute(t, all, client)
		all[0].Draining = true
		for g, proxy := range agreedRoute(t, all, client) {
			if proxy == before[g] {
				stayed++
			} else if before[g] != 0 {
				moved++
			}
		}
	}
	if moved > stayed/4 {
		t.Errorf("%d broker groups have left a healthy proxy, and %d have stayed", moved, stayed)
	}
}

func TestMastersOutrankTheSpreading(t *testing.T) {
	all := proxiesOfGroups(3, 3)
	all[1].Routes[0].BesideMaster, all[1].Routes[2].BesideMaster = true, true
	for client := range byte(20) {
		if route := agreedRoute(t, all, client); route[0] != 1 || route[2] != 1 {
			t.Fatalf("client %d gets the route %v", client, route)
		}
	}
}
