package peers

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

type report = clusterv1.Proxy

// separate returns the report of a healthy proxy on machine n, which listens on all interfaces.
func separate(n int) *report {
	return &report{
		Host: fmt.Sprint("mq-", n), Listen: "[::]:8081", Routes: []*clusterv1.Route{{Name: "a", HasMaster: true}},
		Classic: &clusterv1.ClassicAccess{
			Routes: clusterv1.ClassicRoutes_CLASSIC_ROUTES_SHARED, Ready: true,
			Ports: []*clusterv1.ClassicPort{{Listen: "[::]:8081"}},
			Networks: []string{
				fmt.Sprintf("10.0.0.%d/24", n), fmt.Sprintf("10.9.0.%d/24", n), fmt.Sprintf("fd00::%d/64", n), "172.17.0.1/16",
			},
		},
	}
}

func inBroker(n int, master bool) *report {
	p := separate(n)
	p.Node = &clusterv1.Node{BrokerName: "a", Address: p.GetHost(), Peers: []string{"mq-1", "mq-2", "mq-3"}}
	p.Node.Master, p.Routes[0].BesideMaster = master, master
	return p
}

// scene is a client that asks the slave mq-1. The master is mq-2. The third node reports, but is not ready.
type scene struct {
	Client
	self, master, third *report
	own                 string
}

func (s *scene) at(local string) { s.LocalAddr, s.own = netip.MustParseAddrPort(local), local }

func (s *scene) advertise(addresses ...string) {
	for i, addr := range addresses {
		r := []*report{s.self, s.master, s.third}[i].Routes[0]
		r.Advertised, r.ClassicAddress = true, addr
	}
	s.AdvertiseApplies, s.own = true, addresses[0]
}

func (s *scene) onOneMachine(listen string) {
	s.master.Host, s.master.Classic.Networks = s.self.GetHost(), s.self.GetClassic().GetNetworks()
	s.master.Classic.Ports[0].Listen = listen
	s.at("127.0.0.1:8081")
}

func listen(port int, broker string, proxies ...*report) {
	for _, p := range proxies {
		p.Classic.Ports = append(p.Classic.Ports,
			&clusterv1.ClassicPort{Listen: fmt.Sprint("[::]:", port), BrokerName: broker})
	}
}

func silence(age time.Duration, proxies ...*report) {
	for _, p := range proxies {
		p.Age = durationpb.New(age)
	}
}

