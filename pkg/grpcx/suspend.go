package grpcx

import (
	"context"
	"runtime"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Suspension is what the handler of a stream returns in order to wait without a goroutine. Stacks would be half of
// what waiting calls cost, and a third of the collector's work. The service must check its callers by itself: no guard
// stands around Resume.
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

// gRPC has no call by which a handler could return and leave its stream open. But it ends a stream only by writing the
// status after the handler's return. So a suspended call leaves gRPC's goroutine by runtime.Goexit, which runs gRPC's
// deferred bookkeeping, and writes the status itself later. Where gRPC does not look as expected, the call keeps its
// goroutine, and TestSuspendedCallsHaveNoGoroutines fails.

// statusWriter is the stream of gRPC's HTTP/2 transport.
type statusWriter interface{ WriteStatus(*status.Status) error }

// mayLeave returns what ends the stream of a call whose goroutine may exit, else nil. A stats handler would take the
// exit for the end of the call.
func (s *Server) mayLeave(ctx context.Context) statusWriter {
	stream, _ := grpc.ServerTransportStreamFromContext(ctx).(statusWriter)
	if stream == nil || s.direct.observer != nil || !servesOneCall() {
		return nil
	}
	return stream
}

// servesOneCall reports whether gRPC has started this goroutine for the present call. It does not replace one of its
// workers that exits.
func servesOneCall() bool {
	var callers [16]uintptr
	n := runtime.Callers(3, callers[:])
	if n < 2 || n == len(callers) {
		return false
	}
	first := runtime.FuncForPC(callers[n-2] - 1) // the last one is runtime.goexit
	return strings.Contains(first.Name(), "(*Server).serveStreams.")
}

// setAside lets a suspended call wait without a goroutine, and then carries it on until it ends its stream.
func (s *Server) setAside(t *trackedStream, suspension *Suspension, stream statusWriter) {
	suspension.afterWait(t.ctx, func() {
		s.woken.add(func() {
			again, err := s.attend(t, s.resumption(t, suspension))
			if again != nil {
				s.setAside(t, again, stream)
				return
			}
			t.finish()
			result := status.New(codes.OK, "")
			if err != nil {
				result = status.Convert(err)
			}
			_ = stream.WriteStatus(result) // fails only if the client has gone
		})
	})
}

// wokenCalls holds the calls whose wait has ended. All of them wake when their server stops, and goroutines for all at
// once would take more memory than their waiting has.
type wokenCalls struct {
	mu      sync.Mutex
	due     []func()
	running bool // a goroutine takes from due
}

func (w *wokenCalls) add(carryOn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.due = append(w.due, carryOn); !w.running {
		w.running = true
		go w.run()
	}
}

// next takes the oldest call. After the last one, the next add starts a new goroutine.
func (w *wokenCalls) next() (carryOn func(), last bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	carryOn = w.due[0]
	w.due[0], w.due = nil, w.due[1:]
	w.running = len(w.due) > 0
	return carryOn, !w.running
}

// run starts pacedAtOnce calls in each round of the scheduler's queue.
func (w *wokenCalls) run() {
	for n := 1; ; n++ {
		carryOn, last := w.next()
		if last {
			carryOn()
			return
		}
		go carryOn()
		if n%pacedAtOnce == 0 {
			runtime.Gosched()
		}
	}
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

// resumption returns the call of Resume within the interceptors that follow trackStream.
func (s *Server) resumption(t *trackedStream, suspension *Suspension) func() error {
	return func() error {
		return s.resuming(nil, t, t.info, func(any, grpc.ServerStream) error { return suspension.Resume() })
	}
}
