package coordinator

import (
	"context"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// This file is for a proxy that shares its process with nodes of its broker group.

// InProcess is the coordinator of a config sync node in the caller's process.
type InProcess interface {
	Lease(context.Context, *configsyncv1.LeaseRequest) (*configsyncv1.LeaseResponse, error)
	Settle(context.Context, *configsyncv1.SettleRequest) (*configsyncv1.SettleResponse, error)
}

// InProcessRead makes the read of a Pull at a storage in the caller's process.
type InProcessRead = func(context.Context) (*storagev1.GetResponse, error)

// inProcess returns nil where a node is called over gRPC. A stand-in always is: it serves only calls with its header.
func (l *leaders) inProcess(n *node) InProcess {
	if l.inProcessAt == nil || n.standsIn.Load() {
		return nil
	}
	return l.inProcessAt(n.addr)
}

// lease makes one call of Lease.
func (l *leaders) lease(
	ctx context.Context, n *node, req *configsyncv1.LeaseRequest,
) (*configsyncv1.LeaseResponse, error) {
	if local := l.inProcess(n); local != nil {
		lease := func(ctx context.Context) (*configsyncv1.LeaseResponse, error) { return local.Lease(ctx, req) }
		return nodes.InProcess(ctx, l.Set, n.addr, n.watch, lease)
	}
	conn, err := l.acquire(n)
	if err != nil {
		return nil, err
	}
	defer l.release(conn)
	stream, err := conn.Lease(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, err := stream.Recv()
	if err == nil {
		_, _ = stream.Recv() // the end of the stream; the lease holds however it ends
	}
	return resp, err
}

// settling is the service of a node, whose Settle stays in the process where it can.
type settling struct {
	service
	leaders *leaders
	node    *node
}

// Settle implements service.
func (s settling) Settle(
	ctx context.Context, req *configsyncv1.SettleRequest, o ...grpc.CallOption,
) (*configsyncv1.SettleResponse, error) {
	local := s.leaders.inProcess(s.node)
	if local == nil {
		return s.service.Settle(ctx, req, o...)
	}
	settle := func(ctx context.Context) (*configsyncv1.SettleResponse, error) { return local.Settle(ctx, req) }
	return nodes.InProcess(ctx, s.leaders.Set, s.node.addr, s.node.watch, settle)
}
