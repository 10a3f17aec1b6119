package fake

import (
	"context"
	"net"
	"path"
	"sync"
	"testing"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// Server is one node's server. All methods may be called concurrently.
type Server struct {
	tb     testing.TB
	mu     sync.Mutex
	addr   string
	server *grpc.Server
	served chan struct{} // closed when the server has closed its port
	calls  map[string]int
}

// New makes a stopped server for an address. Without an address, it holds a loopback port until the test ends, so that
// no other test's node answers there while this one is stopped.
func New(tb testing.TB, addr string) *Server {
	tb.Helper()
	if addr == "" {
		ports := spawn.NewPorts()
		tb.Cleanup(ports.Release)
		port, err := ports.Take(1)
		if err != nil {
			tb.Fatal(err)
		}
		addr = spawn.Loopback(port)
	}
	return &Server{tb: tb, addr: addr, calls: map[string]int{}}
}

// Serve serves these services of node until Stop. inner may be nil.
func (s *Server) Serve(inner []grpc.UnaryServerInterceptor, node any, services ...*grpc.ServiceDesc) {
	s.tb.Helper()
	ln, err := net.Listen("tcp", s.Addr()) //nolint:noctx // It does not block.
	if err != nil {
		s.tb.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(s.unary), grpc.ChainUnaryInterceptor(inner...),
		grpc.StreamInterceptor(s.streaming))
	for _, service := range services {
		server.RegisterService(service, node)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	served := make(chan struct{})
	s.server, s.addr, s.served = server, ln.Addr().String(), served
	go func() {
		defer close(served)
		_ = server.Serve(ln) // ends with Stop
	}()
}

// Addr returns where the server listens, or listened last.
func (s *Server) Addr() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addr
}

// Stop breaks all connections and closes the port. It may be repeated.
func (s *Server) Stop() {
	s.mu.Lock()
	server, served := s.server, s.served
	s.mu.Unlock()
	server.Stop()
	<-served // gRPC's Stop does not know a listener that Serve has not got to yet
}

// Calls returns how often a method was called.
func (s *Server) Calls(method string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[method]
}

// Count counts a call.
func (s *Server) Count(fullMethod string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[path.Base(fullMethod)]++
}

func (s *Server) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	s.Count(info.FullMethod)
	resp, err := next(ctx, req)
	return resp, grpcx.ToStatus(err)
}

func (s *Server) streaming(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	s.Count(info.FullMethod)
	return grpcx.ToStatus(next(srv, ss))
}
