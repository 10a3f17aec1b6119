package grpcx_test

import (
	"context"
	"errors"
	"runtime/debug"
	"testing"

	"google.golang.org/grpc"
	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// TestLargeRequestsWaitForMemory: only as many are read as the memory limit has room for. The next one waits, is refused when
// that takes too long, and there is room again when the others have ended.
func TestLargeRequestsWaitForMemory(t *testing.T) {
	testmark.Heavy(t)
	const size, fit = 900_000, 4
	running, end := make(chan bool, 2*fit), make(chan bool)
	impl := &service{unary: func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		running <- true
		<-end
		return &pb.SimpleResponse{}, nil
	}}
	was := debug.SetMemoryLimit(8 * fit << 20) // read by NewServer
	f := start(t, grpcx.ServerOptions{
		MaxMessage:    1 << 20,
		LargeRequests: []string{pb.TestService_UnaryCall_FullMethodName}, LargeReplies: []string{pb.TestService_UnaryCall_FullMethodName},
	}, impl, nil)
	debug.SetMemoryLimit(was)
	client, conn := f.dial(t, grpcx.ClientOptions{})
	answers := make(chan error, fit)
	for range fit {
		go func() {
			_, err := client.UnaryCall(t.Context(), payload(size))
			answers <- err
		}()
	}
	for range fit {
		<-running
	}
	_, err := client.UnaryCall(t.Context(), payload(size))
	if err = grpcx.FromStatus(err); !errors.Is(err, grpcx.ErrNoMemory) || len(running) > 0 {
		t.Errorf("answered with %v, %d more running", err, len(running))
	}
	close(end)
	for range fit {
		if err := <-answers; err != nil {
			t.Error(err)
		}
	}
	for range fit { // calls whose request does not come
		_, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, pb.TestService_UnaryCall_FullMethodName)
		if err != nil {
			t.Fatal(err)
		}
	}
	for range 3 * fit { // nothing is held for good
		if _, err := client.UnaryCall(t.Context(), payload(size)); err != nil {
			t.Fatal(err)
		}
		<-running
	}
}
