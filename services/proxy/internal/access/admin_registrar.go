package access

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const maxRequest = 256 << 10

var errTooLarge = errdefs.Newf(errdefs.ResourceExhausted, grpcx.ReasonMessageTooLarge,
	"an admin request may have %d KiB at most", maxRequest>>10).WithRemedy("divide it into several calls")

// AdminRegistrar adds services to a server so that no handler sees a request that is refused or too large.
type AdminRegistrar struct {
	Server grpc.ServiceRegistrar
	// RefuseAllWith is the answer to every call, unless it is nil.
	RefuseAllWith error
}

// RegisterService implements grpc.ServiceRegistrar.
func (r AdminRegistrar) RegisterService(d *grpc.ServiceDesc, impl any) {
	checked := *d
	checked.Methods, checked.Streams = slices.Clone(d.Methods), slices.Clone(d.Streams)
	for i, m := range d.Methods {
		checked.Methods[i].Handler = func(
			srv any, ctx context.Context, read func(any) error, outer grpc.UnaryServerInterceptor,
		) (any, error) {
			return m.Handler(srv, ctx, func(request any) error { return r.receiveChecked(read, request) }, outer)
		}
	}
	for i, m := range d.Streams {
		checked.Streams[i].Handler = func(srv any, ss grpc.ServerStream) error {
			return m.Handler(srv, checkedStream{ss, r})
		}
	}
	r.Server.RegisterService(&checked, impl)
}

func (r AdminRegistrar) receiveChecked(read func(any) error, request any) error {
	if r.RefuseAllWith != nil {
		return grpcx.ToStatus(r.RefuseAllWith)
	}
	if err := read(request); err != nil {
		return err
	}
	if m, ok := request.(proto.Message); ok && proto.Size(m) > maxRequest {
		return grpcx.ToStatus(errTooLarge)
	}
	return nil
}

type checkedStream struct {
	grpc.ServerStream

	registrar AdminRegistrar
}

func (s checkedStream) RecvMsg(request any) error {
	return s.registrar.receiveChecked(s.ServerStream.RecvMsg, request)
}
