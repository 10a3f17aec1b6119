package adminapi

import (
	"context"
	"strings"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

// Promote implements ClusterService.
func (s clusterService) Promote(ctx context.Context, req *adminv1.PromoteRequest) (*adminv1.PromoteResponse, error) {
	r := admin.RoleRequest{Address: req.GetAddress(), DryRun: req.GetValidateOnly(), Depose: req.GetDepose()}
	if node, ok := req.GetNode().(*adminv1.PromoteRequest_NodeId); ok {
		r.NodeID = &node.NodeId
	}
	return serve(ctx, s.Server, req.GetBroker(),
		func(ctx context.Context, c *admin.Cluster) (*adminv1.PromoteResponse, error) {
			change, err := c.Promote(ctx, r, req.GetForce())
			if err != nil {
				return nil, err
			}
			out := &adminv1.PromoteResponse{
				Broker: change.Broker, Address: change.Address, Warnings: roleWarningsOf(change), Result: change.Promoted,
			}
			if r.DryRun {
				out.Report = change.Before
			}
			return out, nil
		})
}

// Demote implements ClusterService.
func (s clusterService) Demote(ctx context.Context, req *adminv1.DemoteRequest) (*adminv1.DemoteResponse, error) {
	r := admin.RoleRequest{Address: req.GetAddress(), DryRun: req.GetValidateOnly()}
	if node, ok := req.GetNode().(*adminv1.DemoteRequest_NodeId); ok {
		r.NodeID = &node.NodeId
	}
	return serve(ctx, s.Server, req.GetBroker(),
		func(ctx context.Context, c *admin.Cluster) (*adminv1.DemoteResponse, error) {
			change, err := c.Demote(ctx, r)
			if err != nil {
				return nil, err
			}
			out := &adminv1.DemoteResponse{
				Broker: change.Broker, Address: change.Address, Warnings: roleWarningsOf(change), Result: change.Demoted,
			}
			if r.DryRun {
				out.Report = change.Before
			}
			return out, nil
		})
}

// ChangeSite implements ClusterService.
func (s clusterService) ChangeSite(
	ctx context.Context, req *adminv1.ChangeSiteRequest,
) (*adminv1.ChangeSiteResponse, error) {
	r := admin.RoleRequest{Address: req.GetAddress(), DryRun: req.GetValidateOnly(), Depose: req.GetDepose()}
	return serve(ctx, s.Server, req.GetBroker(),
		func(ctx context.Context, c *admin.Cluster) (*adminv1.ChangeSiteResponse, error) {
			change, err := c.ChangeSite(ctx, r, req.GetAction())
			if err != nil {
				return nil, err
			}
			return &adminv1.ChangeSiteResponse{
				Broker: change.Broker, Warnings: roleWarningsOf(change), Result: change.SiteChanged,
			}, nil
		})
}

func roleWarningsOf(change *admin.RoleChange) (all []*adminv1.RoleWarning) {
	for _, w := range change.Warnings {
		all = append(all, &adminv1.RoleWarning{Code: w.Code, Message: strings.ReplaceAll(w.Text, "\n", " ")})
	}
	return all
}
