package rpc

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// cluster has the descriptions by address. Its gate is at c0, whose peer is c1; c2 is of another broker group.
type cluster map[string]*nodeDescription

func upgradedCluster() cluster {
	node := func(kind clusterv1.NodeKind, addr, beside string, peers ...string) *nodeDescription {
		return &nodeDescription{
			Kind: kind, Node: &clusterv1.Node{Address: addr, Beside: beside, Peers: peers, KnowsLiteTopics: true},
		}
	}
	const config, storage = clusterv1.NodeKind_NODE_KIND_CONFIG_SYNC, clusterv1.NodeKind_NODE_KIND_STORAGE
	c := cluster{
		"c0": node(config, "c0", "s0", "c0", "c1"), "c1": node(config, "c1", "s1", "c0", "c1"),
		"s0": node(storage, "s0", "c0"), "s1": node(storage, "s1", "c1"), "c2": node(config, "c2", ""),
	}
	c["c0"].Proxies = []*clusterv1.Proxy{{
		Host: "h", Listen: ":1", KnowsLiteTopics: true, Routes: []*clusterv1.Route{{ConfigSyncs: []string{"c2"}}},
	}}
	return c
}

func (c cluster) gate() *LiteUpgradeGate {
	return &LiteUpgradeGate{
		PeerAddrs: []string{"c1"}, DescribeSelf: func() *nodeDescription { return c["c0"] },
		HasLiteEntries: func() bool { return false },
		DescribeNode: func(_ context.Context, addr string) (*nodeDescription, error) {
			switch d, known := c[addr]; {
			case !known:
				return nil, errdefs.New(errdefs.Unavailable, "DOWN", "no answer")
			case d == nil:
				return nil, errdefs.New(errdefs.Unimplemented, "UNKNOWN_CALL", "no such call")
			default:
				return d, nil
			}
		},
	}
}

func expect(t *testing.T, g *LiteUpgradeGate, refusal string) {
	t.Helper()
	err := g.Check(t.Context())
	if refusal == "" && err != nil ||
		refusal != "" && (!errors.Is(err, ErrOldRelease) || !strings.Contains(err.Error(), refusal)) {
		t.Errorf("got %v, want the refusal %q", err, refusal)
	}
}

func TestTheRefusalNamesWhatIsNotUpgraded(t *testing.T) {
	minute := durationpb.New(time.Minute)
	for name, tc := range map[string]struct {
		change  func(cluster)
		refusal string
	}{
		"all upgraded": {func(cluster) {}, ""},
		"an old slave": {
			func(c cluster) { c["c1"].Node.KnowsLiteTopics, c["s1"].Node.KnowsLiteTopics = false, false },
			"not upgraded: the config sync c1, the storage s1",
		},
		"a storage of release 2": {func(c cluster) { c["s0"] = nil }, "the node s0"},
		"another broker group":   {func(c cluster) { c["c2"].Node.KnowsLiteTopics = false }, "the config sync c2"},
		"a proxy that a peer knows": {
			func(c cluster) { c["c1"].Proxies = []*clusterv1.Proxy{{Host: "h", Listen: ":2"}} }, "the proxy :2 on h",
		},
		"a stopped proxy": {
			func(c cluster) { c["c1"].Proxies = []*clusterv1.Proxy{{Host: "h", Listen: ":2", Stopped: true}} }, "",
		},
		"an outdated report": {
			func(c cluster) { c["c1"].Proxies = []*clusterv1.Proxy{{Host: "h", Listen: ":1", Age: minute}} }, "",
		},
		"a silent peer":         {func(c cluster) { delete(c, "c1") }, "c1 does not answer"},
		"a silent broker group": {func(c cluster) { delete(c, "c2") }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := upgradedCluster()
			tc.change(c)
			expect(t, c.gate(), tc.refusal)
		})
	}
}

func TestTheOutageOfAnUpgradedPeerLeavesTheGateOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := upgradedCluster()
		g := c.gate()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := g.Run(ctx); err != nil {
			t.Fatal(err)
		}
		delete(c, "c1")
		expect(t, g, "")

		restarted := c.gate()
		restarted.HasLiteEntries = func() bool { return true }
		expect(t, restarted, "")
	})
}

// otherNode is a client of a Discovery.
type otherNode struct{ *Discovery }

func (n otherNode) Describe(
	ctx context.Context, req *clusterv1.DescribeRequest, _ ...grpc.CallOption,
) (*nodeDescription, error) {
	return n.Discovery.Describe(ctx, req)
}

func TestASurveyFetchesOnlyTheReportsThatTheNodeLacks(t *testing.T) {
	nodeWith := func(proxies ...string) *Discovery {
		d := NewDiscovery(func() *clusterv1.Node { return &clusterv1.Node{} })
		for _, listen := range proxies {
			req := &clusterv1.AnnounceRequest{Proxy: &clusterv1.Proxy{Listen: listen}}
			if _, err := d.Announce(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		return d
	}
	said, err := nodeWith(":1").DescribeOther(t.Context(), otherNode{nodeWith(":1", ":2")})
	if got := said.GetProxies(); len(got) != 1 || got[0].GetListen() != ":2" || got[0].GetAge() == nil {
		t.Errorf("got %v, %v", got, err)
	}
}
