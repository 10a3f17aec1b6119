package admin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// world is what answers at each address.
type world map[string]*clusterv1.DescribeResponse

// twoGroups has the groups a and b with storages at a0:1, a1:1 and so on, config sync nodes at a0:2 and so on, and a
// proxy at p:3. Node 1 is the master.
func twoGroups() world {
	w, proxy := world{}, &clusterv1.Proxy{Listen: "p:3"}
	for _, name := range []string{"a", "b"} {
		all := func(port int) []string { return []string{fmt.Sprint(name, "0:", port), fmt.Sprint(name, "1:", port)} }
		proxy.Routes = append(proxy.Routes, &clusterv1.Route{Name: name, Storages: all(1), ConfigSyncs: all(2)})
		for id := range 2 {
			for port, kind := range map[int]clusterv1.NodeKind{1: storageKind, 2: configKind} {
				w[all(port)[id]] = &clusterv1.DescribeResponse{Kind: kind, Node: &clusterv1.Node{
					Cluster: "c", BrokerName: name, NodeId: int64(id), Address: all(port)[id], Peers: all(port),
					Beside: all(3 - port)[id], Master: id == 1,
				}}
			}
			w[all(2)[id]].Proxies = []*clusterv1.Proxy{proxy}
		}
	}
	w["p:3"] = &clusterv1.DescribeResponse{Kind: proxyKind, Proxies: []*clusterv1.Proxy{proxy}}
	return w
}

// down silences the addresses that begin with one of the prefixes.
func (w world) down(prefixes ...string) world {
	for addr := range w {
		for _, prefix := range prefixes {
			if strings.HasPrefix(addr, prefix) {
				delete(w, addr)
			}
		}
	}
	return w
}

func (w world) alias(name, addr string) world {
	w[name] = w[addr]
	return w
}

func (w world) withoutProxies() world {
	for _, said := range w {
		said.Proxies = nil
	}
	return w.down("p")
}

// discover is Discover without a network.
func (w world) discover(t *testing.T, addresses string, o Options) Layout {
	t.Helper()
	s, err := newSurvey(strings.Fields(addresses), o)
	if err != nil {
		t.Fatal(err)
	}
	for next, known := append(s.given, s.also...), -1; known < len(s.answers); next = s.place().named {
		known = len(s.answers)
		for _, addr := range next {
			if w[addr] != nil {
				s.answers[addr] = w[addr]
			}
		}
	}
	return s.place().layout()
}

func outline(l Layout) string {
	text := fmt.Sprint(l.Brokers)
	if l.Clustered {
		text = "cluster " + text
	}
	if len(l.Unplaced) > 0 {
		text += fmt.Sprint(" unplaced ", l.Unplaced)
	}
	return text
}

func TestLayout(t *testing.T) {
	const a, b = "{a [a1:1 a0:1] [a1:2 a0:2]}", "{b [b1:1 b0:1] [b1:2 b0:2]}"
	mapped := func() world {
		return twoGroups().alias("m:1", "a0:1").alias("m:2", "a1:1").alias("n:1", "b0:1").down("a", "b")
	}
	for name, tc := range map[string]struct {
		world       world
		given, want string
		o           Options
	}{
		"a storage":          {twoGroups(), "a0:1", "[{a [a0:1 a1:1] [a1:2 a0:2]}]", Options{}},
		"a config sync node": {twoGroups(), "a1:2", "[" + a + "]", Options{}},
		"a dead peer":        {twoGroups().down("a0"), "a1:1", "[" + a + "]", Options{}},
		"another name":       {twoGroups().alias("x:1", "a1:1"), "x:1", "[{a [x:1 a0:1] [a1:2 a0:2]}]", Options{}},
		"a proxy":            {twoGroups(), "p:3", "cluster [" + a + " " + b + "]", Options{}},
		"a dead proxy too":   {twoGroups(), "q:3 p:3", "cluster [" + a + " " + b + "]", Options{}},
		"a dead group":       {twoGroups().down("b"), "p:3", "cluster [" + a + " {b [b0:1 b1:1] [b0:2 b1:2]}]", Options{}},
		"two groups":         {twoGroups().withoutProxies(), "b1:2 a1:1", "cluster [" + a + " " + b + "]", Options{}},
		"asked for":          {twoGroups(), "a1:1", "cluster [" + a + " " + b + "]", Options{Clustered: true}},
		"also leads nowhere": {twoGroups(), "a1:1", "[{a [a1:1 a0:1] [a0:2 a1:2]}]", Options{Also: []string{"b0:2", "a0:2"}}},
		"asked for, with its config sync nodes": {
			twoGroups(), "a1:1", "cluster [" + a + " " + b + "]", Options{Clustered: true, Also: []string{"a1:2", "a0:2"}},
		},
		"a dead group that a proxy names": {
			twoGroups().down("b"), "a1:1 b1:1", "cluster [" + a + " {b [b1:1 b0:1] [b0:2 b1:2]}]", Options{},
		},
		"a dead group that the user names": {
			twoGroups().withoutProxies().down("b"), "a/a1:1 b/b1:1", "cluster [" + a + " {b [b1:1] []}]", Options{},
		},
		"a dead group without a name": {
			twoGroups().withoutProxies().down("b"), "a1:1 b1:1", "[{a [a1:1 b1:1] [a1:2 a0:2]}] unplaced [b1:1]", Options{},
		},
		"a third, dead group": {
			twoGroups().withoutProxies(), "a1:1 b1:1 c:1", "cluster [" + a + " " + b + " {c:1 [c:1] []}]", Options{},
		},
		"mapped ports":           {mapped(), "m:1", "[{a [m:1] []}]", Options{}},
		"mapped, one node dead":  {mapped().down("m:2"), "m:1 m:2", "[{a [m:1 m:2] []}]", Options{}},
		"mapped, two groups":     {mapped(), "m:1 m:2 n:1", "cluster [{a [m:1 m:2] []} {b [n:1] []}]", Options{}},
		"mapped, behind a proxy": {mapped(), "p:3 m:1 n:1", "cluster [{a [m:1] []} {b [n:1] []}]", Options{}},
		"a peer of another group": {
			twoGroups().alias("a0:1", "b0:1"), "a1:1", "[{a [a1:1] [a1:2 a0:2]}]", Options{},
		},
	} {
		if got := outline(tc.world.discover(t, tc.given, tc.o)); got != tc.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, tc.want)
		}
	}
}

