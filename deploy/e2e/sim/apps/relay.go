package apps

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
)

// relay does what nginx does with grpc_pass: it makes each call on a new connection to any proxy, and then closes that.
type relay struct{ owner client }

func (r relay) open() *grpc.ClientConn { return newChannel(r.owner, r.owner.o.Proxies).open() }

// Invoke implements grpc.ClientConnInterface.
func (r relay) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	conn := r.open()
	defer conn.Close() //nolint:errcheck // it fails only a second time
	return conn.Invoke(ctx, method, req, resp, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (r relay) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	conn := r.open()
	closeAtEnd := grpc.OnFinish(func(error) { go conn.Close() }) //nolint:errcheck // it fails only a second time
	return conn.NewStream(ctx, desc, method, append(opts, closeAtEnd)...)
}

// block stops the client's event loop for a time, as a synchronous job does in Node.js. The client then begins no call,
// and answers no ping.
func (ch *channel) block(d time.Duration) { ch.blockedUntil.Store(new(time.Now().Add(d))) }

func (ch *channel) awaitEventLoop() {
	if until := ch.blockedUntil.Load(); until != nil {
		time.Sleep(time.Until(*until))
	}
}

// loopConn is a connection that writes on its client's event loop.
type loopConn struct {
	net.Conn
	channel *channel
}

func (c loopConn) Write(b []byte) (int, error) {
	c.channel.awaitEventLoop()
	return c.Conn.Write(b)
}
