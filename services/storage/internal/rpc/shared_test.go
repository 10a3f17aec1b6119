package rpc_test

import (
	"context"
	"io"
	"testing"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// liveStream is a client's side of a PutStream, a request at a time.
type liveStream struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // a stream has one
	in  chan *storagev1.PutStreamRequest
	out chan *storagev1.PutStreamResponse
}

func (s *liveStream) Context() context.Context { return s.ctx }

func (s *liveStream) Recv() (*storagev1.PutStreamRequest, error) {
	if req, ok := <-s.in; ok {
		return req, nil
	}
	return nil, io.EOF
}

func (s *liveStream) Send(r *storagev1.PutStreamResponse) error { s.out <- r; return nil }

// TestSharedStream: a message whose topic has to be created holds up no other put, and a server that stops takes what is on
// its way.
func TestSharedStream(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	s := &liveStream{ctx: ctx, in: make(chan *storagev1.PutStreamRequest), out: make(chan *storagev1.PutStreamResponse)}
	ended := make(chan error, 1)
	r := &recorder{}
	go func() { ended <- newService(r).PutStream(s) }()
	s.in <- &storagev1.PutStreamRequest{Sequence: 1, Shared: true}
	if a := <-s.out; a.GetSlaveTimeout().AsDuration() != r.SlaveTimeout() || a.GetWindowMessages() == 0 {
		t.Errorf("welcomed with %v", a)
	}
	s.in <- &storagev1.PutStreamRequest{Sequence: 1, Messages: []*storagev1.Message{
		wireMessage("T", "a"), wireMessage("new", "b"), wireMessage("T", "c"),
	}}
	a := <-s.out
	for i, want := range []storagev1.PutStatus{storagev1.PutStatus_PUT_STATUS_PUT_OK, 0, storagev1.PutStatus_PUT_STATUS_PUT_OK} {
		if got := a.GetResults()[i]; got.GetStatus() != want || (got.GetOffset() < 0) != (want == 0) {
			t.Errorf("message %d: %v, want %v", i+1, got, want)
		}
	}
	stop()
	if a := <-s.out; !a.GetClosing() {
		t.Errorf("got %v, want the notice that the server stops", a)
	}
	s.in <- &storagev1.PutStreamRequest{Sequence: 4, Messages: []*storagev1.Message{wireMessage("T", "d")}}
	if a := <-s.out; a.GetSequence() != 4 || a.GetResults()[0].GetOffset() < 0 {
		t.Errorf("what was on its way: %v", a)
	}
	close(s.in)
	if err := <-ended; err != nil || len(r.begun) != 3 {
		t.Errorf("ended with %v, %d messages stored", err, len(r.begun))
	}
}

// TestAPanicOfAMessageIsTheHandlers: there the server's interceptors recover it, and what came before has its answer.
func TestAPanicOfAMessageIsTheHandlers(t *testing.T) {
	s := &putStream{ctx: t.Context(), end: io.EOF, in: []*storagev1.PutStreamRequest{
		{Sequence: 1, Messages: []*storagev1.Message{wireMessage("T", "a")}},
		{Sequence: 2, Messages: []*storagev1.Message{wireMessage("panic", "b")}},
	}}
	defer func() {
		if p := recover(); p != "panic" || len(s.sent) != 1 {
			t.Errorf("recovered %v after %d answers", p, len(s.sent))
		}
	}()
	t.Errorf("ended with %v", newService(&recorder{}).PutStream(s))
}
