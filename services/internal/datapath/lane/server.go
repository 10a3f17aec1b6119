package lane

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/grpcx/protosniff"
)

var errTicket = errors.New("the caller opens a lane with a ticket that is wrong, used, or valid only with TLS")

// Server is the storage's side of lanes. All methods may be called concurrently.
type Server struct {
	refuse func(net.Conn, error)

	mu     sync.Mutex
	grants map[[ticketSize]byte]*grant // These have an unused ticket.
}

// grant is the permission for one lane, which lasts as long as its gRPC stream.
type grant struct {
	ticket   [ticketSize]byte
	needsTLS bool          // The stream has TLS.
	used     chan struct{} // It is closed when lane is set.
	lane     *conn
}

// NewServer returns a Server that passes the connections which it does not admit to refuse, which closes them.
func NewServer(refuse func(conn net.Conn, why error)) *Server {
	return &Server{refuse: refuse, grants: map[[ticketSize]byte]*grant{}}
}

// Accept takes a connection of grpcx.ServerOptions.OtherProtocol, and does not block.
func (s *Server) Accept(netConn net.Conn) {
	go func() {
		// A deadline would not hold, because gRPC lifts the deadlines of a connection after it has handed it over.
		tooSlow := time.AfterFunc(openingTimeout, func() { _ = belowTLS(netConn).Close() })
		defer tooSlow.Stop()
		if err := s.admit(netConn); err != nil {
			s.refuse(netConn, err)
		}
	}()
}

// admit reads a connection's opening, and hands the connection to the grant whose ticket it has.
func (s *Server) admit(netConn net.Conn) error {
	var first [len(greeting)]byte
	if _, err := io.ReadFull(netConn, first[:]); err != nil {
		return err
	}
	if string(first[:]) != greeting {
		return protosniff.Guess(first[:])
	}
	var ticket [ticketSize]byte
	if _, err := io.ReadFull(netConn, ticket[:]); err != nil {
		return err
	}
	_, hasTLS := netConn.(*tls.Conn)
	s.mu.Lock()
	g := s.grants[ticket]
	delete(s.grants, ticket)
	if g == nil || g.needsTLS && !hasTLS {
		s.mu.Unlock()
		return errTicket
	}
	g.lane = newConn(netConn)
	g.lane.writing.Lock() // No frame may come before the greeting.
	defer g.lane.writing.Unlock()
	close(g.used)
	s.mu.Unlock()
	_, err := io.WriteString(netConn, greeting)
	return err
}

// grant makes a ticket for the caller of a stream. The stream's handler calls revoke before it returns.
func (s *Server) grant(stream context.Context) *grant {
	g := &grant{used: make(chan struct{})}
	_, _ = rand.Read(g.ticket[:]) // It never fails.
	if caller, ok := peer.FromContext(stream); ok {
		_, g.needsTLS = caller.AuthInfo.(credentials.TLSInfo)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.grants[g.ticket] = g
	return g
}

// expire makes a ticket void, and returns the lane that has used it, or nil.
func (s *Server) expire(g *grant) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.grants, g.ticket)
	return g.lane
}

// revoke makes a ticket void, and closes its lane.
func (s *Server) revoke(g *grant) {
	if lane := s.expire(g); lane != nil {
		lane.close()
	}
}
