package grpcx

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// While a name is outdated, it can lead to the node that has taken over its IP address. Such a connection works, so
// gRPC would keep it for ever. It is dropped when two things hold: the server does not advertise the dialed address,
// and the name leads elsewhere by now. The first alone is true of any alias, and the second of any outdated answer.

const (
	// addressQuestion, followed by host:port, asks the health service whether the server has that address.
	addressQuestion = "tandem.address/"
	// The pause between two lookups is a tenth of the connection's age, within these bounds.
	minLookupPause, maxLookupPause = time.Second, 30 * time.Second
)

// addressHealth is a health service that also answers addressQuestion.
type addressHealth struct {
	healthpb.HealthServer
	advertised string
}

// Check leaves another node's address to the health service, which answers NotFound.
func (h addressHealth) Check(
	ctx context.Context, r *healthpb.HealthCheckRequest,
) (*healthpb.HealthCheckResponse, error) {
	addr, asked := strings.CutPrefix(r.GetService(), addressQuestion)
	if asked && (h.advertised == "" || strings.EqualFold(addr, h.advertised)) {
		return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, nil
	}
	return h.HealthServer.Check(ctx, r)
}

// nameWatch makes the sockets of one client connection, and closes a socket that has reached the wrong node.
type nameWatch struct {
	dialer *Dialer
	conn   *grpc.ClientConn
	stop   atomic.Pointer[context.CancelFunc] // ends the watch of the newest socket
}

// connect returns the socket unwrapped, as gRPC sets its options only on a bare TCP connection.
func (w *nameWatch) connect(ctx context.Context, addr string) (net.Conn, error) {
	socket, err := w.dialer.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	watch, stop := context.WithCancel(context.WithoutCancel(ctx))
	if previous := w.stop.Swap(&stop); previous != nil {
		(*previous)()
	}
	if reached, ok := socket.RemoteAddr().(*net.TCPAddr); ok && reached.String() != addr {
		go func() {
			defer stop()
			if !w.awaitReady(watch) {
				return
			}
			go func() {
				w.conn.WaitForStateChange(watch, connectivity.Ready)
				stop()
			}()
			if w.awaitMisdirection(watch, addr, reached) {
				_ = socket.Close() // gRPC connects anew, as after any broken connection.
			}
		}()
	}
	return socket, nil
}

func (w *nameWatch) awaitReady(ctx context.Context) bool {
	for state := w.conn.GetState(); state != connectivity.Ready; state = w.conn.GetState() {
		if state == connectivity.Shutdown || !w.conn.WaitForStateChange(ctx, state) {
			return false
		}
	}
	return true
}

// awaitMisdirection returns false when the server has confirmed the address, or when ctx ends.
func (w *nameWatch) awaitMisdirection(ctx context.Context, addr string, reached *net.TCPAddr) bool {
	began, denied := time.Now(), false
	for backoff.Sleep(ctx, min(max(time.Since(began)/10, minLookupPause), maxLookupPause)) {
		if !denied {
			_, err := healthpb.NewHealthClient(w.conn).Check(ctx, &healthpb.HealthCheckRequest{Service: addressQuestion + addr})
			if err == nil {
				return false
			}
			class := errdefs.ClassOf(err)
			denied = class == errdefs.NotFound || class == errdefs.Unimplemented
		}
		if denied && w.dialer.leadsElsewhere(ctx, addr, reached) {
			return true
		}
	}
	return false
}

// leadsElsewhere reports whether the name in addr resolves, and no longer to the address that it has reached.
func (d *Dialer) leadsElsewhere(ctx context.Context, addr string, reached *net.TCPAddr) bool {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if d.dial == nil {
		host, _, _ := net.SplitHostPort(addr) // Dial has checked it.
		if found, err := d.network.LookUp(ctx, host); !errors.Is(err, errors.ErrUnsupported) {
			ip := reached.AddrPort().Addr().Unmap()
			// A lookup of both IP versions succeeds even if one of them fails.
			found = slices.DeleteFunc(found, func(other netip.Addr) bool { return other.Is4() != ip.Is4() })
			_, notIP := netip.ParseAddr(host)
			return notIP != nil && len(found) > 0 && !slices.Contains(found, ip)
		}
	}
	socket, err := d.connect(ctx, addr) // These sockets resolve names in their own way, which only a connection shows.
	if err != nil {
		return false
	}
	defer func() { _ = socket.Close() }() // Nothing was sent.
	return socket.RemoteAddr().String() != reached.String()
}
