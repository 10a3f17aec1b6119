package app

import (
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

func TestEqualHostNamesMergeNoProxies(t *testing.T) {
	t.Parallel()
	const translated = "10.0.2.15/24" // Cloned virtual machines often have one address in common.
	for name, change := range map[string]func(twin *clusterv1.Proxy){
		"an earlier twin": func(twin *clusterv1.Proxy) { twin.StartedAt = timestamppb.New(time.Now().Add(-time.Hour)) },
		"a later twin of an older version": func(twin *clusterv1.Proxy) {
			twin.StartedAt, twin.Version = timestamppb.Now(), "0.8.0"
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			machineAddresses.Store(t, []netip.Prefix{netip.MustParsePrefix(translated), netip.MustParsePrefix("192.0.2.1/24")})
			r := newRigAt(t, ownGroup(t), "")
			own, err := clusterv1.NewDiscoveryServiceClient(r.conn).Describe(r.ctx(), &clusterv1.DescribeRequest{})
			r.must(err)
			twin := proto.CloneOf(own.GetProxies()[0])
			twin.Classic = &clusterv1.ClassicAccess{Networks: []string{translated, "192.0.2.2/24"}}
			change(twin)
			host, _ := os.Hostname()
			node, want := servicetest.Dial(t, r.broker.SyncAddrs[0]), []string{"192.0.2.1", host}
			slices.Sort(want)
			r.must(r.broker.Await(r.ctx(), "two proxies", func() bool {
				_, err := clusterv1.NewProxyRegistryServiceClient(node).Announce(r.ctx(), &clusterv1.AnnounceRequest{Proxy: twin})
				r.must(err)
				listed, err := clusterv1.NewDiscoveryServiceClient(node).Describe(r.ctx(), &clusterv1.DescribeRequest{})
				r.must(err)
				var hosts []string
				for _, p := range listed.GetProxies() {
					hosts = append(hosts, p.GetHost())
				}
				slices.Sort(hosts)
				return slices.Equal(hosts, want)
			}))
		})
	}
}
