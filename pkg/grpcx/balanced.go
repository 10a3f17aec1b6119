package grpcx

import (
	"net"

	"github.com/pires/go-proxyproto"
	"google.golang.org/grpc/credentials"
)

// balanced takes the header of the PROXY protocol, version 1 or 2, from a connection that begins with one. It does so in
// the handshake and not in the listener, as gRPC sets its options only on a bare TCP connection.
type balanced struct {
	credentials.TransportCredentials
}

func (b balanced) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return b.TransportCredentials.ServerHandshake(withProxyHeader(raw))
}

func (b balanced) Clone() credentials.TransportCredentials { return b }

func withProxyHeader(raw net.Conn) net.Conn {
	// The caller has set the deadline of the handshake, which a timeout of the header would lift.
	return balancedConn{proxyproto.NewConn(raw, proxyproto.WithPolicy(proxyproto.USE), proxyproto.SetReadHeaderTimeout(0))}
}

type balancedConn struct{ *proxyproto.Conn }

// claimedAddr is the address that a header claims, together with the address of the header's sender.
type claimedAddr struct {
	net.Addr
	by net.Addr
}

func (c balancedConn) RemoteAddr() net.Addr {
	if c.ProxyHeader() == nil {
		return c.Conn.RemoteAddr()
	}
	return claimedAddr{c.Conn.RemoteAddr(), c.Raw().RemoteAddr()}
}

// TCPPeer returns who has opened the connection with this remote address. That is the address itself, unless it is from
// a header of the PROXY protocol, which any caller can send.
func TCPPeer(remote net.Addr) net.Addr {
	if claimed, ok := remote.(claimedAddr); ok {
		return claimed.by
	}
	return remote
}
