package rpc

import (
	"context"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// Peers asks other storages. All methods may be called concurrently.
type Peers struct {
	grpcx.Conns

	Versions      CommittedVersions // may be nil
	ArchivedRange *ArchivedRangeCarrier

	network     *network.Network
	lastReached sync.Map // has the *net.TCPAddr at which each address has last answered.
	lastEpochs  sync.Map // has the knownEpochs from the last answer of each address.
	lastConsult atomic.Pointer[storagev1.ConsultResponse]
}

// NewPeers makes a Peers that dials with dial, in the process that has the network n.
func NewPeers(n *network.Network, dial func(addr string) (*grpc.ClientConn, error)) *Peers {
	return &Peers{Conns: grpcx.Conns{Dial: dial}, network: n}
}

func (p *Peers) client(addr string) (storagev1.ReplicationServiceClient, error) {
	c, err := p.Get(addr)
	if err != nil {
		return nil, err
	}
	return storagev1.NewReplicationServiceClient(c), nil
}

// Promise asks the peer at addr.
func (p *Peers) Promise(ctx context.Context, addr string, r epoch.PromiseRequest) (epoch.PeerState, error) {
	if r.IdentifyOnly {
		return p.identify(ctx, addr, r)
	}
	conn, err := p.Get(addr)
	if err != nil {
		return epoch.PeerState{}, err
	}
	req := promiseToWire(r)
	if !r.ToOtherSite {
		req.TablesNote, req.SaveNote = exchangeVersions(p.Versions, nil), r.MustSaveTableVersion
	}
	resp, err := p.callPromise(ctx, addr, conn, req)
	if err != nil {
		return epoch.PeerState{}, err
	}
	if !r.ToOtherSite || !resp.GetSiteNote().GetElsewhere() { // The tables of a deposed site are given up.
		exchangeVersions(p.Versions, resp.GetTablesNote())
	}
	if r.MustSaveTableVersion && !hasAdopted(resp.GetTablesNote(), req.GetTablesNote()) {
		return epoch.PeerState{}, mastership.ErrVersionNotReplicated
	}
	return stateFromWire(resp)
}

// followStream is the receiving side of a Follow. Recv is for one goroutine.
type followStream struct {
	stream grpc.ServerStreamingClient[storagev1.FollowResponse]
	cancel context.CancelFunc
}

// Follow opens the control stream of a link to addr. It must be closed.
func (p *Peers) Follow(ctx context.Context, addr string, r epoch.FollowRequest) (mastership.FollowStream, error) {
	c, err := p.client(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	s, err := p.ArchivedRange.follow(ctx, c, followToWire(r))
	if err != nil {
		cancel()
		return nil, err
	}
	return &followStream{stream: s, cancel: cancel}, nil
}

// Recv returns the next answer; io.EOF when the upstream has ended the link.
func (a *followStream) Recv() (epoch.FollowAnswer, error) {
	resp, err := a.stream.Recv()
	if err != nil {
		return epoch.FollowAnswer{}, err
	}
	return answerFromWire(resp)
}

// Close ends the control stream.
func (a *followStream) Close() { a.cancel() }

// RangeChecksum returns the checksums of stretches of the log of addr, and the offset up to which they go.
func (p *Peers) RangeChecksum(ctx context.Context, addr string, from, to, stretch int64) ([]uint32, int64, error) {
	c, err := p.client(addr)
	if err != nil {
		return nil, 0, err
	}
	resp, err := c.RangeChecksum(ctx, &storagev1.RangeChecksumRequest{FromOffset: from, ToOffset: to, StretchSize: stretch})
	return resp.GetChecksums(), resp.GetToOffset(), err
}

// Drain has the master at addr hold its puts back until release is called or ctx ends.
func (p *Peers) Drain(ctx context.Context, addr string, r epoch.DrainRequest) (end int64, release func(), err error) {
	c, err := p.client(addr)
	if err != nil {
		return 0, nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	s, err := c.Drain(ctx, &storagev1.DrainRequest{
		Cluster: r.Cluster, BrokerName: r.BrokerName, NodeId: r.NodeID, Epoch: r.Epoch.Number, Id: r.Epoch.ID,
	})
	var resp *storagev1.DrainResponse
	if err == nil {
		resp, err = s.Recv()
	}
	if err != nil {
		cancel()
		return 0, nil, err
	}
	return resp.GetEndOffset(), cancel, nil
}

// TakeOver has the slave at addr become master, and returns the number of its epoch.
func (p *Peers) TakeOver(ctx context.Context, addr string, r epoch.DrainRequest) (int64, error) {
	c, err := p.client(addr)
	if err != nil {
		return 0, err
	}
	resp, err := c.TakeOver(ctx, &storagev1.TakeOverRequest{
		Cluster: r.Cluster, BrokerName: r.BrokerName, NodeId: r.NodeID, Epoch: r.Epoch.Number, Id: r.Epoch.ID,
		Cause: r.Cause,
	})
	return resp.GetEpoch(), err
}
