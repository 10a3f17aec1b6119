package servicetest

import (
	"context"
	"net"
	"net/netip"

	"github.com/tandemlog/tandem/pkg/network"
)

// CalledFrom returns a network whose listeners see every connection as one from that IP address. The services that
// share it still call each other in memory.
func CalledFrom(ip string) *network.Network {
	return network.New(disguisingSockets{net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(ip), 1))})
}

type disguisingSockets struct{ caller net.Addr }

func (s disguisingSockets) Listen(addr string) (net.Listener, error) {
	ln, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	return disguisingListener{ln, s.caller}, nil
}

func (disguisingSockets) Dial(ctx context.Context, protocol, addr string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, protocol, addr)
}

type disguisingListener struct {
	net.Listener
	caller net.Addr
}

func (l disguisingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return disguisedConn{conn, l.caller}, nil
}

type disguisedConn struct {
	net.Conn
	caller net.Addr
}

func (c disguisedConn) RemoteAddr() net.Addr { return c.caller }
