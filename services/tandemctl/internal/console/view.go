package console

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/atomictime"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

const (
	// The status is asked for this often while a page is looked at, and otherwise so that the next page is current.
	statusWatched, statusIdle = 400 * time.Millisecond, time.Second
	// pictureRefresh and listRefresh are the pauses after which the browser fetches a page again.
	pictureRefresh, listRefresh = 400 * time.Millisecond, 2 * time.Second
	// samplePause is the usual time between two samples of the tables.
	samplePause = 5 * time.Second
	// loginCheck is how often the cluster is asked whether it still takes a view's credentials.
	loginCheck = 2 * time.Second
)

var (
	errNotReached = errdefs.New(errdefs.Unavailable, "CLUSTER_NOT_REACHED", "the cluster was not reached yet").
			WithRemedy("the page Overview says why")
	errOnlyLedger = errdefs.New(errdefs.FailedPrecondition, "ONLY_LEDGER", "this console shows only a ledger").
			WithRemedy("start it with `--addr` too, for topics, groups and messages")
)

// view is the cluster as one account sees it.
type view struct {
	login       Login
	cluster     atomic.Pointer[admin.Cluster] // nil until an address has answered
	replication atomic.Pointer[replication]
	tables      atomic.Pointer[tables]
	marks       atomic.Pointer[marks]
	events      atomic.Pointer[eventList] // the latest ones, or nil
	looked      atomictime.Time           // when a page was last asked for
	// staleTables and staleMarks have a token when an action has outdated them.
	staleTables, staleMarks syncx.Wakeup
	questions, answers      questions // For answers, see keepingAnswers.
	traceAccess             traceAccess
	observed                chan struct{} // closed when traceAccess has seen the first status

	tried     chan struct{} // closed after the first try to connect; then the next two are set
	tryErr    error
	rightsOff bool

	stop  context.CancelFunc
	ended <-chan struct{} // closed when the view is stopped, or its credentials are refused
}

func newView(login Login) *view {
	v := &view{login: login, tried: make(chan struct{}), observed: make(chan struct{})}
	v.staleTables, v.staleMarks = syncx.NewWakeup(), syncx.NewWakeup()
	connecting := notice{Reason: "Connecting…", Tone: toneIdle}
	v.replication.Store(new(replication).blank(chip{"connecting", toneIdle}, connecting))
	v.tables.Store(&tables{})
	v.marks.Store(&marks{})
	return v
}

// reached returns the cluster, or an error that a page can show.
func (v *view) reached() (*admin.Cluster, error) {
	switch c := v.cluster.Load(); {
	case c == nil:
		return nil, errNotReached
	case len(c.Brokers()) == 0:
		return nil, errOnlyLedger
	default:
		return c, nil
	}
}

// run connects, and takes samples until ctx ends or the cluster refuses the credentials.
func (v *view) run(ctx context.Context, open Opener) {
	c := v.connect(ctx, open)
	if c == nil {
		return
	}
	var all sync.WaitGroup
	all.Go(func() { v.watchStatus(ctx, c) })
	all.Go(func() { v.watchTables(ctx, c) })
	all.Go(func() { v.watchMarks(ctx, c) })
	all.Go(func() { v.watchEvents(ctx, c) })
	for backoff.Sleep(ctx, loginCheck) {
		if _, err := v.identify(ctx, c); err != nil {
			v.stop()
		}
	}
	all.Wait()
	_ = c.Close() // nothing is lost by a failed goodbye
}

// connect tries until an address answers; nil: the view has ended.
func (v *view) connect(ctx context.Context, open Opener) *admin.Cluster {
	for {
		c, err := open(ctx, v.login)
		var off bool
		if err == nil {
			if off, err = v.identify(ctx, c); err != nil {
				_ = c.Close()
			}
		}
		if err == nil {
			v.cluster.Store(c)
		} else {
			v.replication.Store(v.replication.Load().blank(chip{"not reached", toneBad}, notices(err)...))
		}
		if refusal(err) != nil {
			v.stop()
		}
		if !syncx.IsClosed(v.tried) {
			v.tryErr, v.rightsOff = err, off
			close(v.tried)
		}
		if err == nil {
			return c
		}
		if !backoff.Sleep(ctx, time.Second) {
			return nil
		}
	}
}

