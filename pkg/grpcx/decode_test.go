package grpcx_test

import (
	"context"
	"errors"
	"runtime"
	"testing"

	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// emptyElements returns a request with n elements of two bytes each, which it does not hold decoded.
func emptyElements(n int) *pb.StreamingOutputCallRequest {
	req, encoded := &pb.StreamingOutputCallRequest{}, make([]byte, 0, 2*n)
	for range n {
		encoded = append(encoded, 2<<3|2, 0) // response_parameters
	}
	req.ProtoReflect().SetUnknown(encoded)
	return req
}

// exchange sends a request, and returns the error of its answer.
func exchange(s pb.TestService_FullDuplexCallClient, req *pb.StreamingOutputCallRequest) error {
	_ = s.Send(req) // Recv says why it fails
	_, err := s.Recv()
	return grpcx.FromStatus(err)
}

func openDuplex(t *testing.T, c pb.TestServiceClient) pb.TestService_FullDuplexCallClient {
	t.Helper()
	s, err := c.FullDuplexCall(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// It is not parallel, as it counts the allocations of the process.
func TestARequestOfEmptyElementsIsRefusedUndecoded(t *testing.T) {
	const size = 4 << 20
	client, _ := start(t, grpcx.ServerOptions{MemoryLimit: 256 << 20}, &service{}, nil).dial(t, grpcx.ClientOptions{})
	req := emptyElements(size / 2)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := exchange(openDuplex(t, client), req)
	runtime.ReadMemStats(&after)
	took := after.TotalAlloc - before.TotalAlloc
	if errdefs.ReasonOf(err) != grpcx.ReasonMessageTooLarge || took > 10*size {
		t.Errorf("4 MiB took %d MiB, and were answered with %v", took>>20, err)
	}
}

func TestDecodedElementsHoldMemoryWhileTheyAreUsed(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	const most = 100_000 // elements that fit into the room once
	running, end := make(chan bool), make(chan bool)
	impl := &service{unary: func(_ context.Context, req *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		if req.GetFillUsername() {
			running <- true
			<-end
		}
		return &pb.SimpleResponse{}, nil
	}}
	client, _ := start(t, grpcx.ServerOptions{MemoryLimit: 64 << 20}, impl, nil).dial(t, grpcx.ClientOptions{})
	slow, entries := &pb.SimpleRequest{FillUsername: true, OrcaPerQueryReport: &pb.TestOrcaReport{}}, []byte{}
	for range most {
		entries = append(entries, 3<<3|2, 0) // of the map request_cost
	}
	slow.GetOrcaPerQueryReport().ProtoReflect().SetUnknown(entries)
	answered := make(chan error)
	go func() {
		_, err := client.UnaryCall(t.Context(), slow)
		answered <- err
	}()
	<-running
	if _, err := client.UnaryCall(t.Context(), payload(4<<20)); err != nil {
		t.Errorf("an ordinary request: %v", err)
	}
	if err := exchange(openDuplex(t, client), emptyElements(most)); !errors.Is(err, grpcx.ErrNoMemory) {
		t.Errorf("while the room is taken: %v", err)
	}
	close(end)
	err := <-answered
	for s, i := openDuplex(t, client), 0; i < 3 && err == nil; i++ { // a stream holds only its last request
		err = exchange(s, emptyElements(most))
	}
	if err != nil {
		t.Error(err)
	}
}
