package grpcx

import (
	"context"

	"google.golang.org/grpc/resolver"

	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/watermark"
)

// dnsRemedy is the remedy for a lookup that is slow or has failed.
const dnsRemedy = "check the DNS servers of the machine that makes this call"

// afterFirstLookup replaces gRPC's resolver "passthrough". It holds the address back during the first lookup of its
// host, so that the lookup does not count against ConnectTimeout.
type afterFirstLookup struct {
	network *network.Network
	addr    string
}

func (afterFirstLookup) Scheme() string { return "passthrough" }

func (a afterFirstLookup) Build(
	_ resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions,
) (resolver.Resolver, error) {
	release := func() {
		_ = conn.UpdateState(resolver.State{Addresses: []resolver.Address{{Addr: a.addr}}}) // There is no other address.
	}
	ctx, cancel := context.WithCancel(context.Background())
	if pendingLookup(a.network, a.addr) == nil {
		release()
	} else {
		go func() {
			_ = a.network.AwaitNames(ctx, a.addr) // The attempt to connect reports it.
			release()
		}()
	}
	return lookupWait(cancel), nil
}

// lookupWait ends the wait of afterFirstLookup.
type lookupWait context.CancelFunc

func (lookupWait) ResolveNow(resolver.ResolveNowOptions) {}
func (cancel lookupWait) Close()                         { cancel() }

// pendingLookup returns an error if a connection to addr has to wait for the first lookup of its host.
func pendingLookup(n *network.Network, addr string) error {
	if n.Nodes().At(localKey(addr)) != nil {
		return nil
	}
	return n.AwaitNames(watermark.NoWait, addr)
}