func TestTheAddressInARoute(t *testing.T) {
	const itself, master, local = "", "10.0.0.2:8081", clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL
	for _, tc := range []struct {
		name, want string
		change     func(*scene)
	}{
		{"defaults", master, func(*scene) {}},
		{"a second network", "10.9.0.2:8081", func(s *scene) { s.at("10.9.0.1:8081") }},
		{"IPv6", "[fd00::2]:8081", func(s *scene) { s.at("[fd00::1]:8081") }},
		{"a bridge for containers", itself, func(s *scene) { s.at("172.17.0.1:8081") }},
		{"another subnet", itself, func(s *scene) { s.master.Classic.Networks = []string{"10.0.1.2/24"} }},
		{"a listener on another network", itself, func(s *scene) { s.master.Classic.Ports[0].Listen = "10.9.0.2:8081" }},
		{"loopback", itself, func(s *scene) { s.at("127.0.0.1:8081") }},
		{"loopback and equal host names", itself, func(s *scene) {
			s.at("127.0.0.1:8081")
			s.master.Host, s.master.Classic.Ports[0].Listen = "mq-1", "[::]:8101"
		}},
		{"one machine", "127.0.0.1:8101", func(s *scene) { s.onOneMachine("[::]:8101") }},
		{"one machine with two addresses", "127.0.0.2:8081", func(s *scene) { s.onOneMachine("127.0.0.2:8081") }},
		{"the PROXY protocol", itself, func(s *scene) { s.UsesProxyProtocol = true }},
		{"a load balancer", itself, func(s *scene) { s.advertise("lb:1", "lb:1"); s.self.Draining = true }},
		{"a load balancer before this proxy", itself, func(s *scene) { s.advertise("lb:1", "b:1", "lb:1") }},
		{"a load balancer before the others", itself, func(s *scene) { s.advertise("a:1", "lb:1", "lb:1") }},
		{"NAT with host names", "b:2", func(s *scene) { s.advertise("a:1", "b:2") }},
		{"NAT only here", itself, func(s *scene) { s.advertise("a:1") }},
		{"loopback is advertised", itself, func(s *scene) { s.advertise("localhost:1", "localhost:2") }},
		{"inside of externalListen", master, func(s *scene) { s.advertise("a:1", "b:2"); s.AdvertiseApplies = false }},
		{"plain text is refused there", itself, func(s *scene) { s.master.Classic.RequiresTls = true }},
		{"TLS", master, func(s *scene) { s.UsesTLS, s.master.Classic.RequiresTls = true, true }},
		{"no certificate there", itself, func(s *scene) { s.UsesTLS, s.self.Classic.HasCertificate = true, true }},
		{"mutual TLS there", itself, func(s *scene) { s.UsesTLS, s.master.Classic.RequiresClientCertificate = true, true }},
		{"the group's port", "10.0.0.2:8092", func(s *scene) { listen(8091, "a", s.self); listen(8092, "a", s.master) }},
		{"another group's port", itself, func(s *scene) { listen(8091, "a", s.self); listen(8091, "b", s.master) }},
		{"another group", itself, func(s *scene) { s.master.Routes[0].Name = "b"; s.self.Draining = true }},
		{"a further port", "10.0.0.2:9876", func(s *scene) { listen(9876, "", s.self, s.master); s.at("10.0.0.1:9876") }},
		{"a further port only here", itself, func(s *scene) { listen(9876, "", s.self); s.at("10.0.0.1:9876") }},
		{"the VIP port", master, func(s *scene) { s.NeedsVIPChannel = true; listen(8079, "", s.master) }},
		{"no VIP port", itself, func(s *scene) { s.NeedsVIPChannel = true }},
		{"not started", itself, func(s *scene) { s.master.Classic = nil }},
		{"local routes here", itself, func(s *scene) { s.self.Classic.Routes = local }},
		{"local routes there", itself, func(s *scene) { s.master.Classic.Routes = local }},
		{"other settings", itself, func(s *scene) { s.self.Classic.Settings = "x" }},
		{"other settings and a stop", master, func(s *scene) { s.self.Classic.Settings, s.self.Draining = "x", true }},
		{"a separate proxy", itself, func(s *scene) { s.self.Node = nil }},
		{"the master is not ready", itself, func(s *scene) { s.master.Classic.Ready = false }},
		{"the master leaves", itself, func(s *scene) { s.master.Draining = true }},
		{"the master is frozen", itself, func(s *scene) { silence(SilenceLimit, s.master) }},
		{"this proxy is cut off", master, func(s *scene) { silence(SilenceLimit, s.master, s.third) }},
		{"the others are lost", itself, func(s *scene) { silence(isolationTime, s.master, s.third) }},
		{"a slave succeeds", "10.0.0.3:8081", func(s *scene) {
			s.self.Draining, s.master.Stopped, s.third = true, true, inBroker(3, false)
		}},
		{"a standby does not", itself, func(s *scene) {
			s.self.Draining, s.master.Stopped, s.third = true, true, inBroker(4, false)
		}},
	} {
		s := &scene{self: inBroker(1, false), master: inBroker(2, true), third: inBroker(3, false)}
		s.RemoteIP, s.third.Classic.Ready = netip.MustParseAddr("192.0.2.1"), false
		s.at("10.0.0.1:8081")
		tc.change(s)
		got := NewView(s.self, []*report{s.master, s.third}).ChooseProxy(s.Client, "a", s.own)
		if tc.want == itself && got != (ChosenProxy{Address: s.own}) || tc.want != itself && got.Address != tc.want {
			t.Errorf("%s: the route names %+v, want %q", tc.name, got, tc.want)
		}
	}
}

