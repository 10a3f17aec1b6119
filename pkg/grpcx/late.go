package grpcx

import (
	"context"
	"encoding/binary"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// gRPC forgets a call once its answer is written, although that may still lie in a slow network's buffers. A client
// that gives up meanwhile resets the HTTP/2 stream, and gRPC ignores that frame. This file looks for it.

// Of HTTP/2, RFC 9113.
const (
	prefaceSize     = 24
	frameHeaderSize = 9
	frameReset      = 3
)

const (
	// maxWatched bounds the calls of a connection that are remembered; a slow network carries fewer within a deadline.
	maxWatched = 128
	// deadlineSlack is how long before the server's deadline a client's own may end: the time that its request took.
	deadlineSlack = time.Second
	// watchBeyond is how long after the deadline a reset may still be on its way.
	watchBeyond = 5 * time.Second
)

// OnLateAnswer calls f if the client gives a call up at its deadline, without having got the end of the answer. That
// may be after the handler has returned. f must not block. It is never called for a call without a deadline, or on a
// server without ServerOptions.WatchLateAnswers.
func OnLateAnswer(ctx context.Context, f func()) {
	p, _ := peer.FromContext(ctx)
	deadline, bounded := ctx.Deadline()
	if p == nil || !bounded {
		return
	}
	if local, ok := p.LocalAddr.(watchedAddr); ok {
		local.conn.watch(watchedCall{streamID(ctx), deadline, f})
	}
}

// streamID returns the HTTP/2 stream of a call, or 0. gRPC has no accessor for it, so the proxy's
// TestAnAnswerThatIsLateInTheBuffers fails when the field is renamed.
func streamID(ctx context.Context) uint64 {
	stream := reflect.Indirect(reflect.ValueOf(grpc.ServerTransportStreamFromContext(ctx)))
	if stream.Kind() == reflect.Struct {
		if id := stream.FieldByName("id"); id.CanUint() {
			return id.Uint()
		}
	}
	return 0
}

// watching are credentials whose connections are watched after the handshake.
type watching struct {
	credentials.TransportCredentials
	stopping <-chan struct{}
}

func (w watching) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := w.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	return &watchedConn{
		Conn: conn, frames: frameScanner{skip: prefaceSize}, state: new(Connection), stopping: w.stopping,
	}, info, nil
}

func (w watching) Clone() credentials.TransportCredentials { return w }

type watchedCall struct {
	stream   uint64
	deadline time.Time
	late     func()
}

type watchedConn struct {
	net.Conn
	frames   frameScanner // only the reader uses it
	state    *Connection
	stopping <-chan struct{}

	mu    sync.Mutex
	calls []watchedCall // the oldest first
}

// watchedAddr leads from the context of a call to its connection.
type watchedAddr struct {
	net.Addr
	conn *watchedConn
}

func (c *watchedConn) LocalAddr() net.Addr { return watchedAddr{c.Conn.LocalAddr(), c} }

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.state.noteRead(err)
	c.frames.scan(b[:n], c.reset)
	return n, err
}

func (c *watchedConn) Close() error {
	select {
	case <-c.stopping:
	default:
		c.state.broken.Store(true)
	}
	return c.Conn.Close()
}

func (c *watchedConn) watch(call watchedCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.calls) >= maxWatched || len(c.calls) > 0 && time.Since(c.calls[0].deadline) > watchBeyond {
		c.calls[0], c.calls = watchedCall{}, c.calls[1:]
	}
	c.calls = append(c.calls, call)
}

func (c *watchedConn) reset(stream uint64) {
	var call watchedCall
	c.mu.Lock()
	if i := slices.IndexFunc(c.calls, func(x watchedCall) bool { return x.stream == stream }); i >= 0 {
		call = c.calls[i]
		c.calls = slices.Delete(c.calls, i, i+1)
	}
	c.mu.Unlock()
	// A reset well before the deadline comes from a client that has read all that it wants.
	if call.late != nil && time.Until(call.deadline) < deadlineSlack {
		call.late()
	}
}

// frameScanner follows the frames of one direction of a connection.
type frameScanner struct {
	skip   int // bytes up to the next header
	header [frameHeaderSize]byte
	filled int
}

// scan takes the next bytes, and calls reset with the stream of each RST_STREAM frame.
func (s *frameScanner) scan(b []byte, reset func(stream uint64)) {
	for {
		skipped := min(s.skip, len(b))
		copied := copy(s.header[s.filled:], b[skipped:])
		b, s.skip, s.filled = b[skipped+copied:], s.skip-skipped, s.filled+copied
		if s.filled < frameHeaderSize {
			return
		}
		s.skip, s.filled = int(binary.BigEndian.Uint32(s.header[:])>>8), 0
		if s.header[3] == frameReset {
			reset(uint64(binary.BigEndian.Uint32(s.header[5:]) &^ (1 << 31)))
		}
	}
}
