package authz

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
)

// Errors of calls.
var (
	// ErrOff refuses a method that is about accounts.
	ErrOff = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_OFF", "ACLs are off in this process").
		WithRemedy("set rights.keyFile, and rights.mode to audit or enforce")
	// ErrUnchecked takes the place of an answer for which no right was checked.
	ErrUnchecked = errdefs.New(errdefs.Internal, "RIGHT_NOT_CHECKED",
		"the answer is withheld, because the server has not checked the caller's right").
		WithRemedy("report this as a bug")
)

// changesBySuper are the methods of the nodes that need a Super account and change something. The others only read.
var changesBySuper = []string{"Import", "ChangeMembers", "GiveUpArchivedPast", "Repair"}

// method is one method behind the guard.
type method struct {
	Right
	g         *Guard
	name      string
	reserved  bool // It needs its right in every mode but Off.
	audited   bool
	changes   bool // It is audited even where rights are off.
	byRequest bool // a need names a field
}

// Protect implements grpcx.Guard. It fails with ErrNoRight, also where rights are off.
func (g *Guard) Protect(d *grpc.ServiceDesc) (*grpc.ServiceDesc, error) {
	if slices.Contains(g.o.SelfChecked, d.ServiceName) {
		return d, nil
	}
	out := *d
	out.Methods, out.Streams = slices.Clone(d.Methods), slices.Clone(d.Streams)
	for i, desc := range d.Methods {
		m, err := g.method(d.ServiceName, desc.MethodName)
		if err != nil {
			return nil, err
		}
		out.Methods[i].Handler = m.unary(desc.Handler)
	}
	for i, desc := range d.Streams {
		m, err := g.method(d.ServiceName, desc.StreamName)
		if err != nil {
			return nil, err
		}
		out.Streams[i].Handler = m.stream(desc)
	}
	return &out, nil
}

func (g *Guard) method(service, name string) (*method, error) {
	m := &method{g: g, name: "/" + service + "/" + name}
	if strings.HasPrefix(service, "grpc.reflection.") { // for any account
		return m, nil
	}
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + name))
	desc, ok := found.(protoreflect.MethodDescriptor)
	if !ok {
		return nil, ErrNoRight.With("method", service+"."+name)
	}
	var err error
	m.Right, err = RightOf(desc)
	m.audited = m.administers() || desc.Input().Fields().ByName("validate_only") != nil
	m.changes = m.audited && (!m.Super || desc.Input().Fields().ByName("validate_only") != nil ||
		slices.Contains(changesBySuper, name))
	m.reserved = m.isReserved()
	m.audited = m.changes || m.audited && g.On()
	m.byRequest = slices.ContainsFunc(m.Needs, func(n Need) bool { return len(n.Path) > 0 })
	return m, err
}

func (m *method) caller(ctx context.Context) *Caller {
	c := m.g.callerOf(ctx, m.name)
	c.strict, c.level = m.Strict || m.reserved, m.level()
	return c.begin()
}

// fixed returns the resource of a need without a field.
func (m *method) fixed(n *Need) rights.Resource {
	if n.Kind == rights.LedgerKind {
		return rights.Ledger(m.g.o.Ledger)
	}
	return m.g.ClusterResource()
}

// admit makes the checks that need no request. With hold, the rights are checked again at each change.
func (m *method) admit(c *Caller, hold bool) error {
	err := c.require(m.level())
	for i := range m.Needs {
		if n := &m.Needs[i]; err == nil && len(n.Path) == 0 {
			err = c.need(right{n.AnyOf, m.fixed(n)}, hold)
		}
	}
	return err
}

func (c *Caller) need(r right, hold bool) error {
	if hold {
		return c.hold(r)
	}
	return c.check(r)
}

