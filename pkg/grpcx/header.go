package grpcx

import (
	"context"

	"google.golang.org/grpc"
)

// EarlyHeader is the metadata key that marks a header as sent ahead: every answer has a header, also a refusal.
const EarlyHeader = "tandem-early"

// OnHeader is an option of a unary call. Arrived is called when the server's header arrives, and so at the latest when
// the answer begins. It must not block, and may be called after the caller has given up.
type OnHeader struct {
	grpc.EmptyCallOption
	Arrived func()
}

// watchHeader is the interceptor that carries out OnHeader.
func watchHeader(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	for _, o := range opts {
		if h, ok := o.(OnHeader); ok && h.Arrived != nil {
			return invokeWatched(ctx, method, req, reply, cc, h, opts)
		}
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

// invokeWatched makes a unary call as a stream, since only a stream shows its header before the answer.
func invokeWatched(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, h OnHeader, opts []grpc.CallOption,
) error {
	stream, err := cc.NewStream(ctx, &grpc.StreamDesc{}, method, opts...)
	if err == nil {
		err = stream.SendMsg(req)
	}
	if err != nil {
		return err
	}
	if header, _ := stream.Header(); header != nil { // RecvMsg returns the error.
		h.Arrived()
	}
	return stream.RecvMsg(reply)
}
