package grpcv2

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/proto"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/atomictime"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/admission"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

const (
	// sendCallCost is the memory of a call of SendMessage beside its messages, with its goroutine, bytes.
	sendCallCost = 32 << 10
	// heldPerFreeByte is how much one connection may hold of the memory for sends, as a multiple of what is still free.
	// So heavy connections always leave some to a light one.
	heldPerFreeByte = 8
	// A call that waits has a goroutine, which costs CPU itself. So an overloaded proxy keeps few of them waiting.
	minWaitingCalls, waitingCallsTime = 64, 25 * time.Millisecond
	// maxCallsTime bounds a queue that goes on growing. With more goroutines, the process would get ever less done.
	maxCallsTime = 500 * time.Millisecond
	// usualTimeout stands in for the timeout of a call that has none.
	usualTimeout = 10 * time.Second
)

// errBusy has no details, as gRPC would encode them for each refusal.
var errBusy = status.Error(status.Code(grpcx.ToStatus(grpcx.ErrOverloaded)), grpcx.ErrOverloaded.Error())

// SendGate bounds the calls of SendMessage of a whole process. It refuses a call before that has a goroutine if too
// many calls wait for the processor, and before its body is read if the sends under way hold their memory.
type SendGate struct {
	// Tracer makes the traces of refused sends. It may be nil, and is set before the first call.
	Tracer trace.Tracer

	guard  grpcx.Guard
	limits *overload.Limits
	// waiting counts the calls that need only the processor to reach their handler. A call whose body is still on its
	// way is not among them.
	waiting    *admission.Queue
	refusedAt  atomictime.Time // is when a call was last refused for the processor.
	memory     overload.Budget
	bodies     *overload.Bodies
	maxRequest int64
	// requestSize is grpcx.AwaitRequestSize, and backlog is grpcx.Connection.Backlog, except in tests.
	requestSize func(context.Context) int64
	backlog     func(*grpcx.Connection) time.Duration
}

// NewSendGate makes the gate of a process whose requests have at most maxRequest bytes. It stands before the guard.
func NewSendGate(guard grpcx.Guard, limits *overload.Limits, sizes overload.Sizes, maxRequest int) *SendGate {
	return &SendGate{
		guard: guard, limits: limits, waiting: admission.NewQueue(minWaitingCalls, waitingCallsTime),
		memory: overload.Budget{Size: sizes.GRPCSends}, bodies: overload.NewBodies(sizes.GRPCBodies),
		maxRequest: int64(maxRequest), requestSize: grpcx.AwaitRequestSize, backlog: (*grpcx.Connection).Backlog,
	}
}

// Tap is the server's tap.ServerInHandle.
func (g *SendGate) Tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	if info.FullMethodName != v2.MessagingService_SendMessage_FullMethodName {
		return ctx, nil
	}
	c := connectionOf(ctx)
	if !g.hasMemory(c, 0) {
		return ctx, g.refuse(c, overload.LimitSendMemory)
	}
	if !g.waiting.IsBusy() {
		return ctx, nil
	}
	g.waiting.Progressed() // The processor never stands still, even if new calls leave it no time for their handlers.
	now, timeLeft := time.Now(), timeToStart(ctx)
	// The deadline counts from now, although the call may have waited in its socket.
	startBy := now.Add(timeLeft - g.backlog(c.Connection))
	r := admission.Request{Sender: c, Work: 1, TimeLeft: min(timeLeft, maxCallsTime)}
	if g.isTooLate(startBy, now) || g.waiting.Judge(r) == admission.Refuse {
		g.waiting.Refused(1)
		return ctx, g.refuseForProcessor(c, now)
	}
	// A busy process may not run the call's goroutine for a long time, so the call counts from now on. gRPC may still
	// drop it without a word, and then only its context ends.
	call := g.begin(c)
	call.joinQueue()
	call.claim = context.AfterFunc(ctx, func() { call.end(ctx) })
	if call.startBy = startBy; g.isRefusing(now) { // The few admitted calls cannot crowd the scheduler.
		return grpcx.WithoutPacing(context.WithValue(ctx, sendCallKey{}, call)), nil
	}
	return context.WithValue(ctx, sendCallKey{}, call), nil
}

// timeToStart returns how long a call may wait. The rest of its time is for storing it.
func timeToStart(ctx context.Context) time.Duration {
	if deadline, bounded := ctx.Deadline(); bounded {
		return time.Until(deadline) * 3 / 5
	}
	return usualTimeout
}

// hasMemory reports whether a connection may hold so many further bytes. A request leaves its own size free, so slow
// uploads of large messages keep no small one out. An idle proxy takes any request.
func (g *SendGate) hasMemory(c *connection, more int64) bool {
	used := g.memory.Used()
	free := g.memory.Size - used - 2*more
	return used <= g.memory.Size/4 || free > 0 && c.sendMemory.Load() <= heldPerFreeByte*free
}

func (g *SendGate) isRefusing(now time.Time) bool {
	return now.Sub(g.refusedAt.Load()) < time.Second
}

// isTooLate reports whether a call has missed its time to start, and would now be stored in vain. Unless the process
// is overloaded, the rest of the call's time may still do.
func (g *SendGate) isTooLate(startBy, now time.Time) bool {
	return !startBy.IsZero() && now.After(startBy) && g.isRefusing(now)
}

func (g *SendGate) refuseForProcessor(c *connection, now time.Time) error {
	g.refusedAt.Store(now)
	return g.refuse(c, overload.LimitProcessor)
}

// refuse counts and traces the refusal of a call whose message is unread.
func (g *SendGate) refuse(c *connection, limit overload.Limit) error {
	c.usage.Load().LastCounter().Refused(usage.FailedSend)
	g.limits.Reach(limit)
	if _, span := tracing.StartLate(g.Tracer, sendSpan, time.Now(), true); span != nil {
		tracing.End(span, grpcx.ErrOverloaded)
	}
	return errBusy
}