// checkRequest checks the names in a request.
func (m *method) checkRequest(c *Caller, req any, hold bool) error {
	if id := c.find().id; !m.byRequest || id == rights.Node || id == rights.Root {
		return nil
	}
	msg, ok := req.(proto.Message)
	if !ok {
		return ErrUnchecked
	}
	for i := range m.Needs {
		n := &m.Needs[i]
		if len(n.Path) == 0 {
			continue
		}
		err := eachName(msg.ProtoReflect(), n.Path, func(name string) error {
			if m.DeadLetters && c.OwnsDeadLetters(name) {
				return nil
			}
			r := right{n.AnyOf, rights.Resource{Kind: n.Kind, Name: name}}
			if name == "" && c.enforced() && !c.decide(c.find(), r).Allowed { // no grant would help
				return errdefs.Invalid(n.field(), "is empty")
			}
			return c.need(r, hold)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *method) unary(next grpc.MethodHandler) grpc.MethodHandler {
	if !m.g.On() && m.Strict {
		return func(any, context.Context, func(any) error, grpc.UnaryServerInterceptor) (any, error) {
			return nil, grpcx.ToStatus(ErrOff)
		}
	}
	unchecked := next
	if m.changes {
		unchecked = m.onlyAuditUnary(next)
	}
	return func(srv any, ctx context.Context, decode func(any) error, outer grpc.UnaryServerInterceptor) (any, error) {
		if !m.needsCaller(ctx) {
			return unchecked(srv, ctx, decode, outer)
		}
		c := m.caller(ctx)
		if err := m.admit(c, false); err != nil {
			return nil, grpcx.ToStatus(err)
		}
		// The request is checked innermost, so that the interceptors log a refusal and make its status.
		return next(srv, NewContext(ctx, c), decode,
			func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
				return outer(ctx, req, info, func(ctx context.Context, req any) (any, error) {
					return m.call(ctx, c, req, handler)
				})
			})
	}
}

func (m *method) call(ctx context.Context, c *Caller, req any, handler grpc.UnaryHandler) (any, error) {
	if err := m.checkRequest(c, req, false); err != nil {
		return nil, err
	}
	var who actor
	if m.audited {
		who = c.actorOf(ctx) // The call may remove its account.
		ctx = who.passOn(ctx)
	}
	resp, err := handler(ctx, req)
	if err == nil && m.ByHandler && !c.checked.Load() {
		resp, err = nil, ErrUnchecked
	}
	if m.audited {
		m.audit(c, who, req, err)
	}
	return resp, err
}

// audit writes a call that has ended to the audit log. The request may be nil.
func (m *method) audit(c *Caller, who actor, req any, err error) {
	if errdefs.As(err) == nil {
		err = grpcx.FromStatus(err) // A handler may have made the status itself.
	}
	l := c.callLine(who.account, "call", err)
	l.Address, l.Via, l.Resource = who.address, who.via, m.resources(req)
	switch preview := req.(type) {
	case interface{ GetDryRun() bool }:
		l.DryRun = preview.GetDryRun()
	case interface{ GetValidateOnly() bool }:
		l.DryRun = preview.GetValidateOnly()
	}
	if msg, ok := req.(proto.Message); ok && ofAdminAPI(m.name) {
		l.Target = targetOf(msg)
	}
	if msg, ok := req.(proto.Message); ok && m.changes && !m.Strict { // Changes of accounts get a line of their own.
		l.Fields = fieldsOf(msg)
	}
	m.g.write(l)
}

// resources lists what an admin call was about. The request may be nil.
func (m *method) resources(req any) string {
	var all []string
	for i := range m.Needs {
		n := &m.Needs[i]
		if names := m.g.nodeClusters(m.name); n.Kind == rights.ClusterKind && len(names) > 0 {
			all = append(all, rights.Cluster(strings.Join(names, ",")).String())
		} else if msg, ok := req.(proto.Message); len(n.Path) == 0 {
			all = append(all, m.fixed(n).String())
		} else if ok {
			_ = eachName(msg.ProtoReflect(), n.Path, func(name string) error {
				all = append(all, rights.Resource{Kind: n.Kind, Name: clip(name)}.String())
				return nil
			})
		}
	}
	return strings.Join(all, " ")
}

func (m *method) stream(desc grpc.StreamDesc) grpc.StreamHandler {
	if !m.g.On() && m.Strict {
		return func(any, grpc.ServerStream) error { return ErrOff }
	}
	unchecked := desc.Handler
	if m.changes {
		unchecked = m.onlyAuditStream(desc.Handler)
	}
	return func(srv any, ss grpc.ServerStream) error {
		if !m.needsCaller(ss.Context()) {
			return unchecked(srv, ss)
		}
		c := m.caller(ss.Context())
		s := &stream{ServerStream: ss, m: m, c: c, ctx: NewContext(ss.Context(), c), oneRequest: !desc.ClientStreams}
		if c.enforced() || c.far || c.Identity() == rights.Node {
			if _, ok := ss.(grpcx.Ender); !ok {
				return ErrUnchecked
			}
			defer c.watch(s.end).stop()
		}
		if err := m.admit(c, true); err != nil {
			if e := errdefs.As(err); e != nil && desc.ClientStreams {
				return e.With("sequence", 1) // from which on nothing was carried out
			}
			return err
		}
		var who actor
		if m.audited {
			who = c.actorOf(s.ctx)
			s.ctx = who.passOn(s.ctx)
		}
		err := desc.Handler(srv, s)
		if lost := s.lost.Load(); lost != nil && (err == nil || errors.Is(err, context.Canceled)) {
			err = *lost
		}
		if m.audited && (!m.byRequest || s.passed.Load()) { // Otherwise the log has a denial.
			m.audit(c, who, s.request.get(), err)
		}
		return err
	}
}

// stream checks each request, and sends nothing before the checks.
type stream struct {
	grpc.ServerStream
	m          *method
	c          *Caller
	ctx        context.Context //nolint:containedctx // a stream has one
	oneRequest bool
	request    firstRequest          // is kept only for an audited call
	passed     atomic.Bool           // a request has passed its checks
	lost       atomic.Pointer[error] // why a change has ended the stream
}

func (s *stream) Context() context.Context { return s.ctx }

// How long the handler of a stream has to end it by itself.
const (
	deniedGrace = 500 * time.Millisecond
	// rotationGrace covers the sends that are under way on a proxy's stream.
	rotationGrace = 3 * time.Second
)

func (s *stream) end(cause error) {
	s.lost.Store(&cause)
	grace := deniedGrace
	if s.denial() == nil {
		grace = rotationGrace
	}
	if e, ok := s.ServerStream.(grpcx.Ender); ok {
		e.End(cause, grace)
	}
}

// denial returns why the stream may not go on. The removal of a node's key is a planned step, so its stream finishes
// what is under way, as when the server stops.
func (s *stream) denial() error {
	if lost := s.lost.Load(); lost != nil && !errors.Is(*lost, rights.ErrKeyRemoved) {
		return *lost
	}
	return nil
}

func (s *stream) RecvMsg(req any) error {
	err := s.ServerStream.RecvMsg(req)
	if denial := s.denial(); denial != nil && err == nil {
		return denial
	}
	if err == nil && s.m.audited {
		s.request.keep(req)
	}
	if err == nil && s.m.byRequest {
		if err = s.m.checkRequest(s.c, req, s.oneRequest); err == nil {
			s.passed.Store(true)
		}
	}
	return err
}

func (s *stream) SendMsg(reply any) error {
	if s.m.byRequest && !s.passed.Load() || s.m.ByHandler && !s.c.checked.Load() {
		return ErrUnchecked
	}
	// A stream of requests may still confirm what it took before the change.
	if denial := s.denial(); denial != nil && s.oneRequest {
		return denial
	}
	return s.ServerStream.SendMsg(reply)
}
