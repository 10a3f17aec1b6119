package grpcx

import (
	"context"
	"time"

	"google.golang.org/grpc"
)

// Suspension is what the handler of a stream returns in order to wait without its goroutine, whose stack is most of
// what a waiting call costs. The service must check its callers by itself: no guard stands around Resume.
type Suspension struct { //nolint:errname // it is no failure
	// The wait ends when Wake, which may be nil, is closed, at Until, or with the stream's context.
	Wake  <-chan struct{}
	Until time.Time
	// Resume is then called in any case, and takes the place of the handler. Once the stream's context has ended, it
	// must not return a further Suspension.
	Resume func() error
}

func (*Suspension) Error() string { return "the call is suspended" }

func (s *Suspension) await(ctx context.Context) {
	over := time.NewTimer(time.Until(s.Until))
	defer over.Stop()
	select {
	case <-s.Wake:
	case <-over.C:
	case <-ctx.Done():
	}
}

// runHandler calls the handler of a stream, or resumes it. It hands a Suspension over to trackStream unless that may
// have returned.
func (s *Server) runHandler(t *trackedStream, info *grpc.StreamServerInfo, handle func() error) {
	GrowStack()
	for {
		err := handle()
		suspension, suspends := err.(*Suspension) //nolint:errorlint // it is never wrapped
		if !suspends {
			t.done <- err
			s.calls.end(info.FullMethod)
			return
		}
		select {
		case t.suspended <- suspension:
			return
		case <-t.ctx.Done():
			handle = s.resumption(t, info, suspension)
		}
	}
}

// resumption returns the call of Resume within the interceptors that follow trackStream.
func (s *Server) resumption(t *trackedStream, info *grpc.StreamServerInfo, suspension *Suspension) func() error {
	return func() error {
		return s.resuming(nil, t, info, func(any, grpc.ServerStream) error { return suspension.Resume() })
	}
}
