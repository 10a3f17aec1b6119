package peers

import (
	"context"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func TestFewSourcesCoverAllProxies(t *testing.T) {
	hearing := func(reporters uint64) registryState {
		return registryState{lastAnswer: &clusterv1.AnnounceResponse{Node: &clusterv1.Node{}, ReportersDigest: reporters}}
	}
	usual, other, frozen, down := hearing(1), hearing(2), hearing(3), registryState{}
	frozen.roundBegan = time.Now().Add(-route.HeartbeatInterval)
	for name, tc := range map[string]struct {
		nodes []registryState
		want  string
	}{
		"all nodes agree":       {[]registryState{usual, usual, usual, usual, usual}, "012"},
		"none has answered yet": {[]registryState{down, down, down, down}, "012"},
		"some have failed":      {[]registryState{down, frozen, usual, usual, usual, usual}, "234"},
		"a partition":           {[]registryState{usual, usual, usual, usual, other, other}, "0124"},
	} {
		var nodes []*registry
		for i, state := range tc.nodes {
			nodes = append(nodes, &registry{addr: strconv.Itoa(i), known: state})
		}
		got := ""
		for _, r := range sourcesAmong(nodes) {
			got += r.addr
		}
		if got != tc.want {
			t.Errorf("%s: the sources are %s, want %s", name, got, tc.want)
		}
	}
}

func TestContentsAreKeptWhileNodesListThem(t *testing.T) {
	var c contentCache
	report, now := &clusterv1.Proxy{Listen: ":1"}, time.Now()
	c.resolve([]*clusterv1.ListedReport{{Digest: 1, Proxy: report}}, nil, now)
	c.resolve([]*clusterv1.ListedReport{{Digest: 2, Proxy: report}}, nil, now.Add(-2*contentLifetime))
	known := c.snapshot()
	got := c.resolve([]*clusterv1.ListedReport{{Digest: 1, Age: durationpb.New(time.Second)}}, known, now)
	if len(known) != 1 || len(got) != 1 || got[0].report != report || now.Sub(got[0].at) != time.Second {
		t.Errorf("%d known contents give %v", len(known), got)
	}
}

func TestANewBrokerGroupHidesNoProxy(t *testing.T) {
	var nodes []*registry
	for _, proxies := range []string{"p", "pqr"} {
		group := &route.Broker{Name: proxies}
		answer := &clusterv1.AnnounceResponse{Node: &clusterv1.Node{}, ReportersDigest: uint64(len(proxies))}
		for range 3 {
			nodes = append(nodes, &registry{broker: group, known: registryState{lastAnswer: answer}})
		}
	}
	calls := 0
	got, ok := mergeReports(nodes, func(r *registry) (reports []datedReport, _ error) {
		calls++
		for _, host := range r.broker.Name {
			reports = append(reports, datedReport{&clusterv1.Proxy{Host: string(host)}, time.Now()})
		}
		return reports, nil
	})
	if !ok || len(got) != 3 || calls != 2 {
		t.Errorf("%d calls have found %v", calls, got)
	}
	calls = 0
	_, ok = mergeReports(nodes, func(*registry) ([]datedReport, error) { calls++; return nil, context.DeadlineExceeded })
	if ok || calls != sourceCount {
		t.Errorf("an isolated proxy has made %d calls; success: %t", calls, ok)
	}
}
