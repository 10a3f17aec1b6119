package cli

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// adminAPI is a connection to tandem.admin.v1, at a proxy or in this process. Each request names app.broker.
type adminAPI struct {
	adminapi.Conn

	clustered bool
	brokers   []admin.Nodes // the broker groups on which the command acts
}

// Clustered reports whether the addresses mean the whole cluster, and not one broker group.
func (api *adminAPI) Clustered() bool { return api.clustered }

// missing returns the error for the broker groups that a response lacks, or nil.
func (api *adminAPI) missing(failures []*adminv1.Failure) error {
	var names []string
	for _, b := range api.brokers {
		names = append(names, b.Name)
	}
	return adminapi.Missing(names, failures)
}

// withAPI is withEveryGroup for a command that calls tandem.admin.v1. It uses a proxy if the addresses are proxies
// that admit the user, and otherwise runs the service in this process.
func (a *app) withAPI(ctx context.Context, f func(*adminAPI) error) error {
	if served, err := a.withProxyAPI(ctx, f); served {
		return err
	}
	return a.withEveryGroup(ctx, func(c *admin.Cluster) error { return withOwnAPI(c, f) })
}

// withNodesOrAPI is for the searches, for which the storages give the stored bytes and the admin API does not. It calls
// viaProxy only if this machine reaches no storage.
func (a *app) withNodesOrAPI(
	ctx context.Context, direct func(*admin.Cluster) error, viaProxy func(*adminAPI) error,
) error {
	proxied := false
	_, err := a.withProxyAPI(ctx, func(api *adminAPI) error {
		var addresses []string
		for _, b := range api.brokers {
			addresses = append(addresses, b.Storages...)
		}
		if _, err := a.describeAny(ctx, addresses, a.nodePatience()); !isUnanswered(err) {
			return nil
		}
		proxied = true
		return viaProxy(api)
	})
	if proxied {
		return err
	}
	return a.withEveryGroup(ctx, direct)
}

// withProxyAPI calls f if the addresses are proxies that admit the user, and reports whether they are.
func (a *app) withProxyAPI(ctx context.Context, f func(*adminAPI) error) (served bool, _ error) {
	if conns, err := a.connections(); err == nil { // Otherwise withCluster reports the wrong flag.
		defer func() { _ = conns.Close() }() // Nothing is under way any more.
		if api := a.apiOfProxy(ctx, conns); api != nil {
			return true, a.clusterError(api, f(api))
		}
	}
	return false, nil
}

// connections returns an empty pool with the user's TLS settings and credentials.
func (a *app) connections() (*grpcx.Conns, error) { return a.connectionsAs(a.credentials) }

// connectionsAs is connections with other credentials, which may be nil.
func (a *app) connectionsAs(who grpcx.Credentials) (*grpcx.Conns, error) {
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{
		TLS: a.tls, Credentials: who, MaxMessage: int(a.maxMessage), Timeout: a.timeout, Network: a.network,
	})
	if err != nil {
		return nil, err
	}
	return &grpcx.Conns{Dial: dialer.Dial}, nil
}

// awaitNames waits for the first lookups of the addresses' hosts, which may take longer than nodePatience.
func (a *app) awaitNames(ctx context.Context, addresses ...string) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	_ = a.network.AwaitNames(ctx, addresses...) // The calls report it.
}

// withOwnAPI runs the service for a cluster in this process, and calls f with it.
func withOwnAPI(c *admin.Cluster, f func(*adminAPI) error, otherServers ...string) error {
	conn, stop, err := adminapi.InProcess(c, otherServers...)
	if err != nil {
		return err
	}
	defer stop()
	api := &adminAPI{Conn: conn, clustered: c.Clustered()}
	for _, b := range c.Brokers() {
		api.brokers = append(api.brokers, b.Nodes)
	}
	return f(api)
}

// apiOfProxy returns the API at the first address that answers. It is nil unless all addresses that answer serve the
// API for the same cluster.
func (a *app) apiOfProxy(ctx context.Context, conns *grpcx.Conns) *adminAPI {
	t := a.target
	addresses := slices.Concat(t.addresses, t.also)
	if a.local || !t.named && len(t.also) > 0 || !slices.Equal(bare(addresses), addresses) {
		return nil
	}
	layouts, err := a.askLayouts(ctx, conns, addresses)
	first := slices.IndexFunc(layouts[:len(t.addresses)], func(l *adminv1.GetLayoutResponse) bool { return l != nil })
	differs := func(l *adminv1.GetLayoutResponse) bool {
		return l != nil && !slices.Equal(nodesOfLayout(l), nodesOfLayout(layouts[first]))
	}
	if a.apiOff = errors.Is(err, adminapi.ErrOff); err != nil || first < 0 || slices.ContainsFunc(layouts, differs) {
		return nil
	}
	conn, err := conns.Get(addresses[first])
	if err != nil {
		return nil
	}
	api := &adminAPI{Conn: adminapi.Conn{ClientConnInterface: conn}, clustered: true}
	for _, b := range layouts[first].GetBrokers() {
		api.brokers = append(api.brokers,
			admin.Nodes{Name: b.GetName(), Storages: b.GetStorages(), ConfigSyncs: b.GetConfigSyncs()})
	}
	return api
}

// askLayouts returns the layout at each address, or nil for a dead address. It fails if an address refuses the call.
func (a *app) askLayouts(
	ctx context.Context, conns *grpcx.Conns, addresses []string,
) ([]*adminv1.GetLayoutResponse, error) {
	a.awaitNames(ctx, addresses...)
	ctx, cancel := context.WithTimeout(ctx, min(2*a.nodePatience(), a.timeout)) // The proxy may wait for a silent node.
	defer cancel()
	layouts := make([]*adminv1.GetLayoutResponse, len(addresses))
	asking, ctx := errgroup.WithContext(ctx)
	for i, address := range addresses {
		asking.Go(func() error {
			conn, err := conns.Get(address)
			if err != nil {
				return err
			}
			layouts[i], err = adminv1.NewClusterServiceClient(conn).GetLayout(ctx, &adminv1.GetLayoutRequest{Broker: a.broker})
			if err == nil {
				time.AfterFunc(a.nodePatience(), cancel) // As in discovery, one answer shortens the wait for the others.
			} else if isUnanswered(err) {
				return nil
			}
			return err
		})
	}
	return layouts, asking.Wait()
}

// nodesOfLayout lists the nodes as NAME/host:port. It sorts them, because each proxy has its own order.
func nodesOfLayout(l *adminv1.GetLayoutResponse) (all []string) {
	for _, b := range l.GetBrokers() {
		for _, address := range slices.Concat(b.GetStorages(), b.GetConfigSyncs()) {
			all = append(all, b.GetName()+"/"+address)
		}
	}
	slices.Sort(all)
	return all
}

// adviseOfAdminAPI names the proxy's setting if a command had to call the nodes itself, and has not reached them.
func (a *app) adviseOfAdminAPI(err error) {
	if a.apiOff && errdefs.ReasonOf(err) == grpcx.ReasonUnreachable {
		a.advise("The proxy's admin API is off, so the nodes were called directly. If this machine reaches only the " +
			"proxy, give it the cluster key or set its `adminAPI` to on.")
	}
}
