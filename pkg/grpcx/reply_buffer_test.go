package grpcx_test

import (
	"bytes"
	"context"
	"sync"
	"testing"

	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

func TestRepliesInPooledBuffersArriveUnchanged(t *testing.T) {
	const size = 20_000 // a pooled buffer is larger
	impl := &service{unary: func(ctx context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		body := grpcx.ReplyBuffer(ctx, size)
		plain := grpcx.ReplyBuffer(t.Context(), size)
		if cap(body) == size || cap(plain) != size {
			t.Errorf("the call's buffer has room for %d bytes, one outside a call for %d", cap(body), cap(plain))
		}
		copy(body, r.GetPayload().GetBody())
		return &pb.SimpleResponse{Payload: &pb.Payload{Body: body}}, nil
	}}
	o := grpcx.ServerOptions{LargeReplies: []string{pb.TestService_UnaryCall_FullMethodName}}
	client, _ := start(t, o, impl, nil).dial(t, grpcx.ClientOptions{})
	var callers sync.WaitGroup
	for i := range 32 {
		callers.Go(func() {
			want := bytes.Repeat([]byte{byte(i)}, size)
			resp, err := client.UnaryCall(t.Context(), &pb.SimpleRequest{Payload: &pb.Payload{Body: want}})
			if err != nil || !bytes.Equal(resp.GetPayload().GetBody(), want) {
				t.Errorf("caller %d has not got its own bytes: %v", i, err)
			}
		})
	}
	callers.Wait()
}
