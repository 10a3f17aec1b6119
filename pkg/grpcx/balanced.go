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
	// gRPC has set the deadline of the handshake, which a timeout of the header would lift.
	conn := proxyproto.NewConn(raw, proxyproto.WithPolicy(proxyproto.USE), proxyproto.SetReadHeaderTimeout(0))
	return b.TransportCredentials.ServerHandshake(conn)
}

func (b balanced) Clone() credentials.TransportCredentials { return b }
