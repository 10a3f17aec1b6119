package adminapi

import (
	"cmp"
	"context"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

type usageService struct {
	adminv1.UnimplementedUsageServiceServer
	*Server
}

// ListTopicUsage implements UsageService.
func (s usageService) ListTopicUsage(
	ctx context.Context, req *adminv1.ListTopicUsageRequest,
) (*adminv1.ListTopicUsageResponse, error) {
	type response = adminv1.ListTopicUsageResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		p, invalidPage := pageOf(req)
		order, invalidOrder := admin.TopicOrder(req.GetOrderBy())
		if err := cmp.Or(invalidPage, invalidOrder); err != nil {
			return nil, err
		}
		all, err := c.TopicUsage(ctx, req.GetPrefix())
		out := &response{}
		if out.Missing, err = missingOf(err); err != nil {
			return nil, err
		}
		for _, t := range all {
			out.TotalStoredBytes += t.GetStoredBytes()
		}
		order.Sort(all)
		out.Topics, out.NextPageToken = take(p, all, order.Key)
		return out, nil
	})
}

// ListAccountUsage implements UsageService.
func (s usageService) ListAccountUsage(
	ctx context.Context, req *adminv1.ListAccountUsageRequest,
) (*adminv1.ListAccountUsageResponse, error) {
	type response = adminv1.ListAccountUsageResponse
	return serve(ctx, s.Server, "", func(ctx context.Context, c *admin.Cluster) (*response, error) {
		p, invalidPage := pageOf(req)
		order, invalidOrder := admin.AccountOrder(req.GetOrderBy())
		if err := cmp.Or(invalidPage, invalidOrder); err != nil {
			return nil, err
		}
		all, missing, err := c.AccountUsage(ctx, req.GetAccount())
		if err != nil {
			return nil, err
		}
		order.Sort(all)
		accounts, next := take(p, all, order.Key)
		return &response{Accounts: accounts, NextPageToken: next, Missing: converted(missing, failureOf)}, nil
	})
}

// ListClients implements UsageService.
func (s usageService) ListClients(
	ctx context.Context, req *adminv1.ListClientsRequest,
) (*adminv1.ListClientsResponse, error) {
	type response = adminv1.ListClientsResponse
	return serve(ctx, s.Server, "", func(ctx context.Context, c *admin.Cluster) (*response, error) {
		p, invalidPage := pageOf(req)
		order, invalidOrder := admin.ClientOrder(req.GetOrderBy())
		if err := cmp.Or(invalidPage, invalidOrder); err != nil {
			return nil, err
		}
		all, missing, err := c.Clients(ctx, req.GetAccount(), req.GetPreviousSecretOnly())
		if err != nil {
			return nil, err
		}
		order.Sort(all)
		clients, next := take(p, all, order.Key)
		return &response{Clients: clients, NextPageToken: next, Missing: converted(missing, failureOf)}, nil
	})
}
