package peers

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// A proxy that cannot reach a serving master is cut off, and sends its clients to another proxy. It does so only if
// another proxy or a storage reports such a master: where none serves, clients have nowhere better to go, and may read
// from an acting master. For a proxy that gets no report at all, see isolation.go.

const (
	// refreshInterval is how often a proxy that reaches all masters learns which other proxies there are.
	refreshInterval = 5 * time.Second
	// maxDirectQueries bounds the silent proxies that are asked directly.
	maxDirectQueries = 4
)

// ErrCutOff is why a proxy is not ready while it sends its clients away.
var ErrCutOff = errdefs.New(errdefs.Unavailable, "MASTER_NOT_REACHED",
	"this proxy cannot reach a master that serves, or may serve").
	WithRemedy("repair the network between them, or correct `storages` and `configsyncs` of the proxy")

// RedirectDecision says whether a proxy keeps its clients or sends them to another proxy.
type RedirectDecision struct {
	// CutOff says that the clients must go to another proxy.
	CutOff bool
	// SuccessorAddrs has the addresses of that proxy for classic clients, by broker group, or nil if they are unknown.
	SuccessorAddrs map[string]string
	// ForceReconnect says that the clients must try their other addresses now, although the proxy stays.
	ForceReconnect bool
	// Isolated says that the proxy stays for consumers only, as a master may serve elsewhere.
	Isolated bool
}

// WatchForCutOff calls redirect about once a second until ctx ends or the proxy drains. delivered counts the messages
// that consumers have got from this proxy.
func (a *Announcer) WatchForCutOff(ctx context.Context, delivered func() int64, redirect func(RedirectDecision)) error {
	ctx = tracing.Untraced(ctx)
	var others []*clusterv1.Proxy
	var alone isolationTracker
	var remembered, since time.Time // since is when this proxy was first found to be cut off.
	for draw := rand.Int(); backoff.Sleep(ctx, route.PollInterval); {
		own, reports, lacks := a.OwnReport(), others, slices.ContainsFunc(a.Cluster.Brokers(), lacksMaster)
		if lacks {
			reports = a.gatherReportsInOutage(ctx, others)
		} else if time.Since(remembered) >= refreshInterval || time.Since(a.StartedAt) < refreshInterval {
			if now, ok := a.fetchOtherReports(ctx); ok {
				others, remembered = now, time.Now()
			}
		}
		for _, b := range a.Cluster.Brokers() {
			reaches := func(p *clusterv1.Proxy) bool { return reachesMaster(p, b.Name) }
			b.SetReachedByOtherProxies(lacks && slices.ContainsFunc(reports, reaches))
		}
		delay, cutOff := a.assessCutOff(own, reports)
		if !lacks || !cutOff {
			since = time.Time{}
		} else if since.IsZero() {
			since = time.Now()
		}
		next := RedirectDecision{CutOff: !since.IsZero() && time.Since(since) > delay}
		if next.CutOff {
			next.SuccessorAddrs = successorWhenCutOff(own, reports, draw)
		}
		if a.draining.Load() {
			break
		}
		a.setCutOff(next.CutOff)
		alone.observe(!cutOff && a.seemsIsolated(reports), delivered(), time.Now())
		next.Isolated = alone.outlastsElection(time.Now())
		a.setIsolated(next.Isolated)
		a.hearsNoPeer.Store(next.Isolated && !slices.ContainsFunc(reports, isRunning))
		if alone.beginReconnectRound(time.Now()) {
			redirect(RedirectDecision{ForceReconnect: true})
			backoff.Sleep(ctx, alone.reconnectRoundDuration())
		}
		redirect(next)
	}
	<-ctx.Done()
	return nil
}

func lacksMaster(b *route.Broker) bool { return b.Down() || b.LacksConfigLeader() }

func reachesMaster(p *clusterv1.Proxy, broker string) bool {
	return isRunning(p) && slices.ContainsFunc(p.GetRoutes(), func(r *clusterv1.Route) bool {
		return r.GetName() == broker && r.GetHasMaster()
	})
}

// CheckCutOff returns ErrCutOff while the proxy sends its clients to other proxies.
func (a *Announcer) CheckCutOff() error {
	if a.cutOffFromMaster.Load() {
		return ErrCutOff
	}
	return nil
}

func (a *Announcer) setCutOff(cutOff bool) {
	switch {
	case a.cutOffFromMaster.Swap(cutOff) == cutOff:
	case cutOff:
		a.log.Warn("this proxy sends its clients to other proxies, and is not ready", slog.Any("error", ErrCutOff))
	default:
		a.log.Info("this proxy serves clients again")
	}
}

// assessCutOff reports whether clients would be better off elsewhere, and for how long that has to hold: others may
// take a lost master for serving until they notice its loss. A proxy that still reaches some master yields only to one
// that reaches more. Otherwise all proxies might send their clients away because of one broker group.
func (a *Announcer) assessCutOff(own *clusterv1.Proxy, reports []*clusterv1.Proxy) (delay time.Duration, yes bool) {
	if slices.ContainsFunc(reports, func(p *clusterv1.Proxy) bool { return isRunning(p) && reachesMoreMasters(p, own) }) {
		return route.ElectionTime, true
	}
	for _, b := range a.Cluster.Brokers() {
		if b.Up() {
			return 0, false
		}
		if timeout, reported := b.StorageReportsMaster(); reported {
			delay, yes = max(delay, route.ElectionTime, timeout+route.PollTimeout), true
		}
	}
	return delay, yes
}

