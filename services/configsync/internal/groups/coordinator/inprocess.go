package coordinator

import (
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// InProcessClient is the coordinator as the proxy of the same process calls it.
// The proxy is a node, which has all rights.
type InProcessClient struct {
	coordinator                           *Coordinator
	leaseMethod, settleMethod, skipMethod *grpcx.Entry
}

// InProcess returns direct calls of the coordinator, which the server s accounts for like its own.
func (c *Coordinator) InProcess(s *grpcx.Server) *InProcessClient {
	return &InProcessClient{
		coordinator: c, leaseMethod: s.Entry(configsyncv1.CoordinatorService_Lease_FullMethodName),
		settleMethod: s.Entry(configsyncv1.CoordinatorService_Settle_FullMethodName),
		skipMethod:   s.Entry(configsyncv1.CoordinatorService_Skip_FullMethodName),
	}
}

// Lease is Coordinator.Lease without a stream.
func (p *InProcessClient) Lease(ctx context.Context, req *configsyncv1.LeaseRequest) (*configsyncv1.LeaseResponse, error) {
	return grpcx.Enter(ctx, p.leaseMethod, func(ctx context.Context) (resp *configsyncv1.LeaseResponse, err error) {
		err = p.coordinator.lease(ctx, req, func(leased *configsyncv1.LeaseResponse) error {
			resp = leased
			return nil
		})
		return resp, err
	})
}

// Settle is Coordinator.Settle.
func (p *InProcessClient) Settle(
	ctx context.Context, req *configsyncv1.SettleRequest,
) (*configsyncv1.SettleResponse, error) {
	return grpcx.Enter(ctx, p.settleMethod, func(ctx context.Context) (*configsyncv1.SettleResponse, error) {
		return p.coordinator.Settle(ctx, req)
	})
}

// Skip is Coordinator.Skip.
func (p *InProcessClient) Skip(ctx context.Context, req *configsyncv1.SkipRequest) (*configsyncv1.SkipResponse, error) {
	return grpcx.Enter(ctx, p.skipMethod, func(ctx context.Context) (*configsyncv1.SkipResponse, error) {
		return p.coordinator.Skip(ctx, req)
	})
}
