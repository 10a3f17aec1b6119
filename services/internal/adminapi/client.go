package adminapi

import (
	"context"
	"errors"
	"io"
	"math"
	"net"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Conn is a connection for the generated clients. Its calls fail with the errors of package admin, as the server had
// them.
type Conn struct{ grpc.ClientConnInterface }

// InProcess serves the API for a cluster over a pipe, until stop is called. ListDenials also asks the other servers.
func InProcess(c *admin.Cluster, otherServers ...string) (_ Conn, stop func(), _ error) {
	pipe := bufconn.Listen(64 << 10)
	conn, err := grpc.NewClient("passthrough:///admin", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return pipe.DialContext(ctx) }),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	if err != nil {
		return Conn{}, nil, err
	}
	server, served := grpc.NewServer(grpc.WaitForHandlers(true)), make(chan error, 1)
	cluster := func(context.Context) (*admin.Cluster, error) { return c, nil }
	(&Server{Cluster: cluster, otherServers: otherServers}).Register(server)
	go func() { served <- server.Serve(pipe) }()
	return Conn{conn}, func() {
		_ = conn.Close() // A pipe has nothing to flush.
		server.Stop()
		<-served //nolint:errcheck // A pipe ends only by Stop.
	}, nil
}

// Invoke implements grpc.ClientConnInterface.
func (c Conn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	var trailer metadata.MD
	ctx = metadata.AppendToOutgoingContext(ctx, detailsHeader, fullDetails)
	err := c.ClientConnInterface.Invoke(ctx, method, request, response, append(options, grpc.Trailer(&trailer))...)
	return detailed(err, trailer)
}

// NewStream implements grpc.ClientConnInterface.
func (c Conn) NewStream(
	ctx context.Context, d *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, detailsHeader, fullDetails)
	stream, err := c.ClientConnInterface.NewStream(ctx, d, method, options...)
	return detailedStream{stream}, detailed(err, nil)
}

type detailedStream struct{ grpc.ClientStream }

// RecvMsg implements grpc.ClientStream.
func (s detailedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	return detailed(err, s.Trailer())
}

// detailed returns the error of a call as its trailer describes it. The trailer has the details that grpcx drops.
func detailed(err error, trailer metadata.MD) error {
	var s spb.Status
	if values := trailer.Get("grpc-status-details-bin"); err != nil && len(values) > 0 {
		_ = proto.Unmarshal([]byte(values[0]), &s) // Without details, the plain status counts.
	}
	for i, detail := range s.GetDetails() {
		if f := new(adminv1.Failure); detail.UnmarshalTo(f) == nil {
			if rest := s.GetDetails()[i+1:]; len(rest) > 0 {
				return &achievedError{ErrorOf(f), rest[0]}
			}
			return ErrorOf(f)
		}
	}
	return grpcx.FromStatus(err)
}

// achievedError is the error of a change, with the response for the broker groups that have taken the change.
type achievedError struct {
	error
	response *anypb.Any
}

func (e *achievedError) Unwrap() error { return e.error }

// Achieved takes the result of a change. If the change has failed in some broker groups, it returns the response for
// the others together with the error.
func Achieved[R proto.Message](response R, err error) (R, error) {
	partial, ok := errors.AsType[*achievedError](err)
	if !ok {
		return response, err
	}
	if m, err := partial.response.UnmarshalNew(); err == nil {
		response, _ = m.(R)
	}
	return response, partial.error
}
