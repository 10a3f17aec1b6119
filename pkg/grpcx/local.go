package grpcx

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/tandemlog/tandem/pkg/internal/rawsocket"
	"github.com/tandemlog/tandem/pkg/network"
)

// A process reaches its own servers over connections in memory. A socket would not always work: the advertised address
// may not resolve on the machine itself, the certificate may not name it, and the network may be down.

// localKey is the name of a server's listener in the registry of its process. The bare address names the node itself.
func localKey(addr string) string { return "grpc://" + addr }

// advertisedAddr is the address by which callers name a server. Its host may be a name.
type advertisedAddr string

func (advertisedAddr) Network() string  { return "tcp" }
func (a advertisedAddr) String() string { return string(a) }

// localListener accepts the connections that come from the server's own process.
type localListener struct {
	*bufconn.Listener
	addr     string
	registry *network.Registry
}

// listenLocally registers a listener. As with a socket, a caller that dials early waits until the server accepts it.
func listenLocally(n *network.Network, addr string) *localListener {
	l := &localListener{bufconn.Listen(buffer), addr, n.Nodes()}
	l.registry.Add(localKey(addr), l)
	return l
}

func (l *localListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &localConn{Conn: conn, local: advertisedAddr(l.addr), remote: localCaller()}, nil
}

func (l *localListener) Close() error {
	l.registry.Remove(localKey(l.addr), l)
	return l.Listener.Close()
}

// localCaller returns the address that rights, logs and stored messages show for a caller in the same process.
func localCaller() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// localConn is one end of a connection in memory.
type localConn struct {
	net.Conn
	local, remote net.Addr
}

func (c *localConn) LocalAddr() net.Addr  { return c.local }
func (c *localConn) RemoteAddr() net.Addr { return c.remote }

// connect makes a connection to host:port, in memory if a server of this process has that address.
func (d *Dialer) connect(ctx context.Context, addr string) (net.Conn, error) {
	if l, ok := d.network.Nodes().At(localKey(addr)).(*localListener); ok {
		conn, err := l.DialContext(ctx)
		if err != nil {
			return nil, err
		}
		return &localConn{Conn: conn, local: localCaller(), remote: advertisedAddr(addr)}, nil
	}
	if d.dial != nil {
		return d.dial(ctx, addr)
	}
	return d.network.Dial(ctx, "tcp", addr)
}

// plainLocally are credentials that skip their handshake on a connection in memory, whose bytes never leave the
// process. The Guard still checks each call. They also put package rawsocket below TLS. A dialer or a listener cannot
// do that, because gRPC sets its socket options only on a bare TCP connection.
type plainLocally struct {
	credentials.TransportCredentials
}

func (p plainLocally) credentialsFor(raw net.Conn) credentials.TransportCredentials {
	if _, ok := raw.(*localConn); ok {
		return insecure.NewCredentials()
	}
	return p.TransportCredentials
}

func (p plainLocally) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	return p.credentialsFor(raw).ClientHandshake(ctx, authority, rawsocket.Wrap(raw))
}

func (p plainLocally) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return p.credentialsFor(raw).ServerHandshake(rawsocket.Wrap(raw))
}

func (p plainLocally) Clone() credentials.TransportCredentials {
	return plainLocally{p.TransportCredentials.Clone()}
}
