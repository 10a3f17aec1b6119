package lane

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const (
	// greeting begins a lane in both directions. Its first byte is neither the beginning of TLS nor of HTTP/2, and its
	// last byte is the version.
	greeting = "\x01TLANE\x00\x01"
	// ticketSize makes the opening as long as HTTP/2's preface, so that a relay for HTTP/2 refuses it at once.
	ticketSize = 16
	// lengthSize is the size of the length before each frame.
	lengthSize = 4
	// smallFrame is the size up to which a frame takes one system call, and one record of TLS.
	smallFrame = 16 << 10

	// openingTimeout bounds the connection, its handshake and the greetings.
	openingTimeout = 5 * time.Second
	// silenceTimeout ends a lane whose peer takes no bytes. That may also be a storage whose disk hangs for so long.
	silenceTimeout = 5 * time.Second
)

var errMalformed = errdefs.New(errdefs.InvalidArgument, "LANE_MALFORMED", "the peer has sent a malformed frame").
	WithRemedy("check that only Tandem's proxies and storages are connected")

// conn is an open lane. One goroutine reads it.
type conn struct {
	netConn net.Conn
	socket  *grpcx.RawConn // It is nil with TLS, and in the simulation.
	in      *bufio.Reader
	frame   *[]byte // It is the pooled buffer of the last frame, or nil.
	closed  atomic.Bool

	writing sync.Mutex // It is held for the whole of a frame, and guards joined.
	joined  []byte
}

// newConn takes a connection whose greetings have been read.
func newConn(netConn net.Conn) *conn {
	setSilenceTimeout(grpcx.Socket(belowTLS(netConn)))
	c := &conn{netConn: netConn, socket: grpcx.RawConnOf(netConn)}
	var from io.Reader = netConn
	if c.socket != nil {
		from = c.socket
	}
	c.in = bufio.NewReaderSize(from, smallFrame)
	return c
}

func belowTLS(netConn net.Conn) net.Conn {
	if secured, ok := netConn.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return netConn
}

// close ends the reads and writes that are under way. Frames state their lengths, so TLS need not announce the end.
func (c *conn) close() {
	c.closed.Store(true)
	_ = belowTLS(c.netConn).Close() // It fails only if it is closed already.
}

// receive returns the next frame, which is valid until the next call. The error is io.EOF only between frames.
func (c *conn) receive(maxSize int) ([]byte, error) {
	c.releaseFrame()
	length, err := c.in.Peek(lengthSize)
	switch {
	case c.closed.Load(): // Frames that are buffered have lost their right too.
		return nil, net.ErrClosed
	case len(length) == 0:
		return nil, err
	case err != nil:
		return nil, withinFrame(err)
	}
	size := int64(binary.BigEndian.Uint32(length))
	if size > int64(maxSize) {
		return nil, errMalformed.WithMsg("a frame has %d bytes, more than the %d allowed", size, maxSize)
	}
	_, _ = c.in.Discard(lengthSize) // They are in the buffer.
	c.frame = mem.DefaultBufferPool().Get(int(size))
	return *c.frame, c.fill(*c.frame)
}

func (c *conn) releaseFrame() {
	if c.frame != nil {
		mem.DefaultBufferPool().Put(c.frame)
		c.frame = nil
	}
}

// fill reads bytes straight into their places. It may change the list.
func (c *conn) fill(places ...[]byte) error {
	for i, place := range places {
		if c.socket != nil {
			place = place[:min(len(place), c.in.Buffered())]
			places[i] = places[i][len(place):]
		}
		if _, err := io.ReadFull(c.in, place); err != nil {
			return withinFrame(err)
		}
	}
	if c.socket == nil {
		return nil
	}
	return withinFrame(c.socket.ReadFull(places...))
}

func withinFrame(err error) error {
	if err == io.EOF { //nolint:errorlint // Readers return it as it is.
		return io.ErrUnexpectedEOF
	}
	return err
}

// send writes a frame, and further bytes behind it.
func (c *conn) send(frame, behind []byte) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.joined = binary.BigEndian.AppendUint32(c.joined[:0], uint32(len(frame)))
	if c.socket != nil {
		return c.socket.WriteAll(c.joined, frame, behind)
	}
	for _, piece := range [...]*[]byte{&frame, &behind} { // The length does not get a packet of its own.
		n := min(len(*piece), smallFrame-len(c.joined))
		c.joined, *piece = append(c.joined, (*piece)[:n]...), (*piece)[n:]
	}
	for _, piece := range [...][]byte{c.joined, frame, behind} {
		if len(piece) == 0 {
			continue
		}
		if _, err := c.netConn.Write(piece); err != nil {
			return err
		}
	}
	return nil
}

// sendMessage writes a frame that has a prefix and a message of protobuf, and further bytes behind that frame.
func (c *conn) sendMessage(prefix []byte, m proto.Message, behind []byte) error {
	buffer := mem.DefaultBufferPool().Get(len(prefix) + proto.Size(m))
	defer mem.DefaultBufferPool().Put(buffer)
	frame, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(append((*buffer)[:0], prefix...), m)
	if err != nil {
		return err
	}
	return c.send(frame, behind)
}

// sendAtOnce is send for a caller that must not wait. It calls encode only if it can write just now. What the socket
// does not take at once is written in the background, ahead of all later frames.
func (c *conn) sendAtOnce(encode func() []byte) bool {
	if c.socket == nil || !c.writing.TryLock() {
		return false
	}
	frame := encode()
	c.joined = binary.BigEndian.AppendUint32(c.joined[:0], uint32(len(frame)))
	if len(frame) > 0 {
		if n := c.socket.TryWrite(c.joined, frame); n < lengthSize+len(frame) {
			go c.finishFrame(slices.Concat(c.joined, frame)[n:])
			return true
		}
	}
	c.writing.Unlock()
	return true
}

// finishFrame takes the lock over from sendAtOnce.
func (c *conn) finishFrame(rest []byte) {
	defer c.writing.Unlock()
	if c.socket.WriteAll(rest) != nil {
		c.close() // The next read or write of the lane fails.
	}
}
