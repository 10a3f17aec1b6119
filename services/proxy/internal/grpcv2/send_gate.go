package grpcv2

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/datapath/admission"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

const (
	// sendCallCost is the memory of a call of SendMessage beside its messages, with its goroutine, bytes.
	sendCallCost = 32 << 10
	// maxSendMemory bounds the memory of all such calls where half of the memory limit is more, bytes.
	maxSendMemory = 2 << 30
	// heldPerFreeByte is how much one connection may hold of that memory, as a multiple of what is still free. So heavy
	// connections always leave some to a light one.
	heldPerFreeByte = 8
	// A call that waits has a goroutine, which costs CPU itself. So an overloaded proxy keeps few of them waiting.
	minWaitingCalls, waitingCallsTime = 64, 25 * time.Millisecond
	// maxCallsTime bounds a queue that goes on growing. With more goroutines, the process would get ever less done.
	maxCallsTime = 500 * time.Millisecond
)

// errBusy has no details, as gRPC would encode them for each refusal.
var errBusy = status.Error(status.Code(grpcx.ToStatus(grpcx.ErrOverloaded)), grpcx.ErrOverloaded.Error())

// SendGate bounds the calls of SendMessage of a whole process. It refuses a call before that has a goroutine, if too
// many calls wait for the processor, or if they hold half of the memory. The other half stays free for consumers.
type SendGate struct {
	guard      grpcx.Guard
	limits     *core.Limits
	waiting    *admission.Queue // counts the calls that have not reached their handler.
	refusedAt  atomic.Int64     // is when that queue was last too long, in Unix ns.
	freeMemory atomic.Int64
	// inHandlers counts the bytes of the bodies that wait for their broker groups. From about crowded on, the server
	// reads no further requests, so calls then wait for memory and not for the processor.
	inHandlers atomic.Int64
	crowded    int64
}

// NewSendGate makes the gate of a process with a memory limit. The gate stands before the guard.
func NewSendGate(guard grpcx.Guard, limits *core.Limits, memoryLimit int64) *SendGate {
	g := &SendGate{
		guard: guard, limits: limits, waiting: admission.NewQueue(minWaitingCalls, waitingCallsTime),
		crowded: memoryLimit / 10,
	}
	g.freeMemory.Store(min(memoryLimit/2, maxSendMemory))
	return g
}

// Tap is the server's tap.ServerInHandle.
func (g *SendGate) Tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	if info.FullMethodName != v2.MessagingService_SendMessage_FullMethodName {
		return ctx, nil
	}
	c := connectionOf(ctx)
	if free := g.freeMemory.Load(); free <= 0 || c.sendMemory.Load() > heldPerFreeByte*free {
		g.limits.Reach(core.LimitSendMemory)
		return ctx, errBusy
	}
	if !g.waiting.IsBusy() {
		return ctx, nil
	}
	g.waiting.Progressed() // The processor never stands still, even if new calls leave it no time for their handlers.
	now := time.Now()
	r := admission.Request{Sender: c, Work: 1, TimeLeft: time.Hour}
	if deadline, bounded := ctx.Deadline(); bounded {
		r.TimeLeft = deadline.Sub(now) * 3 / 5 // The rest is for storing the send.
	}
	startBy := now.Add(r.TimeLeft * 5 / 4)
	if r.TimeLeft = min(r.TimeLeft, maxCallsTime); g.waiting.Judge(r) == admission.Refuse {
		g.waiting.Refused(1)
		g.countRefusal(now)
		return ctx, errBusy
	}
	// A busy process may not run the call's goroutine for a long time, so the call counts from now on. gRPC may still
	// drop it without a word, and then only its context ends.
	call := g.begin(c)
	call.claim = context.AfterFunc(ctx, func() { call.end(ctx) })
	if call.startBy = startBy; g.isRefusing(now) { // The few admitted calls cannot crowd the scheduler.
		return grpcx.WithoutPacing(context.WithValue(ctx, sendCallKey{}, call)), nil
	}
	return context.WithValue(ctx, sendCallKey{}, call), nil
}

func (g *SendGate) isRefusing(now time.Time) bool {
	return now.UnixNano()-g.refusedAt.Load() < int64(time.Second)
}

func (g *SendGate) countRefusal(now time.Time) {
	g.refusedAt.Store(now.UnixNano())
	if g.inHandlers.Load() > g.crowded {
		g.limits.Reach(core.LimitSendMemory)
	} else {
		g.limits.Reach(core.LimitProcessor)
	}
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
		return next(srv, ctx, dec, call.intercept)
	}
}

func (g *SendGate) begin(c *connection) *sendCall {
	call := &sendCall{gate: g, conn: c, entry: g.waiting.Enter(c, 1)}
	call.hold(c.lastSendBytes.Load())
	return call
}

type sendCallKey struct{}

// sendCall is a call of SendMessage that the gate counts.
type sendCall struct {
	gate  *SendGate
	conn  *connection
	outer grpc.UnaryServerInterceptor // is the chain of the server's interceptors, which has the pacer.
	// claim takes a call over that Tap has begun. It reports false if the end of its context has ended it first.
	claim   func() bool
	entry   admission.Entry
	startBy time.Time // is zero unless the call has come to a busy process.
	memory  int64
	started bool // The call has reached its handler.
}

// hold sets the memory of the call. Until its request is read, the size of the connection's last request is a guess.
func (c *sendCall) hold(bodyBytes int64) {
	more := sendCallCost + 2*bodyBytes - c.memory // The bodies are there as they came, and decoded.
	c.memory += more
	c.conn.sendMemory.Add(more)
	c.gate.freeMemory.Add(-more)
}

func (c *sendCall) intercept(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	send, _ := req.(*v2.SendMessageRequest)
	size := int64(bodyBytes(send.GetMessages()))
	c.conn.lastSendBytes.Store(size)
	c.hold(size)
	return c.outer(ctx, req, info, func(ctx context.Context, req any) (any, error) {
		outcome, refused := admission.Done, c.isTooLate()
		if refused || ctx.Err() != nil {
			outcome = admission.Late
		}
		c.started = true
		c.gate.waiting.Leave(c.entry, outcome)
		c.gate.waiting.Progressed()
		if refused {
			c.gate.countRefusal(time.Now())
			return nil, errBusy
		}
		c.gate.inHandlers.Add(size)
		defer c.gate.inHandlers.Add(-size)
		return handler(ctx, req)
	})
}

// isTooLate reports whether an overloaded process has kept the call waiting for most of its time. Such calls were
// admitted before the overload showed, and would now be stored in vain.
func (c *sendCall) isTooLate() bool {
	if c.startBy.IsZero() {
		return false
	}
	now := time.Now()
	return now.After(c.startBy) && c.gate.isRefusing(now)
}

func (c *sendCall) end(ctx context.Context) {
	c.conn.sendMemory.Add(-c.memory)
	c.gate.freeMemory.Add(c.memory)
	switch {
	case c.started:
	case ctx.Err() != nil:
		c.gate.waiting.Leave(c.entry, admission.Late)
		c.gate.waiting.Progressed()
	default:
		c.gate.waiting.Leave(c.entry, admission.Failed)
	}
}
