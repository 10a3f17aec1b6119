package requests

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
)

// Timeout bounds the work on a request.
const Timeout = transport.RequestTimeout

// NewContext returns the context of a request. It does not end with the connection: a one-way send outlives that.
func NewContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(tracing.Untraced(context.Background()), Timeout)
}

// SharedContexts lets the requests that come at about the same time share a context, and so a timer.
type SharedContexts struct {
	Parent context.Context //nolint:containedctx // it has the life of its owner
	last   atomic.Pointer[sharedContext]
}

type sharedContext struct {
	ctx      context.Context    //nolint:containedctx // it is handed to the next requests
	cancel   context.CancelFunc // not called: a request may use ctx until its deadline
	deadline time.Time
}

// WithTimeout returns a context that ends after limit, or up to a 64th of it earlier.
func (s *SharedContexts) WithTimeout(now time.Time, limit time.Duration) context.Context {
	deadline := now.Add(limit)
	if last := s.last.Load(); last != nil && !last.deadline.After(deadline) && deadline.Sub(last.deadline) < limit/64 {
		return last.ctx
	}
	ctx, cancel := context.WithDeadline(s.Parent, deadline)
	s.last.Store(&sharedContext{ctx, cancel, deadline})
	return ctx
}
