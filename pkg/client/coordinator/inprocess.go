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

// InProcessStorage is a storage in the caller's process, from which Receive reads the leased messages.
type InProcessStorage interface {
	Get(context.Context, *storagev1.GetRequest) (*storagev1.GetResponse, error)
	GetMany(context.Context, *storagev1.GetManyRequest) (*storagev1.GetManyResponse, error)
}

// storageAt returns nil where a storage is called over gRPC.
func (c *Client) storageAt(addr string) InProcessStorage {
	if c.inProcessStorage == nil {
		return nil
	}
	return c.inProcessStorage(addr)
}

// getMany makes one call of GetMany.
func (c *Client) getMany(
	ctx context.Context, m *master, req *storagev1.GetManyRequest,
) (*storagev1.GetManyResponse, error) {
	local := c.storageAt(m.Addr)
	if local == nil {
		return m.Msg.GetMany(ctx, req)
	}
	read := func(ctx context.Context) (*storagev1.GetManyResponse, error) { return local.GetMany(ctx, req) }
	return nodes.InProcess(ctx, c.storages.Set, m.Addr, m.Watch(), read)
}

// PullAtOnce is Pull for a caller that must not wait. If the serving storage is known, it calls read with its address.
// read returns nil unless that storage is in the caller's process and has the messages in memory. After the result nil,
// the caller uses Pull.
func (c *Client) PullAtOnce(
	by *Serving, req *storagev1.GetRequest, read func(addr string) *storagev1.GetResponse,
) *storagev1.GetResponse {
	m := c.master.Load()
	if !m.serves(sourceOf(by, by.StandIn)) || c.detours.Remembered(req).Covers(req.GetQueueOffset()) {
		return nil
	}
	resp := nodes.AtOnce(c.storages.Set, m.Addr, m.Watch(), read)
	if isOfOtherLog(resp, by) || resp.GetGap() {
		return nil
	}
	return resp
}

// CallStorage is AtStorage for a call that has another form for a storage in the caller's process. inProcess returns
// that form, or nil unless the process holds the storage at the address.
func (c *Client) CallStorage(
	ctx context.Context, by *Serving, inProcess func(addr string) func(context.Context) error,
	overGRPC func(storagev1.MessageServiceClient) error,
) error {
	return c.persist(ctx, sourceOf(by, by.StandIn), func(m *master) error {
		local := inProcess(m.Addr)
		if local == nil {
			return overGRPC(m.Msg)
		}
		_, err := nodes.InProcess(ctx, c.storages.Set, m.Addr, m.Watch(), func(ctx context.Context) (struct{}, error) {
			return struct{}{}, local(ctx)
		})
		return err
	})
}

// inProcess returns nil where a node is called over gRPC. A stand-in always is: it serves only calls with its header.
func (l *leaders) inProcess(n *node) InProcess {
	if l.inProcessAt == nil || n.standsIn.Load() {
		return nil
	}
	return l.inProcessAt(n.addr)
}

// settling is the service of a node, whose Settle and Skip stay in the process where they can.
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

// InProcessSkipper is an InProcess that also finishes the messages which a filter has passed over.
type InProcessSkipper interface {
	InProcess
	Skip(context.Context, *configsyncv1.SkipRequest) (*configsyncv1.SkipResponse, error)
}

// Skip implements service.
func (s settling) Skip(
	ctx context.Context, req *configsyncv1.SkipRequest, o ...grpc.CallOption,
) (*configsyncv1.SkipResponse, error) {
	local, ok := s.leaders.inProcess(s.node).(InProcessSkipper)
	if !ok {
		return s.service.Skip(ctx, req, o...)
	}
	skip := func(ctx context.Context) (*configsyncv1.SkipResponse, error) { return local.Skip(ctx, req) }
	return nodes.InProcess(ctx, s.leaders.Set, s.node.addr, s.node.watch, skip)
}
