package access

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// ErrTooManyAdminCalls refuses a call before it has done anything.
var ErrTooManyAdminCalls = errdefs.New(errdefs.ResourceExhausted, "TOO_MANY_ADMIN_CALLS",
	"too many admin calls are under way").
	WithRemedy("make fewer calls at a time, close streams that you do not need, or ask another proxy").
	WithRetry(200 * time.Millisecond)

// callLimits apply to one kind of call. The open calls that cannot run wait for their turn.
type callLimits struct {
	maxOpen, maxRunning int64
	maxDuration         time.Duration
}

var (
	unaryLimits  = callLimits{maxOpen: 256, maxRunning: 32, maxDuration: 10 * time.Minute}
	streamLimits = callLimits{maxOpen: 64, maxRunning: 64, maxDuration: 24 * time.Hour}
)

// callersPerLimit is the number of callers that it takes to use up a limit.
const callersPerLimit = 4

// AdminLimiter admits calls. Its methods may be called concurrently.
type AdminLimiter struct {
	unaryPool, streamPool *callPool
	stopCtx               context.Context //nolint:containedctx // Its end is a state of the limiter.
	stop                  context.CancelFunc
}

// NewAdminLimiter returns a limiter without calls.
func NewAdminLimiter() *AdminLimiter {
	l := &AdminLimiter{unaryPool: newPool(unaryLimits), streamPool: newPool(streamLimits)}
	l.stopCtx, l.stop = context.WithCancel(context.Background())
	return l
}

// Run waits until ctx ends, and then ends all calls with the cause grpcx.ErrDraining.
func (l *AdminLimiter) Run(ctx context.Context) error {
	<-ctx.Done()
	l.stop()
	return nil
}

// Admit waits for the turn of a call. It returns the call's context, and a function to call at its end.
func (l *AdminLimiter) Admit(ctx context.Context, caller string, stream bool) (context.Context, func(), error) {
	p := l.unaryPool
	if stream {
		p = l.streamPool
	}
	own := p.tryOpenCall(caller)
	if own == nil {
		return nil, nil, ErrTooManyAdminCalls
	}
	ctx, cancel := l.callContext(ctx, p.maxDuration)
	leave := func() { cancel(); p.closeCall(caller) }
	if own.runSlots.Acquire(ctx, 1) == nil {
		if p.totalUsage.runSlots.Acquire(ctx, 1) == nil {
			return ctx, func() { p.totalUsage.runSlots.Release(1); own.runSlots.Release(1); leave() }, nil
		}
		own.runSlots.Release(1)
	}
	leave()
	return nil, nil, context.Cause(ctx)
}

// callContext returns a context that ends after a time, or when the limiter stops.
func (l *AdminLimiter) callContext(ctx context.Context, limit time.Duration) (context.Context, func()) {
	ctx, end := context.WithCancelCause(ctx)
	ctx, cancel := context.WithTimeout(ctx, limit)
	forget := context.AfterFunc(l.stopCtx, func() { end(grpcx.ErrDraining) })
	return ctx, func() { forget(); cancel(); end(nil) }
}

// callPool counts the calls of one kind.
type callPool struct {
	callLimits

	mu         sync.Mutex // guards the map and all counts
	totalUsage callUsage
	byCaller   map[string]*callUsage // It has only the callers with open calls.
}

type callUsage struct {
	openCalls int64
	runSlots  *semaphore.Weighted
}

func newPool(b callLimits) *callPool {
	return &callPool{
		callLimits: b, totalUsage: callUsage{runSlots: semaphore.NewWeighted(b.maxRunning)},
		byCaller: map[string]*callUsage{},
	}
}

// tryOpenCall counts an open call, and returns its caller's usage. It returns nil if there is no room.
func (p *callPool) tryOpenCall(caller string) *callUsage {
	p.mu.Lock()
	defer p.mu.Unlock()
	own := p.byCaller[caller]
	if own == nil {
		own = &callUsage{runSlots: semaphore.NewWeighted(p.maxRunning / callersPerLimit)}
	}
	if p.totalUsage.openCalls == p.maxOpen || own.openCalls == p.maxOpen/callersPerLimit {
		return nil
	}
	p.byCaller[caller] = own
	p.totalUsage.openCalls++
	own.openCalls++
	return own
}

func (p *callPool) closeCall(caller string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.totalUsage.openCalls--
	if p.byCaller[caller].openCalls--; p.byCaller[caller].openCalls == 0 {
		delete(p.byCaller, caller)
	}
}