// reachesMoreMasters reports whether p reaches each master and each leader that this proxy reaches, and a further one.
func reachesMoreMasters(p, own *clusterv1.Proxy) bool {
	more := false
	asMuch := slices.EqualFunc(own.GetRoutes(), p.GetRoutes(), func(mine, its *clusterv1.Route) bool {
		more = more || its.GetHasMaster() != mine.GetHasMaster() || its.GetHasLeader() != mine.GetHasLeader()
		return mine.GetName() == its.GetName() && (its.GetHasMaster() || !mine.GetHasMaster()) &&
			(its.GetHasLeader() || !mine.GetHasLeader())
	})
	return asMuch && more
}

// successorWhenCutOff returns the classic addresses of the proxy that takes this proxy's clients, or nil. A silent
// proxy counts only if it is the only other one, such as the proxy beside the master of a pair. Of several silent ones
// any may be dead, so clients then do better to try their other addresses.
func successorWhenCutOff(own *clusterv1.Proxy, reports []*clusterv1.Proxy, draw int) map[string]string {
	reports = slices.DeleteFunc(slices.Clone(reports), (*clusterv1.Proxy).GetStopped)
	if len(reports) == 1 {
		reports[0] = proto.CloneOf(reports[0])
		reports[0].Age = nil
	}
	reports = slices.DeleteFunc(reports, func(p *clusterv1.Proxy) bool { return !reachesMoreMasters(p, own) })
	return successorAddresses(own, reports, draw)
}

// fetchOtherReports returns the reports of the other proxies that the config sync nodes have. It returns false if no
// node answers.
func (a *Announcer) fetchOtherReports(ctx context.Context) ([]*clusterv1.Proxy, bool) {
	reports, ok := a.fetchAllReports(ctx)
	own := a.OwnReport()
	return slices.DeleteFunc(reports, func(p *clusterv1.Proxy) bool { return sameProxy(p, own) }), ok
}

func sameProxy(a, b *clusterv1.Proxy) bool {
	return a.GetHost() == b.GetHost() && a.GetListen() == b.GetListen()
}

// gatherReportsInOutage returns the latest reports of the other proxies. It directly asks those that no config sync
// node hears from, as this proxy may reach no such node. remembered are the reports from before the outage. peerReports
// cannot replace them: it is empty with local routes, and forgets a proxy after two minutes of a partition.
func (a *Announcer) gatherReportsInOutage(ctx context.Context, remembered []*clusterv1.Proxy) []*clusterv1.Proxy {
	reports, _ := a.fetchOtherReports(ctx)
	for _, old := range remembered {
		if !slices.ContainsFunc(reports, func(p *clusterv1.Proxy) bool { return sameProxy(p, old) }) {
			old = proto.CloneOf(old)
			old.Age = durationpb.New(time.Hour)
			reports = append(reports, old)
		}
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	asked := 0
	for i, p := range reports {
		if addr := a.proxyAddress(p); addr != "" && !isRunning(p) && !p.GetStopped() && asked < maxDirectQueries {
			asked++
			calls.Go(func() {
				if now := a.fetchReportFromProxy(ctx, addr); now != nil && sameProxy(now, p) {
					reports[i] = now
				}
			})
		}
	}
	return reports
}

// proxyAddress returns where another proxy may be reached from here, or "".
func (a *Announcer) proxyAddress(p *clusterv1.Proxy) string {
	listen, err := netip.ParseAddrPort(p.GetListen())
	switch {
	case err != nil, listen.Addr().IsLoopback() && p.GetHost() != a.ReportedHost():
		return ""
	case listen.Addr().IsUnspecified():
		_, port, _ := net.SplitHostPort(p.GetListen()) // it was parsed above
		return net.JoinHostPort(p.GetHost(), port)
	}
	return p.GetListen()
}

// directQueryTimeout covers the four round trips of a call on a new connection with TLS to a distant proxy.
const directQueryTimeout = 750 * time.Millisecond

// fetchReportFromProxy returns the report of the proxy at addr, or nil.
func (a *Announcer) fetchReportFromProxy(ctx context.Context, addr string) *clusterv1.Proxy {
	conn, err := a.Cluster.ProxyDialer.Dial(addr)
	if err != nil {
		return nil
	}
	defer conn.Close() //nolint:errcheck // the answer has come, or is given up
	ctx, cancel := context.WithTimeout(ctx, directQueryTimeout)
	defer cancel()
	resp, _ := clusterv1.NewDiscoveryServiceClient(conn).Describe(ctx, &clusterv1.DescribeRequest{}) // It may be nil.
	if resp.GetKind() != clusterv1.NodeKind_NODE_KIND_PROXY || len(resp.GetProxies()) != 1 {
		return nil
	}
	return resp.GetProxies()[0]
}
