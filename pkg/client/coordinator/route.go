package coordinator

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

type service = configsyncv1.CoordinatorServiceClient

// pollsPerLine keeps long polls from using up the 4,096 streams of a connection, which other calls would wait for.
const pollsPerLine = 2048

// leaderlessTime is how long searches do not wait for a leader after one has waited in vain.
const leaderlessTime = 10 * time.Second

// idleTrust is how long a leader is not checked again while no consumer waits for it. It is less than a group takes by
// default to replace a silent master, so the searches are back at their full rate by then.
const idleTrust = 2 * time.Second

// leaders are the config sync nodes, and the one that leads as far as it is known.
type leaders struct {
	*nodes.Set[*node, *config.NodeStatus]
	dialer *grpcx.Dialer
	search singleflight.Group
	// leaderlessAt is when a search has last waited for a leader in vain; nil: a leader has been found since.
	leaderlessAt atomic.Pointer[time.Time]
	// foundStandIn says that the last search has ended with a stand-in.
	foundStandIn atomic.Bool
	// inProcessAt is Options.InProcess.
	inProcessAt func(addr string) InProcess

	mu     sync.Mutex // guards the following, and the conns of all nodes
	extra  []*grpc.ClientConn
	closed bool
}

type node struct {
	addr     string
	admin    configsyncv1.ConfigAdminServiceClient
	watch    *nodes.Watch // carries the calls of service and offsets
	service  service
	offsets  configsyncv1.OffsetServiceClient
	conns    []*pollConn
	standsIn atomic.Bool // it was last chosen in place of a master
}

// pollConn is a connection with the number of its long polls.
type pollConn struct {
	service
	polls int
}

func newLeaders(o config.Options) (*leaders, error) {
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{
		TLS: o.TLS, Credentials: o.Credentials, MaxMessage: o.MaxMessage, Timeout: o.Timeout,
		Providers: grpcx.Providers{TracerProvider: o.TracerProvider, MeterProvider: o.MeterProvider},
		Network:   o.Network,
	})
	if err != nil {
		return nil, err
	}
	l := &leaders{dialer: dialer}
	l.Set, err = nodes.New(o.Addresses, dialer, nodes.Kind[*node, *config.NodeStatus]{
		Example: "config sync node, such as 127.0.0.1:10921", Timeout: 2 * time.Second, Network: o.Network,
		Report: nodes.ConfigSyncReport, Roster: o.Roster,
		New: func(addr string, conn *grpc.ClientConn) *node {
			n := &node{addr: addr, admin: configsyncv1.NewConfigAdminServiceClient(conn)}
			n.watch = l.watched(n, conn)
			n.service = settling{configsyncv1.NewCoordinatorServiceClient(n.watch), l, n}
			n.offsets = configsyncv1.NewOffsetServiceClient(n.watch)
			n.conns = []*pollConn{{service: n.service}}
			return n
		},
		Status: func(ctx context.Context, n *node) (*config.NodeStatus, error) {
			return n.admin.Status(ctx, &configsyncv1.StatusRequest{OnlyRole: true})
		},
		Elects: func(*config.NodeStatus) bool { return true },
	})
	return l, err
}

// watched ends the calls to a node when another one leads: a node that hangs closes no connection.
func (l *leaders) watched(n *node, conn *grpc.ClientConn) *nodes.Watch {
	var ledAt time.Time
	return nodes.Watched(standInConn{l.Gate(n.addr, conn), &n.standsIn}, func(idle bool) bool {
		if idle && time.Since(ledAt) < idleTrust && l.Chosen() == n.addr {
			return false
		}
		began := time.Now()
		found, err := l.Find(context.Background())
		if found == n && !n.standsIn.Load() {
			ledAt = began
		}
		return err == nil && found != n
	})
}

// Find asks all nodes which one leads, or else stands in, and notes it.
func (l *leaders) Find(ctx context.Context) (*node, error) {
	return together(ctx, &l.search, func(ctx context.Context) (*node, error) {
		best, replies := l.findLeader(ctx)
		standsIn := best == nil
		if standsIn {
			best = bestStandIn(replies)
		}
		l.foundStandIn.Store(standsIn && best != nil)
		if best != nil {
			best.standsIn.Store(standsIn)
			l.Moved(best.addr)
			return best, nil
		}
		why, err := nodes.Reasons(replies, func(n *node, st *config.NodeStatus) string {
			return n.addr + " reports " + st.GetReason()
		})
		if err != nil {
			return nil, err
		}
		return nil, config.ErrNoMaster.WithMsg("no config sync node leads: %s", why)
	})
}

