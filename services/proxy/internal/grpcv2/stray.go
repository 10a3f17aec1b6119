package grpcv2

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

const (
	// strayAgainAfter is how long a producer that was sent on counts as one that has found no other proxy.
	strayAgainAfter = 30 * time.Second
	// strayPause is the least time between two results of TakeStrayProducers. Behind a load balancer all clients have
	// one address, and consumers must still be able to connect for most of the time.
	strayPause = 10 * time.Second
	maxStrays  = 10_000
)

// strayProducers finds the producers whose sends fail. At an isolated proxy, they have probably not tried the other
// proxies lately.
type strayProducers struct {
	notedAt core.Generations[string, time.Time] // by client id

	mu      sync.Mutex
	addrs   []string
	takenAt time.Time
}

// noteFailedSend notes the address of the TCP connection, and not one that a balancer's header names.
func (s *Server) noteFailedSend(ctx context.Context) {
	p, now := &s.strays, time.Now()
	caller, ok := peer.FromContext(ctx)
	if !ok || now.Sub(p.notedAt.Get(clientID(ctx))) < strayAgainAfter {
		return
	}
	p.notedAt.Put(clientID(ctx), now)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.addrs) < maxStrays {
		p.addrs = append(p.addrs, grpcx.TCPPeer(caller.Addr).String())
	}
}

// TakeStrayProducers returns the addresses of the connections that an isolated proxy should end, because the sends of
// their producers fail. It is called about once a second. Unless isolated, it forgets them.
func (s *Server) TakeStrayProducers(isolated bool) (addrs []string) {
	p := &s.strays
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !isolated:
		p.addrs = nil
	case len(p.addrs) > 0 && time.Since(p.takenAt) >= strayPause:
		addrs, p.addrs, p.takenAt = p.addrs, nil, time.Now()
	}
	return addrs
}