// agreed returns the address that all proxies name to a client.
func agreed(t *testing.T, all []*report, from netip.Addr) string {
	t.Helper()
	var named []string
	for i, p := range all {
		own := fmt.Sprintf("10.0.0.%d:8081", i+1)
		view := NewView(p, slices.Delete(slices.Clone(all), i, i+1))
		client := Client{RemoteIP: from, LocalAddr: netip.MustParseAddrPort(own)}
		named = append(named, view.ChooseProxy(client, "a", own).Address)
	}
	if len(slices.Compact(slices.Clone(named))) != 1 {
		t.Fatalf("the proxies name %q to %v", named, from)
	}
	return named[0]
}

func TestClientsAreSharedAndMoveOnlyFromAProxyThatLeaves(t *testing.T) {
	withoutMaster := func(n int) *report { return inBroker(n, false) }
	for _, proxyOn := range []func(int) *report{separate, withoutMaster} {
		clients := map[string]int{}
		for n := range byte(150) {
			all, from := []*report{proxyOn(1), proxyOn(2), proxyOn(3)}, netip.AddrFrom4([4]byte{192, 0, 2, n})
			before := agreed(t, all, from)
			clients[before]++
			all[0].Draining, all[1].Routes[0].HasMaster = true, false
			if after := agreed(t, all, from); (after != before) != (before == "10.0.0.1:8081") {
				t.Errorf("%v has %s, and then %s", from, before, after)
			}
		}
		if min(clients["10.0.0.1:8081"], clients["10.0.0.2:8081"], clients["10.0.0.3:8081"]) < 30 {
			t.Errorf("the shares are %v", clients)
		}
	}
}

func TestWhatHoldsAStoppingProxy(t *testing.T) {
	slave, master := inBroker(1, false), inBroker(2, true)
	slave.Classic.NamedProxies = []string{proxyID(master)}
	if v := NewView(slave, []*report{master}); v.MayBeChosenByOthers() || v.IsInOthersRoutes() {
		t.Error("a slave is held")
	}
	if v := NewView(master, []*report{slave}); !v.MayBeChosenByOthers() || !v.IsInOthersRoutes() {
		t.Error("the master is not held")
	}
	slave.Draining = true
	if v := NewView(master, []*report{slave}); v.MayBeChosenByOthers() || v.IsInOthersRoutes() {
		t.Error("the master is held without a successor")
	}
}

func TestWhenASilentMasterIsKnown(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*scene)
		want   string
	}{
		"all others are silent":  {func(*scene) {}, "10.0.0.2:8081"},
		"another node reports":   {func(s *scene) { silence(0, s.third) }, ""},
		"the master has stopped": {func(s *scene) { s.master.Stopped = true }, ""},
		"a load balancer":        {func(s *scene) { s.advertise("mq:8081", "mq:8081", "mq:8081") }, ""},
		"local routes": {func(s *scene) {
			s.self.Classic.Routes = clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL
		}, ""},
		"a later master": {func(s *scene) {
			s.third = inBroker(3, true)
			silence(30*time.Second, s.third)
		}, "10.0.0.3:8081"},
	} {
		s := &scene{self: inBroker(1, false), master: inBroker(2, true), third: inBroker(3, false)}
		s.at("10.0.0.1:8081")
		silence(time.Minute, s.master, s.third)
		tc.change(s)
		got, found := NewView(s.self, []*report{s.master, s.third}).ProxyOfSilentMaster(s.Client, "a")
		if got.Address != tc.want || found != (tc.want != "") {
			t.Errorf("%s: got %+v and %t, want %q", name, got, found, tc.want)
		}
	}
}

func TestANewMasterPrevailsOverTheLastReportOfALostOne(t *testing.T) {
	lost, promoted, slave := inBroker(1, true), inBroker(2, true), inBroker(3, false)
	silence(SilenceLimit/2, lost)
	for own, view := range map[string]*View{
		"10.0.0.2:8081": NewView(promoted, []*report{lost, slave}),
		"10.0.0.3:8081": NewView(slave, []*report{lost, promoted}),
	} {
		for host := range byte(32) {
			c := Client{RemoteIP: netip.AddrFrom4([4]byte{10, 0, 1, host}), LocalAddr: netip.MustParseAddrPort(own)}
			if got := view.ChooseProxy(c, "a", own).Address; got != "10.0.0.2:8081" {
				t.Fatalf("%s sends %s to %s", own, c.RemoteIP, got)
			}
		}
	}
}
