package authz

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// Options of a Guard.
type Options struct {
	Section Section // validated
	FS      vfs.FS  // has the key file; nil: the system has it
	// Service names the process in the audit file, which several may share.
	Service string
	// Cluster and Ledger are the names that "Cluster" and "Ledger" stand for in the right of a method.
	Cluster, Ledger string
	// NodeClusters returns the cluster names of the nodes behind a proxy. They take the place of Cluster if that is
	// empty, and always in the admin API, so that a rule means the same as at the nodes. It may be nil, or return none.
	NodeClusters func() []string
	// Source returns the address that rules see for the remote address of a connection. If it is nil, they see the
	// peer of the TCP connection.
	Source func(remote net.Addr) netip.AddrPort
	// Interfaces returns the machine's addresses, each with the prefix length of its subnet; nil: they are unknown.
	Interfaces func() []netip.Prefix
	// OpenAdminAPI says that no method of the admin API is reserved.
	OpenAdminAPI bool
	// SelfChecked are the full names of gRPC services whose handlers identify and check their callers themselves.
	SelfChecked []string
	Log         *slog.Logger         // nil: none
	Meters      metric.MeterProvider // nil: none
}

// Guard checks the callers of one service. All methods may be called concurrently.
type Guard struct {
	o          Options
	enforces   bool
	neighbours *network.Neighbours // nil in mode Off
	state      atomic.Pointer[state]
	audit      *auditLog
	denials    *denials
	// delayed and refused count the calls that met a quota.
	delayed, refused atomic.Int64

	changing sync.Mutex // held while the next state is made and applied

	mu                      sync.Mutex // guards the following
	watches                 map[*watch]struct{}
	problem, problemWithKey error
}

// state is what the guard decides by. It never changes.
type state struct {
	keys     *rights.Keys     // nil: there is no key file
	snapshot *rights.Snapshot // has no document where ACLs are off
	quotas   map[string]*quota
	replaced chan struct{} // closed when there is a newer state
}

// Open reads the key file and opens the audit file. The guard has no document yet.
func Open(o Options) (*Guard, error) {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler)).With(slog.String("component", "rights"))
	if err := o.Section.Validate(o.FS, true); err != nil {
		return nil, err
	}
	g := &Guard{o: o, watches: map[*watch]struct{}{}, denials: newDenials()}
	g.enforces, g.neighbours = g.Mode() == Protected || g.Mode() == Enforce, o.Section.Neighbours(o.Interfaces)
	g.audit = &auditLog{log: o.Log, service: o.Service}
	first := &state{replaced: make(chan struct{})}
	if o.Section.KeyFile != "" {
		var err error
		if first.keys, err = o.Section.readKeys(o.FS); err != nil {
			return nil, err
		}
	}
	first.snapshot = rights.Compile(nil, first.keys)
	g.state.Store(first)
	if err := g.measure(); err != nil {
		return nil, err
	}
	if !g.On() {
		if err := g.audit.open(o.Section.AuditFile); err != nil { // The process starts all the same.
			o.Log.Warn("the audit log goes to this log", slog.Any("error", err))
		}
		return g, nil
	}
	if err := g.audit.open(o.Section.AuditFile); err != nil {
		return nil, err
	}
	return g, nil
}

const meterName = "github.com/tandemlog/tandem/pkg/grpcx/authz"

func (g *Guard) measure() error {
	if g.o.Meters == nil {
		return nil
	}
	set, mode := instrument.New(g.o.Meters.Meter(meterName)), slices.Index([]string{Audit, Enforce}, g.Mode())+1
	set.Gauge("tandem.rights.mode", "{mode}", "rights.mode: 0 for off and protected, 1 for audit, and 2 for enforce.",
		func() int64 { return int64(mode) })
	set.Totals("tandem.rights.denials", "{denial}", "Denials; in mode audit, those that there would have been.",
		func(observe instrument.Observe) { observe(g.denials.total.Load()) })
	if !g.On() {
		return set.Err()
	}
	set.Totals("tandem.rights.quota.delays", "{call}", "Calls that have waited for the quota of their account.",
		func(observe instrument.Observe) { observe(g.delayed.Load()) })
	set.Totals("tandem.rights.quota.refusals", "{call}", "Calls that were refused by the quota of their account.",
		func(observe instrument.Observe) { observe(g.refused.Load()) })
	set.Gauge("tandem.rights.version", "{change}", "The counter of the accounts' version; -1: none is loaded.", func() int64 {
		if d := g.Document(); d != nil {
			return int64(d.Version.Counter)
		}
		return -1
	})
	return set.Err()
}

