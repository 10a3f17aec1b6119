package authz

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/rights"
)

// See stands for the actions of a check that any right on the resource passes, and Get on the cluster too.
const See rights.Action = 0

// Caller is who makes a call. A nil Caller, which is what there is where no rule is in question, may do everything.
// All methods may be called concurrently, and an allowed check allocates nothing.
type Caller struct {
	g       *Guard
	method  string
	from    netip.AddrPort
	far     bool   // see Origin
	claimed string // the account that it has named
	proof   Proof  // nil: token
	token   string
	strict  bool  // enforced in mode audit too
	level   level // that its method needs

	found   atomic.Pointer[found]
	first   found       // what found points to at first
	checked atomic.Bool // the handler has made a check

	mu   sync.Mutex // guards held
	held []right    // what a watch checks again
}

// found is a caller in one state.
type found struct {
	state *state
	id    *rights.Identity // nil with err
	err   error
	quota *quota // nil: no limit
}

// right is any of the actions on a resource.
type right struct {
	anyOf rights.Action
	on    rights.Resource
}

type callerKey struct{}

// NewContext returns a context from which From returns c.
func NewContext(ctx context.Context, c *Caller) context.Context {
	if c == nil {
		return ctx
	}
	return context.WithValue(ctx, callerKey{}, c)
}