func TestWhatFallsSilentStaysInTheLayout(t *testing.T) {
	old := twoGroups().withoutProxies().discover(t, "a1:1 b1:1", Options{})
	now := twoGroups().withoutProxies().down("b").discover(t, "a1:1 b1:1", Options{})
	if got := outline(now.completedBy(old)); got != outline(old) {
		t.Errorf("got %s, want %s", got, outline(old))
	}
}

func TestSeenFrom(t *testing.T) {
	for _, tc := range [][3]string{
		{"mq:1", "127.0.0.1:2", "mq:2"},
		{"mq:1", "0.0.0.0:2", "mq:2"},
		{"[fd00::1]:1", ":2", "[fd00::1]:2"},
		{"localhost:1", "127.0.0.2:2", "127.0.0.2:2"},
		{"mq:1", "other:2", "other:2"},
		{"mq:1", "mq:0", ""},
		{"mq:1", "", ""},
	} {
		if got := seenFrom(tc[0], tc[1]); got != tc[2] {
			t.Errorf("%s names %s: %q, want %q", tc[0], tc[1], got, tc[2])
		}
	}
}

func TestProblemsOfProxies(t *testing.T) {
	report := func(host string, started int64, age time.Duration, stopped bool, routes ...string) *clusterv1.Proxy {
		p := &clusterv1.Proxy{
			Host: host, Listen: "[::]:1", StartedAt: timestamppb.New(time.Unix(started, 0)), Age: durationpb.New(age),
			Stopped: stopped,
		}
		for _, name := range routes {
			p.Routes = append(p.Routes, &clusterv1.Route{Name: name, HasMaster: host != "cut"})
		}
		return p
	}
	s := &Status{Brokers: []BrokerStatus{{Name: "a", Master: "a0:1"}}}
	for _, r := range newestReports([]*clusterv1.Proxy{
		report("again", 1, time.Minute, true, "a"), report("again", 2, 0, false, "a"),
		report("stopped", 1, time.Second, false, "a"), report("stopped", 1, 2*time.Second, true, "a"),
		report("dead", 1, time.Minute, false, "a"), report("cut", 1, 0, false, "a"),
		report("more", 1, time.Minute, false, "a"), report("more", 1, 0, false, "a", "b"),
	}) {
		s.Proxies = append(s.Proxies, proxyStatus(r))
	}
	s.examineProxies()
	var got []string
	for _, p := range s.Problems {
		got = append(got, p.Address+" "+p.Reason)
	}
	const want = "cut:1 the proxy does not reach the master a0:1; dead:1 the proxy has not reported for 1m0s; " +
		"more:1 the proxy lists a, b, and again:1 lists a"
	if strings.Join(got, "; ") != want || len(s.Proxies) != 4 {
		t.Errorf("%d proxies: %q", len(s.Proxies), got)
	}
}
