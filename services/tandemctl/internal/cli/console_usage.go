package cli

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// proxyUsage implements console.UsageLister by the admin API of a proxy. It serves visitors without a login, so it
// never sends the user's credentials.
type proxyUsage struct {
	app     *app
	address string
}

// AccountUsage implements console.UsageLister.
func (p proxyUsage) AccountUsage(ctx context.Context, account string) ([]*clusterv1.AccountUsage, []error, error) {
	req := &adminv1.ListAccountUsageRequest{Account: account}
	all, err := listAtProxy(ctx, p, adminv1.UsageServiceClient.ListAccountUsage, req)
	return all.GetAccounts(), []error{missingProxies(all.GetMissing())}, err
}

// Clients implements console.UsageLister.
func (p proxyUsage) Clients(ctx context.Context, account string, previous bool) ([]*clusterv1.Client, []error, error) {
	req := &adminv1.ListClientsRequest{Account: account, PreviousSecretOnly: previous}
	all, err := listAtProxy(ctx, p, adminv1.UsageServiceClient.ListClients, req)
	return all.GetClients(), []error{missingProxies(all.GetMissing())}, err
}

// listAtProxy reads all pages of a list over a connection of its own.
func listAtProxy[Q proto.Message, R listResponse](
	ctx context.Context, p proxyUsage,
	list func(adminv1.UsageServiceClient, context.Context, Q, ...grpc.CallOption) (R, error), req Q,
) (all R, _ error) {
	conns, err := p.app.connectionsAs(nil)
	if err != nil {
		return all, err
	}
	defer func() { _ = conns.Close() }() // Nothing is under way any more.
	conn, err := conns.Get(p.address)
	if err != nil {
		return all, err
	}
	service := adminv1.NewUsageServiceClient(adminapi.Conn{ClientConnInterface: conn})
	return allPages(ctx, func(ctx context.Context, req Q, o ...grpc.CallOption) (R, error) {
		return list(service, ctx, req, o...)
	}, req)
}
