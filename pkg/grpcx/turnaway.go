package grpcx

import (
	"errors"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
)

var errTurnedAway = errors.New("the server turns its clients away")

// TurnAway ends all gRPC connections and refuses new ones, until it is called with false. A client that has a list of
// addresses leaves a server for no other reason. It needs ServerOptions.MayTurnAway.
func (s *Server) TurnAway(on bool) {
	s.clients.mu.Lock()
	all := s.clients.conns
	if s.clients.refused = on; !on {
		s.clients.mu.Unlock()
		return
	}
	s.clients.conns = nil
	s.clients.mu.Unlock()
	for raw := range all {
		_ = raw.Close() // gRPC notices it, and ends the calls
	}
}

// TurnAwayPeers ends the gRPC connections that have these remote addresses, and refuses new ones from their hosts for a
// time, in place of the hosts of an earlier call. It needs ServerOptions.MayTurnAway.
func (s *Server) TurnAwayPeers(addrs []string, d time.Duration) {
	if len(addrs) == 0 {
		return
	}
	for _, raw := range s.clients.refuseHosts(addrs, time.Now().Add(d)) {
		_ = raw.Close() // gRPC notices it, and ends the calls
	}
}

// clients are the gRPC connections of a server.
type clients struct {
	mu      sync.Mutex
	refused bool
	conns   map[net.Conn]bool // as they were accepted: closing TLS could block

	refusedHosts      map[string]bool
	hostsRefusedUntil time.Time
}

// refuseHosts replaces the refused hosts by the hosts of addrs, and returns the connections that have these addresses.
func (c *clients) refuseHosts(addrs []string, until time.Time) (conns []net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	named := make(map[string]bool, len(addrs))
	c.refusedHosts, c.hostsRefusedUntil = map[string]bool{}, until
	for _, addr := range addrs {
		named[addr], c.refusedHosts[remoteHost(addr)] = true, true
	}
	for raw := range c.conns {
		if named[raw.RemoteAddr().String()] {
			conns = append(conns, raw)
		}
	}
	return conns
}

func remoteHost(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // A remote address always has a port.
	return host
}

func (c *clients) admit(raw net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conns == nil {
		c.conns = map[net.Conn]bool{}
	}
	if c.refused || time.Now().Before(c.hostsRefusedUntil) && c.refusedHosts[remoteHost(raw.RemoteAddr().String())] {
		return false
	}
	c.conns[raw] = true
	return true
}

// admitting keeps the connections of a server in clients.
type admitting struct {
	credentials.TransportCredentials
	clients *clients
}

func (a admitting) Clone() credentials.TransportCredentials { return a }

func (a admitting) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := a.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	if !a.clients.admit(raw) {
		_ = conn.Close() // nothing is owed to the client
		return nil, nil, errTurnedAway
	}
	return &admitted{conn, raw, a.clients}, info, nil
}

type admitted struct {
	net.Conn
	raw     net.Conn
	clients *clients
}

func (c *admitted) Close() error {
	c.clients.mu.Lock()
	delete(c.clients.conns, c.raw)
	c.clients.mu.Unlock()
	return c.Conn.Close()
}
