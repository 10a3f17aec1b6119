package grpcx

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
)

// Suspension is what the handler of a stream returns in order to wait without its goroutine. With a Detacher, the call
// does not keep gRPC's goroutine either. The service must check its callers by itself: no guard stands around Resume.
type Suspension struct { //nolint:errname // it is no failure
	// The wait ends when Wake, which may be nil, is fired, at Until, or with the stream's context.
	Wake  *Wakeup
	Until time.Time
	// Resume is then called in any case, and takes the place of the handler. Once the stream's context has ended, it
	// must not return a further Suspension.
	Resume func() error
}

func (*Suspension) Error() string { return "the call is suspended" }

// Wakeup ends the wait of one Suspension. The zero value is ready.
type Wakeup struct {
	mu    sync.Mutex
	fired bool
	wake  func() // does not block; nil: no call waits
}

// Fire ends the wait, also one that has not begun yet. It does not block.
func (w *Wakeup) Fire() {
	w.mu.Lock()
	wake := w.wake
	w.fired, w.wake = true, nil
	w.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// afterWait calls f once, when the wait has ended. f must not block.
func (s *Suspension) afterWait(ctx context.Context, f func()) {
	w := s.Wake
	if w == nil {
		w = new(Wakeup)
	}
	fire := w.Fire
	over, stop := time.AfterFunc(time.Until(s.Until), fire), context.AfterFunc(ctx, fire)
	w.mu.Lock()
	w.wake = func() {
		over.Stop()
		stop()
		f()
	}
	fired := w.fired
	w.mu.Unlock()
	if fired {
		w.Fire()
	}
}

// await waits in the caller's goroutine.
func (s *Suspension) await(ctx context.Context) {
	ended := make(chan struct{})
	s.afterWait(ctx, func() { close(ended) })
	<-ended
}

// Detacher takes suspended streams off the goroutines in which gRPC has called their handlers.
type Detacher interface {
	// Detach calls takeOver with the function that ends the stream of ctx, and then ends the calling goroutine. If the
	// goroutine must stay, Detach returns without calling takeOver.
	Detach(ctx context.Context, takeOver func(end func(error)))
	// Resume runs carryOn in another goroutine soon. It must not block.
	Resume(carryOn func())
}

// setAside lets a suspended call wait without a goroutine, and then carries it on until it ends its stream.
func (s *Server) setAside(t *trackedStream, suspension *Suspension, end func(error)) {
	suspension.afterWait(t.ctx, func() {
		s.opts.Detacher.Resume(func() {
			again, err := s.attend(t, s.resumption(t, suspension))
			if again != nil {
				s.setAside(t, again, end)
				return
			}
			t.finish()
			end(err)
		})
	})
}

// runHandler calls the handler of a stream, or resumes it. It hands a Suspension over to attend unless that may
// have returned.
func (s *Server) runHandler(t *trackedStream, handle func() error) {
	GrowStack()
	for {
		err := handle()
		suspension, suspends := err.(*Suspension) //nolint:errorlint // it is never wrapped
		if !suspends {
			t.done <- err
			s.calls.end(t.info.FullMethod)
			return
		}
		select {
		case t.suspended <- suspension:
			return
		case <-t.ctx.Done():
			handle = s.resumption(t, suspension)
		}
	}
}

// resumption returns the call of Resume within the interceptor that follows trackStream.
func (s *Server) resumption(t *trackedStream, suspension *Suspension) func() error {
	return func() error {
		return s.reportStream(nil, t, t.info, func(any, grpc.ServerStream) error { return suspension.Resume() })
	}
}
