package lane

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// After a lane could not be opened, or the storage did not seem near, the next try waits from minPause to maxPause.
const minPause, maxPause = time.Second, 5 * time.Minute

var errNoGreeting = errors.New("the peer has not answered with the greeting of a lane")

// Dialer is the proxy's side of lanes.
type Dialer struct {
	// Dial is grpcx.Dialer.DialOther.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// MaxMessage is the size of the largest gRPC message that the proxy takes from a storage, in bytes.
	MaxMessage int
	// Log gets one line when a storage's lanes keep failing to open, as behind a relay.
	Log *slog.Logger

	reported sync.Map // It has the addresses of those storages as keys.
}

// Wrap is client.Options.WrapConnection. Calls of SendGroups, Get, GetMany and the Lookups on the result use lanes
// where they can.
func (d *Dialer) Wrap(addr string, conn grpc.ClientConnInterface) grpc.ClientConnInterface {
	s := &storage{ClientConnInterface: conn, dialer: d, addr: addr}
	s.reads.pause = newPause()
	return s
}

func newPause() backoff.Backoff { return backoff.Backoff{Min: minPause, Max: maxPause} }

// storage is the gRPC connection to one storage, with its lanes.
type storage struct {
	grpc.ClientConnInterface
	dialer   *Dialer
	addr     string
	reads    readLanes
	failures atomic.Int64 // It counts the lanes in a row that could not be opened.
}

// NewStream implements grpc.ClientConnInterface.
func (s *storage) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if method == storagev1.SendService_SendGroups_FullMethodName {
		return s.newSendStream(ctx, desc, opts)
	}
	for _, o := range opts {
		if distance, ok := o.(*Distance); ok {
			distance.storage = s
		}
	}
	return s.ClientConnInterface.NewStream(ctx, desc, method, opts...)
}

// open returns the lane for a ticket.
func (s *storage) open(stream context.Context, ticket []byte) (*conn, error) {
	lane, err := s.connect(stream, ticket)
	switch {
	case err == nil:
		s.failures.Store(0)
		s.dialer.reported.Delete(s.addr)
	case stream.Err() != nil, errors.Is(err, errors.ErrUnsupported):
	case s.failures.Add(1) >= failuresToReport:
		if _, known := s.dialer.reported.LoadOrStore(s.addr, true); !known {
			s.dialer.Log.Info("messages to and from a storage stay on gRPC, which is slower",
				slog.String("address", s.addr), slog.Any("error", err),
				slog.String("remedy", "let any relay between the proxy and the storage pass TCP, and not only HTTP/2"))
		}
	}
	return lane, err
}

// failuresToReport keeps a storage that has just stopped from being reported.
const failuresToReport = 3

func (s *storage) connect(ctx context.Context, ticket []byte) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, openingTimeout)
	defer cancel()
	netConn, err := s.dialer.Dial(ctx, s.addr)
	if err != nil {
		return nil, err
	}
	abort := func() { _ = belowTLS(netConn).Close() }
	keep := context.AfterFunc(ctx, abort)
	var answer [len(greeting)]byte
	if _, err = netConn.Write(append([]byte(greeting), ticket...)); err == nil {
		_, err = io.ReadFull(netConn, answer[:])
	}
	if !keep() || string(answer[:]) != greeting {
		abort()
		return nil, errors.Join(errNoGreeting, err)
	}
	return newConn(netConn), nil
}