// Protect implements grpcx.Guard. It makes the calls of SendMessage count, from before any of their waits.
func (g *SendGate) Protect(d *grpc.ServiceDesc) (*grpc.ServiceDesc, error) {
	d, err := g.guard.Protect(d)
	if err != nil {
		return nil, err
	}
	counted := *d
	counted.Methods = slices.Clone(d.Methods)
	for i, m := range d.Methods {
		if "/"+d.ServiceName+"/"+m.MethodName == v2.MessagingService_SendMessage_FullMethodName {
			counted.Methods[i].Handler = g.count(m.Handler)
		}
	}
	return &counted, nil
}

func (g *SendGate) count(next grpc.MethodHandler) grpc.MethodHandler {
	return func(srv any, ctx context.Context, dec func(any) error, outer grpc.UnaryServerInterceptor) (any, error) {
		grpcx.GrowStack() // Under load, most calls have a new goroutine.
		call, _ := ctx.Value(sendCallKey{}).(*sendCall)
		if call == nil || !call.claim() {
			call = g.begin(connectionOf(ctx))
		}
		call.outer = outer
		defer call.end(ctx)
		return next(srv, ctx, func(req any) error { return call.read(ctx, dec, req) }, call.intercept)
	}
}

func (g *SendGate) begin(c *connection) *sendCall {
	call := &sendCall{gate: g, conn: c}
	call.holdUnread(c.lastSendBytes.Load()) // That is a guess, until the request begins to arrive.
	return call
}

type sendCallKey struct{}

// sendCall is a call of SendMessage that the gate counts.
type sendCall struct {
	gate  *SendGate
	conn  *connection
	outer grpc.UnaryServerInterceptor // is the chain of the server's interceptors, which has the pacer.
	// claim takes a call over that Tap has begun. It reports false if the end of its context has ended it first.
	claim    func() bool
	entry    admission.Entry
	isQueued bool
	startBy  time.Time // is zero unless the call has come to a busy process.
	memory   int64
	bodyTurn *overload.Turn
}

// costOf returns the memory of a call. Its request is there as it came, and decoded.
func costOf(requestBytes int64) int64 { return sendCallCost + 2*requestBytes }

// holdUnread is hold for a request of which gRPC takes only a stream's window, which follows the memory limit too.
func (c *sendCall) holdUnread(requestBytes int64) { c.hold(min(requestBytes, c.gate.memory.Size>>10)) }

// hold sets the memory of the call.
func (c *sendCall) hold(requestBytes int64) {
	more := costOf(requestBytes) - c.memory
	c.memory += more
	c.conn.sendMemory.Add(more)
	c.gate.memory.Give(-more)
}

func (c *sendCall) joinQueue() { c.entry, c.isQueued = c.gate.waiting.Enter(c.conn, 1), true }

func (c *sendCall) leaveQueue(outcome admission.Outcome) {
	if !c.isQueued {
		return
	}
	c.isQueued = false
	if c.gate.waiting.Leave(c.entry, outcome); outcome != admission.Failed {
		c.gate.waiting.Progressed()
	}
}

// read decodes the request, when there is memory for it.
func (c *sendCall) read(ctx context.Context, decode func(any) error, req any) error {
	c.leaveQueue(admission.Failed) // It now waits for its client.
	g, size := c.gate, c.gate.requestSize(ctx)
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	isKnown := size != grpcx.UnknownSize && size <= g.maxRequest // gRPC refuses a larger request without reading it.
	if !isKnown {
		size = g.maxRequest
	}
	if !c.reserve(ctx, size) {
		return g.refuse(c.conn, overload.LimitSendMemory)
	}
	if err := decode(req); err != nil {
		return err
	}
	if send, _ := req.(*v2.SendMessageRequest); !isKnown {
		size = int64(proto.Size(send))
		c.hold(size)
	}
	c.conn.lastSendBytes.Store(size)
	c.bodyTurn.BodyArrived()
	c.joinQueue()
	return nil
}

// reserve reports whether a request of that size may be read. A large one waits for its turn.
func (c *sendCall) reserve(ctx context.Context, size int64) bool {
	g := c.gate
	if size > overload.LargeBody {
		if c.bodyTurn = g.bodies.TryTurn(size); c.bodyTurn == nil && g.hasMemory(c.conn, size) {
			c.holdUnread(size)
			c.bodyTurn = g.bodies.AwaitTurn(ctx, size, time.Now().Add(timeToStart(ctx)))
		}
		if c.bodyTurn == nil {
			return false
		}
	}
	if more := costOf(size) - c.memory; more > sendCallCost && !g.hasMemory(c.conn, more) {
		return false
	}
	c.hold(size)
	return true
}

func (c *sendCall) intercept(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	return c.outer(ctx, req, info, func(ctx context.Context, req any) (any, error) {
		switch {
		case c.gate.isTooLate(c.startBy, time.Now()):
			c.leaveQueue(admission.Late)
			return nil, c.gate.refuseForProcessor(c.conn, time.Now())
		case ctx.Err() != nil:
			c.leaveQueue(admission.Late)
		default:
			c.leaveQueue(admission.Done)
		}
		return handler(ctx, req)
	})
}

func (c *sendCall) end(ctx context.Context) {
	c.conn.sendMemory.Add(-c.memory)
	c.gate.memory.Give(c.memory)
	c.bodyTurn.End()
	if ctx.Err() != nil {
		c.leaveQueue(admission.Late)
	} else {
		c.leaveQueue(admission.Failed)
	}
}
