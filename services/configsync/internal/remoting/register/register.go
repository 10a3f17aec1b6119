package register

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Tables are the local tables.
type Tables interface {
	Snapshot(k entry.Kind) *table.Table
	// ChangeCount grows with each change of a table.
	ChangeCount(k entry.Kind) *watermark.Mark
}

// Role says whether the node leads.
type Role interface {
	// LeadingEpoch returns a channel that is closed when the node leads no more, or an error where it does not.
	LeadingEpoch() (epoch int64, over <-chan struct{}, err error)
	// LeadCount grows each time the node begins to lead.
	LeadCount() *watermark.Mark
}

// Options of a Registrar. Zero times get the defaults that are named.
type Options struct {
	NameServers              []string      // host:port
	Cluster, BrokerName      string        // the names in the slaves' configuration
	BrokerAddr, HAServerAddr string        // where slaves reach this service and the storage's raw port
	Proxy                    bool          // BrokerAddr is a proxy's address, as classic clients reach it
	Interval                 time.Duration // the pause between two registrations (30 s)
	Timeout                  time.Duration // the longest wait for one answer (6 s)
	Dial                     remoting.Dial
	Log                      *slog.Logger
	Meter                    metric.Meter
}

const (
	// handoverTime is how long a proxy stays registered by a node that leads no more.
	handoverTime = 30 * time.Second
	// changePause is how often the topic table is checked for changes, which then share one registration.
	changePause = 200 * time.Millisecond
)

// State is how the registration with one name server goes.
type State struct {
	NameServer              string
	Registered              bool
	LastError               error // nil if nothing has failed since the last success
	Registrations, Failures int64
}

// Registrar registers while the node leads.
type Registrar struct {
	o      Options
	tables Tables
	role   Role

	mu     sync.Mutex // guards states
	states map[string]*State

	stopped <-chan struct{} // closed at the end of Run
	closing sync.WaitGroup  // the connections that wait for handoverTime
}

// New makes a registrar.
func New(o Options, t Tables, r Role) *Registrar {
	o.Interval = cmp.Or(o.Interval, 30*time.Second)
	o.Timeout = cmp.Or(o.Timeout, 6*time.Second)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	out := &Registrar{o: o, tables: t, role: r, states: map[string]*State{}}
	for _, ns := range o.NameServers {
		out.states[ns] = &State{NameServer: ns}
	}
	out.registerMetrics(o.Meter)
	return out
}

// Run registers whenever the node leads, until ctx ends; it returns nil.
func (r *Registrar) Run(ctx context.Context) error {
	r.stopped = ctx.Done()
	defer r.closing.Wait()
	for ctx.Err() == nil {
		seen := r.role.LeadCount().Load()
		if _, over, err := r.role.LeadingEpoch(); err == nil {
			r.registerWhileLeading(ctx, over)
			continue
		}
		if err := r.role.LeadCount().Wait(ctx, seen+1); err != nil {
			return nil // ctx has ended
		}
	}
	return nil
}

// registerWhileLeading keeps the node registered with all name servers until over is closed or ctx ends.
func (r *Registrar) registerWhileLeading(ctx context.Context, over <-chan struct{}) {
	rctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all sync.WaitGroup
	for _, ns := range r.o.NameServers {
		all.Go(func() { r.keepRegistered(rctx, ns) })
	}
	select {
	case <-over:
	case <-ctx.Done():
	}
	cancel()
	all.Wait()
}

// keepRegistered keeps the node registered with one name server until ctx ends.
func (r *Registrar) keepRegistered(ctx context.Context, ns string) {
	pause := backoff.Backoff{Min: time.Second, Max: 30 * time.Second}
	for ctx.Err() == nil {
		registered, err := r.session(ctx, ns)
		if ctx.Err() != nil {
			return
		}
		r.recordFailure(ctx, ns, err)
		if registered {
			pause.Reset()
		}
		pause.Wait(ctx)
	}
}

