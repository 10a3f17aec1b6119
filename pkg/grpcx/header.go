package grpcx

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// EarlyHeader is the metadata key that marks a header as sent ahead: every answer has a header, also a refusal.
const EarlyHeader = "tandem-early"

// OnHeader is an option of a unary call. Arrived is called if the server sends a header with EarlyHeader ahead of the
// answer. It must not block, and may be called after the caller has given up.
type OnHeader struct {
	grpc.EmptyCallOption
	Arrived func()
}

func headerWatcher(opts []grpc.CallOption) func() {
	for _, o := range opts {
		if h, ok := o.(OnHeader); ok {
			return h.Arrived
		}
	}
	return nil
}

// invokeWatched makes a unary call as a stream, since only a stream shows its header before the answer.
func invokeWatched(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, arrived func(), opts []grpc.CallOption,
) error {
	stream, err := cc.NewStream(ctx, &grpc.StreamDesc{}, method, opts...)
	if err == nil {
		err = stream.SendMsg(req)
	}
	if err != nil {
		return err
	}
	if header, _ := stream.Header(); header[EarlyHeader] != nil { // RecvMsg returns the error
		arrived()
	}
	return stream.RecvMsg(reply)
}

// SendHeader implements grpc.ServerTransportStream, as do Method, SetHeader and SetTrailer. Tandem's services send a
// header only for OnHeader.
func (c *directCall) SendHeader(metadata.MD) error {
	if c.onHeader != nil {
		c.onHeader()
	}
	return nil
}

func (c *directCall) Method() string             { return c.method }
func (*directCall) SetHeader(metadata.MD) error  { return nil }
func (*directCall) SetTrailer(metadata.MD) error { return nil }
