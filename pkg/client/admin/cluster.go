package admin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/statusdelta"
)

// Errors about the choice of a broker group.
var (
	// ErrNoSuchBroker: the cluster has no broker group of that name.
	ErrNoSuchBroker = errdefs.New(errdefs.InvalidArgument, "NO_SUCH_BROKER", "there is no such broker group")
	// ErrSeveralBrokers: the call concerns one broker group, and Options.Broker chooses none.
	ErrSeveralBrokers = errdefs.New(errdefs.InvalidArgument, "SEVERAL_BROKERS", "this concerns one broker group")
)

// Cluster is the broker groups that some addresses lead to. All methods may be called concurrently.
type Cluster struct {
	*topology

	o      Options
	caller *authz.Caller // If it is nil, results show everything that the nodes show.
	isView bool          // For has made it.

	patience time.Duration // If it is not 0, Status uses it in place of Options.Patience.

	skip func(broker string) error // See Skipping. It may be nil.
}

// topology is what all views of a cluster share.
type topology struct {
	addresses []string
	conns     *grpcx.Conns // of discovery and Status
	reports   *reportCache
	admins    sync.Map             // has a client of package statusdelta for each connection to a storage
	settings  statusdelta.Settings // of config sync nodes and ledger members
	probes    probes
	compared  comparison
	ownReport func() *clusterv1.Proxy // It is nil outside of a proxy.

	refreshing sync.Mutex
	mu         sync.Mutex // guards the following
	layout     Layout
	all        []*Broker
	replaced   []*Broker // calls may still use them; the next Refresh closes them
	refreshed  time.Time
	closed     bool
}

// Open finds the nodes as Discover does. It fails if none of the addresses answers, or if no broker group has the name
// Options.Broker. With Options.Ledger there may be no addresses.
func Open(ctx context.Context, addresses []string, o Options) (*Cluster, error) {
	return open(ctx, addresses, o, func(c *Cluster) error { return c.Refresh(ctx) })
}

// OpenAt is Open for a layout that is known. It calls no node. Refresh changes only a layout that Discover has found.
func OpenAt(ctx context.Context, l Layout, o Options) (*Cluster, error) {
	return open(ctx, l.from, o, func(c *Cluster) error {
		c.refreshed = time.Now()
		c.take(l)
		return nil
	})
}

func open(ctx context.Context, addresses []string, o Options, find func(*Cluster) error) (*Cluster, error) {
	o = o.orDefault()
	conns, err := o.conns()
	if err != nil {
		return nil, err
	}
	c := &Cluster{o: o, topology: &topology{addresses: slices.Clone(addresses), conns: conns}}
	c.reports = newReportCache(conns, o.Patience)
	c.probes.open(context.WithoutCancel(ctx))
	if err = find(c); err == nil && o.Broker != "" {
		_, err = c.Broker(o.Broker)
	}
	if err != nil {
		return nil, nodes.Join(err, c.Close())
	}
	return c, nil
}

// For returns a view of the cluster, for a server that acts with its own credentials on behalf of a caller. The view
// acts on one broker group unless broker is "". Its results show only what the caller may see, whereas its safety checks
// see everything. The server checks the right to make the call. The view shares the connections, and is not closed.
func (c *Cluster) For(broker string, caller *authz.Caller) (*Cluster, error) {
	view := &Cluster{topology: c.topology, o: c.o, caller: caller, isView: true, skip: c.skip}
	if broker != "" {
		if _, err := c.Broker(broker); err != nil {
			return nil, err
		}
		view.o.Broker = broker
	}
	return view, nil
}

