package admin

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/human"
)

// Proxies are asked about their clients through the config sync nodes, as each proxy reaches those. Neither tandemctl
// nor another proxy need reach a proxy's own port.

// usageTimeout bounds the wait for one proxy.
const usageTimeout = 3 * time.Second

// ErrProxySilent is the failure of a proxy whose clients are missing from a list.
var ErrProxySilent = errdefs.New(errdefs.Unavailable, "PROXY_SILENT", "a proxy has not listed its clients").
	WithRemedy("try again; `tandemctl status` says whether the proxy is down, and it is forgotten 2 minutes after that")

// relay is a config sync node, with the reports of the proxies that it knows.
type relay struct {
	address string
	reports []*clusterv1.Proxy
}

// askProxies returns the answers of all proxies, and an error for each proxy that has not answered. The clients in the
// answers have their proxy's address.
func (c *Cluster) askProxies(
	ctx context.Context, query *clusterv1.UsageQuery,
) (answers []*clusterv1.UsageReport, missing []error, err error) {
	if query.Account, err = c.caller.LimitToOwnAccount(query.GetAccount()); err != nil {
		return nil, nil, err
	}
	relays, proxies, err := c.findRelays(ctx)
	if err != nil {
		return nil, nil, err
	}
	parts, errs := make([][]*clusterv1.UsageReport, len(proxies)), make([]error, len(proxies))
	var all sync.WaitGroup
	for i, p := range proxies {
		all.Go(func() { parts[i], errs[i] = c.askProxy(ctx, p, relays, query) })
	}
	all.Wait()
	for i, p := range proxies {
		switch class := errdefs.ClassOf(errs[i]); {
		case errs[i] == nil:
			answers = append(answers, parts[i]...)
		case class == errdefs.PermissionDenied || class == errdefs.Unauthenticated:
			return nil, nil, errs[i]
		default:
			missing = append(missing, proxyFailure(p, errs[i]))
		}
	}
	return answers, missing, nil
}

// findRelays returns the config sync nodes that answer, and all proxies that have not stopped in order. It fails if no
// node answers, because an empty list would say that there is no client.
func (c *Cluster) findRelays(ctx context.Context) (relays []relay, _ []ProxyStatus, failure error) {
	var mu sync.Mutex
	var all sync.WaitGroup
	var reports []*clusterv1.Proxy
	for _, b := range c.everyBroker() {
		for _, addr := range b.ConfigSyncs {
			all.Go(func() {
				known, err := c.askForReports(ctx, addr)
				mu.Lock()
				defer mu.Unlock()
				if failure = cmp.Or(failure, err); err == nil {
					relays, reports = append(relays, relay{addr, known}), append(reports, known...)
				}
			})
		}
	}
	all.Wait()
	if len(relays) == 0 {
		return nil, nil, cmp.Or[error](failure, ErrNoConfigSync)
	}
	if c.ownReport != nil {
		reports = append(reports, c.ownReport())
	}
	return relays, proxiesOf(reports), nil
}

// askProxy tries the nodes to which a proxy has reported lately, in the order in which they have answered.
func (c *Cluster) askProxy(
	ctx context.Context, p ProxyStatus, relays []relay, query *clusterv1.UsageQuery,
) (parts []*clusterv1.UsageReport, err error) {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	run := &clusterv1.ProxyRun{Listen: p.Report.GetListen(), StartedAt: p.Report.GetStartedAt()}
	isFresh := func(r *clusterv1.Proxy) bool {
		return r.GetListen() == run.GetListen() && proto.Equal(r.GetStartedAt(), run.GetStartedAt()) &&
			r.GetAge().AsDuration() <= proxySilence
	}
	err = ErrProxySilent
	for _, r := range relays {
		if err != nil && ctx.Err() == nil && slices.ContainsFunc(r.reports, isFresh) {
			parts, err = c.askThrough(ctx, r.address, &clusterv1.GetUsageRequest{Proxy: run, Query: query})
		}
	}
	for _, part := range parts {
		for _, client := range part.GetClients() {
			client.Proxy = p.Address
		}
	}
	return parts, err
}

func (c *Cluster) askThrough(
	ctx context.Context, node string, req *clusterv1.GetUsageRequest,
) (parts []*clusterv1.UsageReport, _ error) {
	conn, err := c.conns.Get(node)
	if err != nil {
		return nil, err
	}
	stream, err := clusterv1.NewUsageRelayServiceClient(conn).GetUsage(ctx, req)
	for err == nil {
		var resp *clusterv1.GetUsageResponse
		if resp, err = stream.Recv(); err == nil {
			parts = append(parts, resp.GetReport())
		}
	}
	if errors.Is(err, io.EOF) {
		return parts, nil
	}
	return nil, grpcx.FromStatus(err)
}

// proxyFailure says why the clients of a proxy are missing.
func proxyFailure(p ProxyStatus, err error) error {
	failure := ErrProxySilent.WithMsg("the proxy %s has not listed its clients", p.Address)
	switch {
	case !p.Up:
		failure = failure.WithMsg("the proxy %s has not reported for %s", p.Address,
			human.Duration(p.Report.GetAge().AsDuration()))
	case !p.Report.GetServesUsage():
		failure = ErrTooOldForUsage.WithMsg("the proxy %s is too old to list its clients", p.Address)
	case errdefs.ClassOf(err) == errdefs.Unimplemented:
		failure = ErrTooOldForUsage.WithMsg("the config sync nodes are too old to ask the proxy %s", p.Address)
	}
	return failure.With("address", p.Address)
}
