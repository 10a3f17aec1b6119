package app

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// discovery implements DiscoveryService.
type discovery struct {
	clusterv1.UnimplementedDiscoveryServiceServer

	a *app
}

func (d discovery) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	c, st := d.a.cfg, d.a.role.State()
	n := &clusterv1.Node{
		Cluster: c.BrokerClusterName, BrokerName: c.BrokerName, NodeId: c.BrokerID,
		Address: c.Advertise, Peers: d.a.shownPeers(st), Beside: d.a.configLink.Health().Address, Master: st.Writable,
		LogId: d.a.shownLogID(st), StartedAt: timestamppb.New(d.a.env.Machine.Started),
		Drill:           c.HA.Drill,
		KnowsLiteTopics: true, // Version 0.9.0 reads it.
	}
	if len(n.GetPeers()) == 0 && c.Master.Address != "" && !c.Master.Legacy { // a RocketMQ broker speaks no gRPC
		n.Peers = []string{c.Master.Address}
	}
	return &clusterv1.DescribeResponse{Kind: clusterv1.NodeKind_NODE_KIND_STORAGE, Node: n}, nil
}