// From returns the caller of a handler; nil if the call needs no check.
func From(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// NewCaller returns a caller of another protocol; nil if the guard ignores its origin. The method and the account that
// it has claimed are for the audit log. Call Authenticate or a check next.
func (g *Guard) NewCaller(method string, from Origin, claimed string, proof Proof) *Caller {
	if g.Ignores(from) {
		return nil
	}
	return (&Caller{g: g, method: method, from: from.Address, far: from.Far, claimed: claimed, proof: proof}).begin()
}

// For returns the same caller for another call, without verifying its proof again.
func (c *Caller) For(method string) *Caller {
	if c == nil {
		return nil
	}
	next := &Caller{g: c.g, method: method, from: c.from, far: c.far, claimed: c.claimed, proof: c.proof, token: c.token}
	next.found.Store(c.find())
	return next
}

// Strict returns the same caller for a call whose checks are enforced in mode audit too.
func (c *Caller) Strict() *Caller {
	if c == nil {
		return nil
	}
	next := c.For(c.method)
	next.strict = true
	return next
}

func (c *Caller) begin() *Caller {
	c.first = c.lookUp(c.g.state.Load())
	c.found.Store(&c.first)
	return c
}

func (c *Caller) lookUp(s *state) found {
	f := found{state: s}
	if c.proof != nil {
		f.id, f.err = c.proof(s.snapshot)
	} else {
		f.id, f.err = s.snapshot.ByToken(c.token)
	}
	if f.id == nil && !c.g.On() {
		f.id, f.err = c.withoutAccounts(s, f.err)
	}
	if f.err != nil || f.id == nil {
		f.id = nil
		if f.err == nil {
			f.err = rights.ErrBadCredentials
		}
		return f
	}
	f.quota = s.quotas[f.id.Name()]
	return f
}

// find returns the caller in the present state. A node whose key is removed loses its streams (see review), but no
// right while they end, so that it gets no filtered list and no refusal of what is under way.
func (c *Caller) find() *found {
	f, s := c.found.Load(), c.g.state.Load()
	if f.state != s && f.id != rights.Node {
		f = new(c.lookUp(s))
		c.found.Store(f)
	}
	return f
}

// enforced reports whether a denial refuses the call. The mode audit spares no caller that the mode protected refuses.
func (c *Caller) enforced() bool {
	return c.g.enforces || c.strict || c.far && (c.Identity() == nil || c.Name() == rights.Anonymous) ||
		errors.Is(c.find().err, rights.ErrWrongKey)
}

// Identity returns the caller as the present document knows it; nil if it does not, or where rights are off.
func (c *Caller) Identity() *rights.Identity {
	if c == nil {
		return nil
	}
	return c.find().id
}

// Name returns the caller's account; "" if it is not identified, or where rights are off.
func (c *Caller) Name() string {
	if id := c.Identity(); id != nil {
		return id.Name()
	}
	return ""
}

// Address returns where the call comes from; the zero value if that is not known.
func (c *Caller) Address() netip.Addr {
	if c == nil {
		return netip.Addr{}
	}
	return c.from.Addr().Unmap()
}

// Unrestricted reports whether every check on a resource passes without a trace: rights are off, or the caller is
// Super. A handler that asks may skip its checks, and the work that they take.
func (c *Caller) Unrestricted() bool {
	if c == nil {
		return true
	}
	id := c.find().id
	if id == nil || !id.IsSuper() {
		return false
	}
	c.Checks()
	return true
}

// Checks notes that the handler checks each item of the call. It lets an answer through that is about no item.
func (c *Caller) Checks() {
	if c != nil && !c.checked.Load() {
		c.checked.Store(true)
	}
}

// Authenticate returns why the caller is not known. Like all checks it counts a denial, and returns nil in mode audit.
func (c *Caller) Authenticate() error { return c.require(anyAccount) }

// CheckSuper passes a Super account, root and nodes.
func (c *Caller) CheckSuper() error {
	c.Checks()
	return c.require(superOnly)
}

// CheckNode passes only a process with the cluster key.
func (c *Caller) CheckNode() error {
	c.Checks()
	return c.require(nodeOnly)
}

func (c *Caller) require(l level) error {
	if c == nil {
		return nil
	}
	f := c.find()
	if f.id != nil && l.admits(f.id) {
		return nil
	}
	if f.id == nil {
		l = anyAccount
	}
	return c.deny(f, cause{level: l}, rights.Decision{})
}

// Check returns nil if the caller may do one of the actions to the resource. Its error names account, action, resource
// and the command that grants the right.
func (c *Caller) Check(anyOf rights.Action, on rights.Resource) error {
	c.Checks()
	return c.check(right{anyOf, on})
}

func (c *Caller) check(r right) error {
	if c == nil {
		return nil
	}
	f := c.find()
	d := c.decide(f, r)
	if d.Allowed {
		return nil
	}
	return c.deny(f, cause{action: d.Action, on: d.Resource}, d)
}

func (c *Caller) decide(f *found, r right) rights.Decision {
	switch from := c.from.Addr(); {
	case f.id == nil && r.anyOf == See:
		return rights.Decision{Action: rights.Get, Resource: r.on}
	case f.id == nil:
		return rights.Decision{Action: r.anyOf & -r.anyOf, Resource: r.on}
	case r.anyOf != See && r.on.Kind == rights.ClusterKind && r.on == c.g.ClusterResource():
		return c.decideOnCluster(f.id, r.anyOf)
	case r.anyOf != See:
		return f.id.Decide(from, r.anyOf, r.on)
	default:
		if d := f.id.Decide(from, rights.All, r.on); d.Allowed {
			return d
		}
		if d := c.decideOnCluster(f.id, rights.Get); d.Allowed {
			return d
		}
		return f.id.Decide(from, rights.Get, r.on)
	}
}

// CheckFound is Check for a resource that the server has looked up, such as the topic of the record at an offset. A
// denial names it only to a caller that may see it, and otherwise says what.
func (c *Caller) CheckFound(anyOf rights.Action, on rights.Resource, what string) error {
	return c.conceal(c.Check(anyOf, on), anyOf, on, what)
}

func (c *Caller) conceal(err error, anyOf rights.Action, on rights.Resource, what string) error {
	if err == nil || c.Identity() == nil || c.May(See, on) {
		return err
	}
	return rights.ErrDenied.With("account", c.Name()).With("action", anyOf&-anyOf).With("resource", what).
		WithRemedy("an admin finds its name, and the command that grants the right, with: tandemctl rights denials")
}

// May is Check without a trace, for filtering lists. In mode audit it is always true.
func (c *Caller) May(anyOf rights.Action, on rights.Resource) bool {
	c.Checks()
	return c == nil || !c.enforced() || c.decide(c.find(), right{anyOf, on}).Allowed
}

// MayWatch is May for Get on the server's cluster, which shows all names.
func (c *Caller) MayWatch() bool { return c == nil || c.May(rights.Get, c.g.ClusterResource()) }

// CheckWatch is Check for Get on the server's cluster.
func (c *Caller) CheckWatch() error {
	if c == nil {
		return nil
	}
	return c.Check(rights.Get, c.g.ClusterResource())
}

// LimitToOwnAccount returns the account to which a list is limited, where "" stands for all. A caller that may not
// watch the cluster gets only its own account. The callers without credentials do not count as one account.
func (c *Caller) LimitToOwnAccount(asked string) (string, error) {
	if c.MayWatch() {
		return asked, nil
	}
	if own := c.Name(); own != "" && own != rights.Anonymous && (asked == "" || asked == own) {
		return own, nil
	}
	return asked, c.CheckWatch()
}

// Hold is Check for a right that the call needs as long as it lasts: see Watch.
func (c *Caller) Hold(anyOf rights.Action, on rights.Resource) error {
	c.Checks()
	return c.hold(right{anyOf, on})
}

// hold notes the right first, so that a change during the check is not missed.
func (c *Caller) hold(r right) error {
	if c != nil {
		c.mu.Lock()
		c.held = append(c.held, r)
		c.mu.Unlock()
	}
	return c.check(r)
}

// Watch returns a context that ends, with the denial as its cause, when a change takes the caller's account, its
// secret or a right that it holds. Call it before the checks, and stop when the call ends. The streams of Tandem's
// own gRPC are watched already.
func (c *Caller) Watch(ctx context.Context) (watched context.Context, stop func()) {
	if c == nil || !c.enforced() {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	w := c.watch(cancel)
	return ctx, func() {
		w.stop()
		cancel(nil)
	}
}

// watch is a call that a change may end.
type watch struct {
	c   *Caller
	end func(cause error)
}

func (c *Caller) watch(end func(error)) *watch {
	w := &watch{c, end}
	c.g.mu.Lock()
	c.g.watches[w] = struct{}{}
	c.g.mu.Unlock()
	w.reviewKey() // It may have been removed since the caller was found.
	return w
}

func (w *watch) stop() {
	w.c.g.mu.Lock()
	defer w.c.g.mu.Unlock()
	delete(w.c.g.watches, w)
}

// reviewKey ends the call of a node whose cluster key is no longer listed.
func (w *watch) reviewKey() {
	f, s := w.c.found.Load(), w.c.g.state.Load()
	if f.id == rights.Node && f.state != s && w.c.lookUp(s).id != rights.Node {
		w.stop()
		w.end(rights.ErrKeyRemoved)
	}
}

// review ends the call if it would be denied now.
func (w *watch) review() {
	w.reviewKey()
	w.c.mu.Lock()
	held := w.c.held
	w.c.mu.Unlock()
	err := w.c.require(w.c.level)
	for _, r := range held {
		if err == nil {
			err = w.c.check(r)
		}
	}
	if err != nil {
		w.stop()
		w.end(err)
	}
}
