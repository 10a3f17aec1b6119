package grpcx

import (
	"context"
	"slices"

	middleware "github.com/grpc-ecosystem/go-grpc-middleware/v2"
	"google.golang.org/grpc"
)

// observe returns a service whose calls have the usual spans and metrics. Unlike gRPC's own handler of statistics, it
// costs the other services of the server nothing.
func (o *observer) observe(d *grpc.ServiceDesc) *grpc.ServiceDesc {
	observed := *d
	observed.Methods, observed.Streams = slices.Clone(d.Methods), slices.Clone(d.Streams)
	for i, m := range d.Methods {
		to := destination{method: "/" + d.ServiceName + "/" + m.MethodName}
		observed.Methods[i].Handler = func(
			srv any, ctx context.Context, read func(any) error, outer grpc.UnaryServerInterceptor,
		) (any, error) {
			ctx, call := o.begin(withCaller(ctx), to)
			response, err := m.Handler(srv, ctx, read, outer)
			call.end(err)
			return response, err
		}
	}
	for i, m := range d.Streams {
		to := destination{method: "/" + d.ServiceName + "/" + m.StreamName}
		observed.Streams[i].Handler = func(srv any, ss grpc.ServerStream) error {
			ctx, call := o.begin(withCaller(ss.Context()), to)
			ender, _ := ss.(Ender) // Each stream of a Server is one.
			wrapped := middleware.WrappedServerStream{ServerStream: ss, WrappedContext: ctx}
			err := m.Handler(srv, &observedStream{wrapped, ender})
			markFailure(ctx, to.method, err)
			call.end(ToStatus(err))
			return err
		}
	}
	return &observed
}

type observedStream struct {
	middleware.WrappedServerStream
	Ender
}
