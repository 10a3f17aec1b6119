package grpcx

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc/peer"
)

// Connection is what the calls of one client's connection have in common. A stats handler of gRPC could keep it too,
// but makes gRPC copy the headers of every call.
type Connection struct {
	// Value is the server's to use.
	Value  atomic.Value
	broken atomic.Bool
}

// ConnectionOf returns the connection of a call. Without ServerOptions.WatchLateAnswers each call gets a new one.
func ConnectionOf(ctx context.Context) *Connection {
	if p, ok := peer.FromContext(ctx); ok {
		if local, ok := p.LocalAddr.(watchedAddr); ok {
			return local.conn.state
		}
	}
	return new(Connection)
}

// Broken reports whether the connection has ended, and not because the server stops.
func (c *Connection) Broken() bool { return c.broken.Load() }
