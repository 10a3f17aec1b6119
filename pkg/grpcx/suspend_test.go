package grpcx_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"runtime/pprof"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
)

type (
	duplexServer = grpc.BidiStreamingServer[pb.StreamingOutputCallRequest, pb.StreamingOutputCallResponse]
	duplexClient = grpc.BidiStreamingClient[pb.StreamingOutputCallRequest, pb.StreamingOutputCallResponse]
)

// suspendedCalls is a server whose calls all wait for a minute. Then they wait for another second, send one answer and
// end with result.
type suspendedCalls struct {
	*fixture
	streams []duplexClient
	wakeups chan *grpcx.Wakeup
	ended   atomic.Int32
	result  error
}

// suspendCalls begins calls, of which so many run on gRPC's workers.
func suspendCalls(ctx context.Context, t *testing.T, calls int, workers uint32, result error) *suspendedCalls {
	t.Helper()
	c := &suspendedCalls{wakeups: make(chan *grpcx.Wakeup, calls), result: result}
	o := grpcx.ServerOptions{OwnCallTelemetry: true, Tuning: []grpc.ServerOption{grpc.NumStreamWorkers(workers)}}
	c.fixture = start(t, o, &service{stream: c.handle}, nil)
	client, _ := c.dial(t, grpcx.ClientOptions{})
	for range calls {
		stream, err := client.FullDuplexCall(ctx)
		if err != nil {
			t.Fatal(err)
		}
		c.streams = append(c.streams, stream)
		synctest.Wait()
	}
	return c
}

func (c *suspendedCalls) handle(ss duplexServer) error {
	answer := func() error {
		c.ended.Add(1)
		if err := ss.Context().Err(); err != nil {
			return err
		}
		if err := ss.Send(&pb.StreamingOutputCallResponse{}); err != nil {
			return err
		}
		return c.result
	}
	wake := new(grpcx.Wakeup)
	c.wakeups <- wake
	return &grpcx.Suspension{Wake: wake, Until: time.Now().Add(time.Minute), Resume: func() error {
		if ss.Context().Err() != nil {
			return answer()
		}
		return &grpcx.Suspension{Until: time.Now().Add(time.Second), Resume: answer}
	}}
}

func (c *suspendedCalls) expect(t *testing.T, answers int, end error) {
	t.Helper()
	for _, stream := range c.streams {
		got := 0
		_, err := stream.Recv()
		for ; err == nil; _, err = stream.Recv() {
			got++
		}
		if got != answers || !errors.Is(err, end) && !errors.Is(grpcx.FromStatus(err), end) {
			t.Errorf("a call has ended with %v after %d answers", err, got)
		}
	}
}

func TestSuspendedCallsHaveNoGoroutines(t *testing.T) {
	const calls, workers = 10, 2
	testkit.Bubble(t, func(t *testing.T) {
		c := suspendCalls(t.Context(), t, calls, workers, nil)
		var stacks bytes.Buffer
		if err := pprof.Lookup("goroutine").WriteTo(&stacks, 2); err != nil {
			t.Fatal(err)
		}
		if got := bytes.Count(stacks.Bytes(), []byte("grpcx.(*Suspension).await(")); got != workers {
			t.Errorf("%d calls wait in a goroutine, want only the calls on the %d workers", got, workers)
		}
		began := time.Now()
		c.expect(t, 1, io.EOF)
		if took := time.Since(began); took != time.Minute+time.Second {
			t.Errorf("the calls have waited for %v", took)
		}
	})
}

func TestAWakeupEndsTheWaitAndTheClientGetsTheError(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c, began := suspendCalls(t.Context(), t, 40, 1, grpcx.ErrOverloaded), time.Now()
		for range c.streams {
			(<-c.wakeups).Fire()
		}
		c.expect(t, 1, grpcx.ErrOverloaded)
		if took := time.Since(began); took != time.Second {
			t.Errorf("the calls have waited for %v", took)
		}
	})
}

func TestSuspendedCallsAreResumedWhenTheirClientGoes(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		ctx, leave := context.WithCancel(t.Context())
		c := suspendCalls(ctx, t, 3, 1, nil)
		leave()
		if synctest.Wait(); c.ended.Load() != 3 {
			t.Errorf("%d calls have ended", c.ended.Load())
		}
	})
}

func TestSuspendedCallsEndAtOnceWithTheirServer(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c, began := suspendCalls(t.Context(), t, 3, 1, nil), time.Now()
		c.stop()
		c.expect(t, 0, grpcx.ErrDraining)
		if took, err := time.Since(began), c.end(); took > 0 || err != nil {
			t.Errorf("the calls have ended after %v, and the server with %v", took, err)
		}
	})
}