// session registers over one connection until it is lost or ctx ends; then it takes the registration back.
func (r *Registrar) session(ctx context.Context, ns string) (registered bool, err error) {
	dctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	conn, err := remoting.Connect(dctx, r.o.Dial, ns, maxAnswer)
	cancel()
	if err != nil {
		return false, err
	}
	defer func() { r.close(ctx, conn) }()
	for {
		seen := r.tables.ChangeCount(entry.Topics).Load()
		if err := r.register(ctx, conn); err != nil {
			return registered, err
		}
		registered = true
		r.recordSuccess(ctx, ns)
		err := r.awaitRenewal(ctx, conn, seen)
		if ctx.Err() != nil {
			r.unregister(ctx, conn, ns)
		}
		if err != nil {
			return registered, err
		}
	}
}

// awaitRenewal returns nil when the next registration is due.
func (r *Registrar) awaitRenewal(ctx context.Context, conn *remoting.Conn, seen int64) error {
	if !r.o.Proxy {
		return conn.Idle(ctx, r.o.Interval)
	}
	for end := time.Now().Add(r.o.Interval); ; {
		err := conn.Idle(ctx, changePause)
		if err != nil || r.tables.ChangeCount(entry.Topics).Load() != seen || !time.Now().Before(end) {
			return err
		}
	}
}

// close ends a connection, and with it the registration unless another node has renewed that.
func (r *Registrar) close(ctx context.Context, conn *remoting.Conn) {
	if !r.o.Proxy || ctx.Err() == nil {
		_ = conn.Close() // No request is under way.
		return
	}
	r.closing.Go(func() {
		select {
		case <-time.After(handoverTime):
		case <-r.stopped:
		}
		_ = conn.Close() // No request is under way.
	})
}

// maxAnswer bounds the answers of a name server, which have next to no body.
const maxAnswer = 1 << 20

// register sends one REGISTER_BROKER request.
func (r *Registrar) register(ctx context.Context, conn *remoting.Conn) error {
	var topics []*entry.TopicConfig
	all := r.tables.Snapshot(entry.Topics)
	if r.o.Proxy {
		for e := range all.Ascend("") {
			if t, ok := e.Value.(*entry.TopicConfig); ok {
				topics = append(topics, t)
			}
		}
	}
	fields, body := Registration(r.o.Cluster, r.o.BrokerName, r.o.BrokerAddr, r.o.HAServerAddr, all.Version(), topics...)
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	_, _, err := conn.Call(ctx, remoting.RegisterBroker, fields, body)
	return err
}

// unregister sends UNREGISTER_BROKER after the end of ctx. If that fails, closing the connection has the same effect.
func (r *Registrar) unregister(ctx context.Context, conn *remoting.Conn, ns string) {
	r.recordUnregistered(ns)
	if r.o.Proxy {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(r.o.Timeout, time.Second))
	defer cancel()
	fields := brokerFields(r.o.Cluster, r.o.BrokerName, r.o.BrokerAddr)
	if _, _, err := conn.Call(ctx, remoting.UnregisterBroker, fields, nil); err != nil {
		r.o.Log.DebugContext(ctx, "a name server did not take the registration back", slog.String("name_server", ns), slog.Any("error", err))
	}
}

func (r *Registrar) recordSuccess(ctx context.Context, ns string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	st := r.states[ns]
	if !st.Registered {
		r.o.Log.InfoContext(ctx, "registered", slog.String("name_server", ns), slog.String("broker_addr", r.o.BrokerAddr))
	}
	st.Registered, st.LastError = true, nil
	st.Registrations++
}

func (r *Registrar) recordFailure(ctx context.Context, ns string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	st := r.states[ns]
	if st.Registered || st.LastError == nil || errdefs.ReasonOf(st.LastError) != errdefs.ReasonOf(err) {
		r.o.Log.WarnContext(ctx, "not registered with a name server", slog.String("name_server", ns), slog.Any("error", err))
	}
	st.Registered, st.LastError = false, err
	st.Failures++
}

func (r *Registrar) recordUnregistered(ns string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.states[ns].Registered = false
}

// States returns how the registrations go, in the order of the options.
func (r *Registrar) States() []State {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []State
	for _, ns := range r.o.NameServers {
		out = append(out, *r.states[ns])
	}
	return out
}

// brokerFields are the fields that name this broker.
func brokerFields(cluster, name, addr string) map[string]string {
	return map[string]string{"brokerName": name, "brokerAddr": addr, "clusterName": cluster, "brokerId": "0"}
}