// Refresh finds the nodes again; Status does so by itself. A failure leaves the cluster as it was.
func (c *Cluster) Refresh(ctx context.Context) error {
	c.refreshing.Lock()
	defer c.refreshing.Unlock()
	s, err := newSurvey(c.addresses, c.o)
	switch {
	case c.ownReport != nil:
		s = c.ownSurvey()
	case len(c.addresses) == 0 && len(c.o.Ledger)+len(c.Layout().Brokers) > 0:
		return nil
	case err != nil:
		return err
	}
	l, err := s.run(ctx, c.conns, c.reports, c.o)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refreshed = time.Now()
	switch {
	case c.closed:
		return nodes.ErrClosed
	case err != nil:
		return err
	case s.withinProxy(): // Its report has the silent nodes too.
	case len(s.failures) > 0: // what has fallen silent stays: its absence is what Status has to show
		l = l.completedBy(c.layout)
	}
	c.take(l)
	return nil
}

// take makes a new layout the cluster's.
func (c *Cluster) take(l Layout) {
	for _, b := range c.replaced {
		_ = b.close() // nothing is lost by a failed goodbye
	}
	old := c.all
	c.layout, c.all = l, nil
	for _, n := range l.Brokers {
		i := slices.IndexFunc(old, func(b *Broker) bool {
			return b.Name == n.Name && sameSet(b.Storages, n.Storages) && sameSet(b.ConfigSyncs, n.ConfigSyncs)
		})
		if i < 0 {
			c.all = append(c.all, &Broker{Nodes: n, o: c.o})
		} else {
			c.all = append(c.all, old[i])
		}
	}
	c.replaced = slices.DeleteFunc(slices.Clone(old), func(b *Broker) bool { return slices.Contains(c.all, b) })
}

// completedBy adds to a layout that was found while nodes were silent what an earlier one had.
func (l Layout) completedBy(old Layout) Layout {
	if old.Clustered && len(l.Proxies) == 0 && len(l.Brokers) <= len(old.Brokers) {
		return old
	}
	for i := range l.Brokers {
		n := &l.Brokers[i]
		for _, was := range old.Brokers {
			if was.Name == n.Name {
				n.Storages, n.ConfigSyncs = appendNew(n.Storages, was.Storages...), appendNew(n.ConfigSyncs, was.ConfigSyncs...)
			}
		}
	}
	return l
}

func sameSet(a, b []string) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(s string) bool { return !slices.Contains(b, s) })
}

// Close closes all connections; calls under way end with an error.
func (c *Cluster) Close() (err error) {
	c.probes.close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, b := range slices.Concat(c.all, c.replaced) {
		err = errors.Join(err, b.close())
	}
	return errors.Join(err, c.conns.Close())
}

// Layout returns where the nodes of all broker groups are, whatever Options.Broker says. It must not be changed.
func (c *Cluster) Layout() Layout {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.layout
}

// Clustered reports whether the addresses mean the whole cluster, and not one broker group.
func (c *Cluster) Clustered() bool { return c.Layout().Clustered }

// everyBroker returns all broker groups, whatever Options.Broker says.
func (c *Cluster) everyBroker() []*Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.withSkipped(slices.Clone(c.all))
}

// Brokers returns the broker groups that calls act on, by name: all of them, or the one in Options.Broker.
func (c *Cluster) Brokers() []*Broker {
	return slices.DeleteFunc(c.everyBroker(), func(b *Broker) bool { return c.o.Broker != "" && b.Name != c.o.Broker })
}

// Broker returns the broker group of that name. For "" it returns the only one of Brokers, or ErrSeveralBrokers, or
// ErrMixedClusters.
func (c *Cluster) Broker(name string) (*Broker, error) {
	if err := c.Layout().mixed; err != nil && name == "" {
		return nil, err
	}
	if chosen := c.Brokers(); name == "" && len(chosen) == 1 {
		return chosen[0], nil
	}
	var names []string
	for _, b := range c.everyBroker() {
		names = append(names, b.Name)
		if b.Name == name {
			return b, nil
		}
	}
	if name == "" {
		return nil, ErrSeveralBrokers.WithMsg("this concerns one broker group, and there are %s", strings.Join(names, ", "))
	}
	return nil, ErrNoSuchBroker.WithMsg("there is no broker group %q; the addresses lead to %s",
		name, strings.Join(names, ", "))
}
