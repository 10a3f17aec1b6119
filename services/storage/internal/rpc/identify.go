package rpc

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// sourceOf returns the IP address that a call came from, or "". It is only shown.
func sourceOf(ctx context.Context) (host string) {
	if p, ok := peer.FromContext(ctx); ok {
		host, _, _ = net.SplitHostPort(p.Addr.String()) // A connection in memory has none.
	}
	return host
}

// identify asks which process answers at addr. The kept connection comes first, because the node's promises come over
// it. After a restart of the node, that connection is broken or pauses before its next try, so a new one is made.
func (p *Peers) identify(ctx context.Context, addr string, r epoch.PromiseRequest) (epoch.PeerState, error) {
	kept, err := p.Get(addr)
	if deadline, ok := ctx.Deadline(); ok && err == nil && kept.GetState() == connectivity.Ready {
		first, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
		if h, err := p.askState(first, addr, kept, r); err == nil {
			return h, nil
		}
	}
	return p.AskOnce(ctx, addr, r)
}

// AskOnce calls Promise over a connection of its own, and closes that connection.
func (p *Peers) AskOnce(ctx context.Context, addr string, r epoch.PromiseRequest) (epoch.PeerState, error) {
	conn, err := p.Dial(addr)
	if err != nil {
		return epoch.PeerState{}, err
	}
	defer func() { _ = conn.Close() }() // It fails only for a connection that is closed already.
	return p.askState(ctx, addr, conn, r)
}

func (p *Peers) askState(
	ctx context.Context, addr string, conn *grpc.ClientConn, r epoch.PromiseRequest,
) (epoch.PeerState, error) {
	resp, err := p.callPromise(ctx, addr, conn, promiseToWire(r))
	if err != nil {
		return epoch.PeerState{}, err
	}
	return stateFromWire(resp)
}
