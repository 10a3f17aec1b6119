package access

import (
	"context"
	"net/netip"

	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// client is who has sent a request.
type client struct {
	caller Caller
	from   netip.AddrPort
}

type clientContextKey struct{}

// WithClient returns a context in which OnBehalfOfClient finds a classic client. It changes no call by itself.
func WithClient(ctx context.Context, c Caller, from netip.AddrPort) context.Context {
	return context.WithValue(ctx, clientContextKey{}, client{c, from})
}

// OnBehalfOfClient returns the context for a change at a node, whose audit line then names the client of the request.
func (g *Gate) OnBehalfOfClient(ctx context.Context) context.Context {
	if c, ok := ctx.Value(clientContextKey{}).(client); ok {
		return authz.OnBehalfOf(ctx, c.caller.Caller, c.from)
	}
	if p, ok := peer.FromContext(ctx); ok && g != nil {
		return authz.OnBehalfOf(ctx, CallerFrom(ctx).Caller, g.ClientAddr(p.Addr))
	}
	return ctx
}
