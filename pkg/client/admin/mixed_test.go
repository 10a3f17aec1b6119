package admin

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// reused is twoGroups beside another cluster of one group, with the nodes a0 and x and a proxy at q:3.
func reused(cluster, broker string) world {
	w := twoGroups()
	for addr, said := range w {
		if said.GetNode() != nil {
			said.Node.LogId = uint64(addr[0])
		}
	}
	route := &clusterv1.Route{Name: broker, Storages: []string{"a0:1", "x:1"}, ConfigSyncs: []string{"a0:2", "x:2"}}
	proxies := []*clusterv1.Proxy{{Listen: "q:3", Routes: []*clusterv1.Route{route}}}
	w["q:3"] = &clusterv1.DescribeResponse{Kind: proxyKind, Proxies: proxies}
	for _, port := range []string{":1", ":2"} {
		for id, host := range []string{"a0", "x"} {
			said := proto.CloneOf(w["a1"+port])
			said.Node = &clusterv1.Node{
				Cluster: cluster, BrokerName: broker, NodeId: int64(2 * id), Address: host + port, LogId: 1,
				Peers: []string{"a0" + port, "x" + port},
			}
			said.Proxies, w[host+port] = proxies, said
		}
	}
	w["p:3"].Proxies[0].Routes[0].Refused = []string{"a0:1", "a0:2"}
	return w
}

func (w world) unnoticed() world {
	w["p:3"].Proxies[0].Routes[0].Refused = nil
	return w
}

func TestANodeOfAnotherClusterIsLeftOut(t *testing.T) {
	const a, b = "{a [a1:1] [a1:2]}", "{b [b1:1 b0:1] [b1:2 b0:2]}"
	for name, tc := range map[string]struct {
		world       world
		given, want string
	}{
		"a peer with the same names":     {reused("c", "a"), "a1:1", "[" + a + "]"},
		"listed, with the same names":    {reused("c", "a"), "p:3", "cluster [" + a + " " + b + "]"},
		"listed, of another cluster":     {reused("d", "a"), "p:3", "cluster [" + a + " " + b + "]"},
		"its proxy lists another group":  {reused("c", "z").unnoticed(), "p:3", "cluster [" + a + " " + b + "]"},
		"the group's own nodes are down": {reused("c", "z").down("a1"), "p:3", "cluster [" + a + " " + b + "]"},
	} {
		if l := tc.world.discover(t, tc.given, Options{}); outline(l) != tc.want || l.mixed != nil {
			t.Errorf("%s: %v\n got %s\nwant %s", name, l.mixed, outline(l), tc.want)
		}
	}
}

// halfDrill is twoGroups in which only the config sync node of a0 runs a drill. The proxy at q:3 lists only a0.
func halfDrill() world {
	w := twoGroups()
	w["a0:2"].Node.Drill = true
	route := &clusterv1.Route{
		Name: "a", Storages: []string{"a0:1"}, ConfigSyncs: []string{"a0:2"}, Refused: []string{"a0:1"},
	}
	w["q:3"] = &clusterv1.DescribeResponse{
		Kind: proxyKind, Proxies: []*clusterv1.Proxy{{Listen: "q:3", Routes: []*clusterv1.Route{route}}},
	}
	return w
}

func TestHalfADrillDoesNotHinderTheLiveSite(t *testing.T) {
	for _, given := range []string{"a1:1", "a1:2", "p:3"} {
		if err := halfDrill().discover(t, given, Options{}).mixed; err != nil {
			t.Errorf("%s: %v", given, err)
		}
	}
}

func TestMixedClustersAreNotChanged(t *testing.T) {
	for name, tc := range map[string]struct {
		world world
		given string
	}{
		"the same names":            {reused("c", "a"), "a0:1 a1:1"},
		"another broker name":       {reused("c", "z"), "a0:1 a1:1"},
		"another cluster name":      {reused("d", "z").withoutProxies(), "x:1 b1:1"},
		"the proxy has not noticed": {reused("c", "a").unnoticed(), "p:3"},
		"two proxies":               {reused("d", "a"), "p:3 q:3"},
		"half a drill's storage":    {halfDrill(), "a0:1"},
		"half a drill's tables":     {halfDrill(), "a0:2"},
		"half a drill's proxy":      {halfDrill(), "q:3"},
	} {
		ctx := t.Context()
		c, err := OpenAt(ctx, tc.world.discover(t, tc.given, Options{}), Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.Layout().mixed; err == nil || !strings.Contains(err.Error(), ":1") {
			t.Fatalf("%s: %v", name, err)
		}
		errs := map[string]error{}
		_, errs["one group"] = c.Broker("")
		_, errs["delete"] = c.TopicTable().Delete(ctx, "t", ChangeOptions{})
		_, errs["update"] = c.GroupTable().Update(ctx, &config.Group{Name: "g"}, nil, ChangeOptions{})
		_, errs["create"] = c.TopicTable().Create(ctx, &config.Topic{Name: "t"}, ChangeOptions{})
		_, errs["reset"] = c.Reset(ctx, &config.ResetRequest{})
		_, errs["resend"] = c.Resend(ctx, DeadLetterQuery{Group: "g"}, ResendOptions{})
		_, errs["retire"] = c.Retire(ctx, "a", RetireOptions{})
		_, errs["rights"] = c.Rights(ctx)
		for call, err := range errs {
			if !errors.Is(err, ErrMixedClusters) {
				t.Errorf("%s, %s: %v", name, call, err)
			}
		}
	}
}

func TestOneProxyMayListSeveralClusterNames(t *testing.T) {
	w := twoGroups()
	for _, addr := range []string{"b0:1", "b1:1", "b0:2", "b1:2"} {
		w[addr].Node.Cluster = "d"
	}
	for _, given := range []string{"p:3", "a1:1 b1:1"} {
		if err := w.discover(t, given, Options{}).mixed; err != nil {
			t.Errorf("%s: %v", given, err)
		}
	}
}