// identify asks the broker groups who the caller is, and returns an error if that ends the view. Silence does not: the
// console is needed most when nodes are down, and every call is checked by the node that serves it.
func (v *view) identify(ctx context.Context, c *admin.Cluster) (rightsOff bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, loginCheck)
	defer cancel()
	if len(c.Brokers()) == 0 { // a ledger alone
		return false, v.statusRefusal(c.Status(ctx))
	}
	known, err := admin.Each(ctx, c, func(ctx context.Context, b *admin.Broker) (*config.Identity, error) {
		nodes, err := b.Config()
		if err != nil {
			return nil, err
		}
		return nodes.Rights().WhoAmI(ctx)
	})
	switch {
	case len(known) == 0:
		return errors.Is(err, config.ErrRightsOff), refusal(err)
	case v.login.Account == "": // The console's certificate, or the account anonymous, is no visitor's login.
		return false, rights.ErrNoCredentials
	}
	return false, nil // another broker group may not have a new account yet
}

func (v *view) watchStatus(ctx context.Context, c *admin.Cluster) {
	var pause time.Duration
	for refusals := 0; backoff.Sleep(ctx, pause); {
		s := c.Status(ctx)
		v.traceAccess.observe(s)
		if pause == 0 {
			close(v.observed)
		}
		pause = statusIdle
		if time.Since(v.looked.Load()) < 2*listRefresh {
			pause = statusWatched
		}
		if v.statusRefusal(s) == nil {
			refusals = 0
			v.replication.Store(v.replication.Load().next(s))
			continue
		}
		refusals++
		if refusals > 2 || v.login.Account == "" { // storages get a new account a moment after config sync
			v.stop()
		}
	}
}

// statusRefusal returns a node's refusal of the credentials, if no storage or ledger member has given its status.
// Without a login, it is also a refusal that a node has rights on.
func (v *view) statusRefusal(s *admin.Status) error {
	var errs []error
	var modes []string
	for _, g := range s.Brokers {
		for _, n := range g.Storages {
			errs, modes = append(errs, n.Err), append(modes, n.Status.GetRights().GetMode())
		}
	}
	for _, m := range s.Ledger {
		errs, modes = append(errs, m.Err), append(modes, m.Status.GetRights().GetMode())
	}
	if v.login.Account == "" && (slices.Contains(modes, "audit") || slices.Contains(modes, "enforce")) {
		return rights.ErrNoCredentials
	}
	if slices.Contains(errs, nil) {
		return nil
	}
	return refusal(errors.Join(errs...))
}

// resample has the next sample taken at once, so that the lists show what an action has changed.
func (v *view) resample() {
	v.staleTables.Send()
	v.staleMarks.Send()
}

// awaitSample waits until the next sample is due, and reports whether the view goes on.
func awaitSample(ctx context.Context, pause time.Duration, stale <-chan struct{}) bool {
	select {
	case <-time.After(pause):
	case <-stale:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (v *view) watchTables(ctx context.Context, c *admin.Cluster) {
	var pause, lastTook time.Duration
	for len(c.Brokers()) > 0 && awaitSample(ctx, pause, v.staleTables) {
		began := time.Now()
		t := v.tables.Load().sample(ctx, c)
		v.tables.Store(t)
		took := time.Since(began)
		pause = time.Second
		if len(t.times) > 0 { // else the second sample comes soon: a rate needs two
			pause = max(pause, samplePause-took)
		}
		// The nodes of a large cluster spend at most a fifth of their time on samples. One slow sample, as in a
		// failover, or the wait for a silent broker group says nothing about that.
		if len(t.failures) > 0 {
			took = 0
		}
		pause, lastTook = max(pause, 4*min(took, lastTook)), took
	}
}
