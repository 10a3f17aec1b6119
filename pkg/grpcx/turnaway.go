package grpcx

import (
	"errors"
	"net"
	"sync"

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

// clients are the gRPC connections of a server.
type clients struct {
	mu      sync.Mutex
	refused bool
	conns   map[net.Conn]bool // as they were accepted: closing TLS could block
}

func (c *clients) admit(raw net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conns == nil {
		c.conns = map[net.Conn]bool{}
	}
	if !c.refused {
		c.conns[raw] = true
	}
	return !c.refused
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
