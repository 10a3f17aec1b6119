package grpcx_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// resettable is a listener that can end its connections as the death of its process does.
type resettable struct {
	net.Listener
	accepted chan *net.TCPConn
}

func (l resettable) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		l.accepted <- tcp
	}
	return conn, err
}

func TestAConnectionThatHasWorkedIsNotBlamedOnTLS(t *testing.T) {
	ln := resettable{listen(t), make(chan *net.TCPConn, 8)}
	crash := func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		conn := <-ln.accepted
		return nil, errors.Join(conn.SetLinger(0), conn.Close())
	}
	client, _ := start(t, grpcx.ServerOptions{}, &service{unary: crash}, ln).dial(t, grpcx.ClientOptions{})
	stream, err := client.FullDuplexCall(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, ofCall := client.UnaryCall(t.Context(), payload(1))
	_, ofStream := stream.Recv()
	for _, err := range []error{ofCall, ofStream} {
		if errdefs.ReasonOf(err) != grpcx.ReasonUnreachable || !strings.Contains(errdefs.As(err).Remedy, "crashed") {
			t.Errorf("got %v", err)
		}
	}
}
