package fake

import (
	"context"
	"net"
	"path"
	"sync"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Server is one node's server. All methods may be called concurrently.
type Server struct {
	mu     sync.Mutex
	addr   string
	server *grpc.Server
	served chan struct{} // closed when the server has closed its port
	calls  map[string]int
}

// New makes a stopped server for an address, which may be empty.
func New(addr string) *Server { return &Server{addr: addr, calls: map[string]int{}} }

// Serve serves these services of node on ln until Stop. inner may be nil.
func (s *Server) Serve(ln net.Listener, inner []grpc.UnaryServerInterceptor, node any, services ...*grpc.ServiceDesc) {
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