// Close writes the denials that are not logged yet, and closes the audit file.
func (g *Guard) Close() error {
	g.logDenials(time.Now(), true)
	return g.audit.close()
}

// Run follows the key file, ends overlaps of secrets, logs repeated denials and follows a rotation of the audit file,
// until ctx ends.
func (g *Guard) Run(ctx context.Context) error {
	if g.Keys() == nil && g.o.Section.AuditFile == "" {
		<-ctx.Done()
		return nil
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			if g.Keys() != nil {
				g.reloadKeys()
			}
			g.endOverlaps(now)
			g.audit.reopen()
			g.logDenials(now, false)
		case <-ctx.Done():
			return nil
		}
	}
}

// endOverlaps does not wait for the home, which may be out of reach.
func (g *Guard) endOverlaps(now time.Time) {
	g.changing.Lock()
	defer g.changing.Unlock()
	if g.On() && g.Snapshot().Outdated(now) {
		g.replace(g.Document(), g.Keys())
	}
}

// reloadKeys keeps the old keys while the file cannot be used.
func (g *Guard) reloadKeys() {
	keys, err := g.o.Section.readKeys(g.o.FS)
	g.mu.Lock()
	known := g.problemWithKey != nil
	g.problemWithKey = err
	g.mu.Unlock()
	switch {
	case err != nil && !known:
		g.o.Log.Warn("the key file cannot be used; the keys that were read before stay", slog.Any("error", err))
	case err == nil && !slices.Equal(keys.IDs(), g.Keys().IDs()):
		g.changing.Lock()
		defer g.changing.Unlock()
		g.replace(g.Document(), keys)
		g.o.Log.Info("the cluster keys have changed", slog.Any("key_ids", keys.IDs()))
	}
}

// On reports whether there are accounts and ACLs: the mode is Audit or Enforce.
func (g *Guard) On() bool { return g.o.Section.On() }

// Mode returns Off, Protected, Audit or Enforce.
func (g *Guard) Mode() string { return g.o.Section.Mode }

// Keys returns the present cluster keys; nil without a key file.
func (g *Guard) Keys() *rights.Keys { return g.state.Load().keys }

// Snapshot returns what the guard decides by at present.
func (g *Guard) Snapshot() *rights.Snapshot { return g.state.Load().snapshot }

// Document returns the document that was installed last, or nil. The caller must not change it.
func (g *Guard) Document() *rights.Document { return g.Snapshot().Document() }

// Changed returns a channel that is closed at the next change of the document or the keys. Get it before reading them.
func (g *Guard) Changed() <-chan struct{} { return g.state.Load().replaced }

// Install makes d the document by which the guard decides, whatever its version. When it returns, every check uses d,
// and the watched calls that have lost a right are cancelled. It does nothing where rights are off.
func (g *Guard) Install(d *rights.Document) {
	if !g.On() {
		return
	}
	g.changing.Lock()
	defer g.changing.Unlock()
	g.replace(d, g.Keys())
}

func (g *Guard) replace(d *rights.Document, keys *rights.Keys) {
	old, next := g.state.Load(), &state{keys: keys, snapshot: rights.Compile(d, keys), replaced: make(chan struct{})}
	if g.On() {
		next.quotas = quotasOf(d, old.quotas)
		if names := next.snapshot.Unreadable(); len(names) > 0 && !slices.Equal(names, old.snapshot.Unreadable()) {
			g.o.Log.Warn("no key of rights.keyFile opens the secrets of some accounts; add the key that has sealed them",
				slog.Int("accounts", len(names)), slog.String("first", names[0]))
		}
	}
	g.state.Store(next)
	close(old.replaced)
	g.mu.Lock()
	watches := slices.Collect(maps.Keys(g.watches))
	g.mu.Unlock()
	for _, w := range watches {
		w.review()
	}
}

// SetProblem has Status show why the document may be out of date; nil: it is not.
func (g *Guard) SetProblem(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.problem = err
}

func (g *Guard) problems() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Join(g.problem, g.problemWithKey)
}

// WarnIfOpen logs one line in mode Off, if the listener can be reached from other machines.
func (g *Guard) WarnIfOpen(listener net.Addr) {
	if a, ok := listener.(*net.TCPAddr); ok && g.Mode() == Off && !a.IP.IsLoopback() {
		g.o.Log.Warn("rights are off: every caller that reaches the port may read, write and administer; see rights.mode",
			slog.String("listen", a.String()))
	}
}
