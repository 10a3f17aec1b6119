package grpcx_test

import (
	"context"
	"net"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // The second collection empties the pools.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// A server has a read buffer of 64 KiB for each connection, and so has a client with TLS. A plain client has none.
func TestIdleConnectionsHoldNoFurtherBuffer(t *testing.T) {
	const connections = 100
	files := newAuthority(t).files(t, "node")
	for name, tc := range map[string]struct {
		tls   grpcx.TLS
		limit int64
	}{"plain": {limit: 128 << 10}, "TLS": {files, 224 << 10}} {
		t.Run(name, func(t *testing.T) {
			f := start(t, grpcx.ServerOptions{TLS: tc.tls}, &service{}, listen(t))
			testkit.Must(t, call(t, f, tc.tls))
			before := liveHeap()
			for range connections {
				client, _ := f.dial(t, grpcx.ClientOptions{TLS: tc.tls})
				_, err := client.UnaryCall(t.Context(), payload(1))
				testkit.Must(t, err)
			}
			each := (liveHeap() - before) / connections
			if t.Logf("both ends of a connection take %d bytes", each); each > tc.limit {
				t.Errorf("that is more than %d", tc.limit)
			}
		})
	}
}

func TestAClientsSocketHasAUserTimeout(t *testing.T) {
	f, dialed := start(t, grpcx.ServerOptions{}, &service{}, listen(t)), make(chan net.Conn, 8)
	client, _ := f.dial(t, grpcx.ClientOptions{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		dialed <- conn
		return conn, err
	}})
	_, err := client.UnaryCall(t.Context(), payload(1))
	testkit.Must(t, err)
	testkit.Must(t, grpcx.Socket(<-dialed).Control(func(fd uintptr) {
		if ms, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); ms == 0 {
			t.Errorf("the socket has no timeout: %v", err)
		}
	}))
}
