package app

import (
	"context"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/configsync/internal/rpc"
)

// newGate returns what keeps lite topics out until the cluster is upgraded.
func (a *app) newGate(self *rpc.Discovery) *rpc.LiteUpgradeGate {
	return &rpc.LiteUpgradeGate{
		PeerAddrs: a.cfg.otherPeers(), DescribeSelf: self.SelfAndProxies,
		DescribeNode: func(ctx context.Context, addr string) (*clusterv1.DescribeResponse, error) {
			return a.describeOther(ctx, self, addr)
		},
		HasLiteEntries: func() bool { return rpc.HasLiteEntries(a.registry.Snapshot) },
	}
}

// describeOther uses a connection of its own. Most addresses are asked rarely, and a kept connection to a node that is
// down would fail other calls until its next try.
func (a *app) describeOther(ctx context.Context, self *rpc.Discovery, addr string) (*clusterv1.DescribeResponse, error) {
	conn, err := a.conns.Dial(addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // the answer has come, or is given up
	resp, err := self.DescribeOther(ctx, clusterv1.NewDiscoveryServiceClient(conn))
	return resp, grpcx.FromStatus(err)
}
