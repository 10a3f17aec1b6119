package grpcx

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/status"
)

// Entry is a method of a server for trusted callers that pass Go values: those in its process, and the handlers of
// another protocol.
type Entry struct {
	server   *Server
	to       destination
	reporter reporter
	large    bool // its replies wait for memory
}

// Entry returns the entry whose calls count as calls of the method with that full name.
func (s *Server) Entry(method string) *Entry {
	return &Entry{
		server: s, to: destination{advertisedAddr(s.opts.Direct), method},
		reporter: reporter{log: s.opts.Log, slow: -1},
		large:    s.memory != nil && slices.Contains(s.opts.LargeReplies, method),
	}
}

// Enter runs handle as a call of the server: it is measured, traced and bounded in memory, its failure is logged and
// returned as over a connection, and Serve waits for it. The guard is not asked. The context of handle has only the
// span of ctx, and ends with ctx or when the server begins to stop. Enter returns when ctx ends, even if handle hangs
// in a disk.
func Enter[R any](ctx context.Context, e *Entry, handle func(context.Context) (R, error)) (R, error) {
	var none R
	s := e.server
	s.calls.begin(e.to.method) // before the check, so that Serve cannot miss the call
	if s.draining.Err() != nil {
		s.calls.end(e.to.method)
		return none, ErrDraining
	}
	call, cancel := context.WithCancel(trace.ContextWithSpanContext(s.draining, trace.SpanContextFromContext(ctx)))
	defer cancel()
	var reply R
	done := make(chan error, 1)
	s.spawn(func() {
		defer s.calls.end(e.to.method)
		held, err := e.run(call, func(ctx context.Context) (err error) {
			reply, err = handle(ctx)
			return err
		})
		held.end()
		done <- err
	})
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		cancel()
		select {
		case err = <-done: // the caller may have to give back what the reply holds
		default:
			err = ctx.Err()
		}
	}
	switch {
	case err == nil:
		return reply, nil
	case ctx.Err() != nil:
		err = status.FromContextError(ctx.Err()).Err()
	}
	return none, FromStatus(err)
}

// Run is Enter on the goroutine of a stream's handler, for a call that has come by another protocol. handle returns the
// bytes of its reply. They count as the memory of a reply until answer, which gets the call's status, has returned.
func (e *Entry) Run(ctx context.Context, handle func(context.Context) (int, error), answer func(error)) {
	_ = e.server.awaitTurn(ctx, e.to.method) // The handler sees a context that has ended.
	var replyBytes int
	held, err := e.run(ctx, func(ctx context.Context) (err error) {
		replyBytes, err = handle(ctx)
		return err
	})
	if held != nil {
		held.keep(int64(replyBytes))
		held.stalled.Reset(stallTime)
	}
	answer(err)
	held.end()
}

// spawn runs f beside the caller, which must be able to give up a handler that hangs in a disk.
func (s *Server) spawn(f func()) {
	select {
	case s.entered <- f:
		return
	default:
	}
	go func() {
		GrowStack()
		for unused := time.NewTimer(time.Second); ; unused.Reset(time.Second) {
			f()
			select {
			case f = <-s.entered:
			case <-unused.C:
				return
			case <-s.draining.Done():
				return
			}
		}
	}()
}

// Measure counts a call that the caller carries out by itself, from now until End.
func (e *Entry) Measure(ctx context.Context) Measurement {
	_, observed := e.server.observer.begin(ctx, e.to)
	return Measurement{observed}
}

// Measurement is a call that is under way.
type Measurement struct{ observed observation }

// End records the call with its result.
func (m Measurement) End(err error) { m.observed.end(ToStatus(err)) }

// run returns the status of handle, and the memory for its reply or nil.
func (e *Entry) run(ctx context.Context, handle func(context.Context) error) (held *hold, err error) {
	s, start := e.server, time.Now()
	ctx, observed := s.observer.begin(ctx, e.to)
	defer func() {
		if p := recover(); p != nil {
			err = s.recovered(ctx, p)
		}
		if isCanceled(err) && errors.Is(context.Cause(ctx), ErrDraining) {
			err = ErrDraining
		}
		e.reporter.ended(ctx, e.to.method, err, time.Since(start))
		err = ToStatus(err)
		observed.end(err)
	}()
	if e.large {
		if held, err = s.memory.take(ctx, s.memory.replies); err != nil {
			return nil, err
		}
	}
	return held, handle(ctx)
}