// findLeader returns the node that leads, or nil. Once a search has waited for a silent leader in vain, the next ones
// end soon after a stand-in has responded, so that a master that hangs does not hold each of them up. Such short
// searches would never find a master that responds slowly, so after leaderlessTime one waits in full again.
func (l *leaders) findLeader(ctx context.Context) (*node, []nodeReply) {
	const belowAllEpochs = -1
	since := l.leaderlessAt.Load()
	leaderless := since != nil && time.Since(*since) < leaderlessTime
	best, replies := l.Search(ctx, l.Candidates(), func(st *config.NodeStatus) (int64, bool) {
		if st.GetOpen() {
			return st.GetEpoch(), true
		}
		return belowAllEpochs, leaderless && st.GetStandIn() != nil
	}, (*config.NodeStatus).GetMasterAddress)
	leads := slices.ContainsFunc(replies, func(r nodeReply) bool { return r.Node == best && r.Status.GetOpen() })
	if leads {
		l.leaderlessAt.Store(nil)
		return best, replies
	}
	if !leaderless {
		l.leaderlessAt.Store(new(time.Now()))
	}
	return nil, replies
}

// together lets concurrent callers share one search, which bounds its own time.
func together[T any](ctx context.Context, g *singleflight.Group, find func(context.Context) (*T, error)) (*T, error) {
	select {
	case r := <-g.DoChan("", func() (any, error) { return find(context.WithoutCancel(ctx)) }):
		found, _ := r.Val.(*T)
		return found, r.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// acquire returns a connection to n with room for a long poll.
func (l *leaders) acquire(n *node) (*pollConn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, nodes.ErrClosed
	}
	for _, pc := range n.conns {
		if pc.polls < pollsPerLine {
			pc.polls++
			return pc, nil
		}
	}
	conn, err := l.dialer.Dial(n.addr)
	if err != nil {
		return nil, err
	}
	pc := &pollConn{configsyncv1.NewCoordinatorServiceClient(l.watched(n, conn)), 1}
	l.extra, n.conns = append(l.extra, conn), append(n.conns, pc)
	return pc, nil
}

func (l *leaders) release(pc *pollConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pc.polls--
}

// Close closes all connections.
func (l *leaders) Close() error {
	err := l.Set.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.extra {
		err = nodes.Join(err, conn.Close())
	}
	l.extra, l.closed = nil, true
	return err
}

// do calls f with the node that leads, again after an outage, until a time.
func (l *leaders) do(ctx context.Context, until time.Time, f func(*node) error) error {
	n, err := l.Guess()
	retry := nodes.NewRetry(l, time.Until(until), nil)
	defer retry.TraceWait(ctx, nodes.WaitForMaster)
	for err == nil {
		if err = f(n); err == nil {
			return nil
		}
		if err = nodes.Explain(err, n.addr); !outage(err) {
			return err
		}
		n, err = retry.Next(ctx, n, err)
	}
	if errdefs.ReasonOf(err) == nodes.ReasonNotMaster {
		return config.ErrNoMaster.Wrap(err)
	}
	return err
}

// outage reports whether another node, or the same one in a moment, may do better.
func outage(err error) bool {
	reason := errdefs.ReasonOf(err)
	return reason == nodes.ReasonNotMaster ||
		errdefs.ClassOf(err) == errdefs.Unavailable && reason != ErrCopyNotConfirmed.Reason &&
			reason != client.ErrArchiveUnavailable.Reason
}

// call makes a unary call at the node that leads.
func call[Q, R any](
	ctx context.Context, c *Client, method func(service, context.Context, Q, ...grpc.CallOption) (R, error), req Q,
) (resp R, err error) {
	ctx, cancel := c.bounded(ctx, 0)
	defer cancel()
	deadline, _ := ctx.Deadline()
	err = c.leaders.do(ctx, deadline, func(n *node) error {
		return c.afterReplay(ctx, n, func() (err error) {
			resp, err = method(n.service, ctx, req)
			return err
		})
	})
	return resp, err
}
