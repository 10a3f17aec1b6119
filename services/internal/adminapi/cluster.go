package adminapi

import (
	"context"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

type clusterService struct {
	adminv1.UnimplementedClusterServiceServer
	*Server

	// noticeTurn lets one status at a time read the lag of all consumer groups. Every account may poll the status, and
	// many such reads would take the CPU from sends.
	noticeTurn chan struct{}
}

// GetLayout implements ClusterService.
func (s clusterService) GetLayout(ctx context.Context, req *adminv1.GetLayoutRequest) (*adminv1.GetLayoutResponse, error) {
	return serve(ctx, s.Server, req.GetBroker(), func(_ context.Context, c *admin.Cluster) (*adminv1.GetLayoutResponse, error) {
		out := &adminv1.GetLayoutResponse{}
		for _, b := range c.Brokers() {
			out.Brokers = append(out.Brokers,
				&adminv1.GetLayoutResponse_BrokerGroup{Name: b.Name, Storages: b.Storages, ConfigSyncs: b.ConfigSyncs})
		}
		return out, nil
	})
}
