package simnet

import (
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
)

// segment is bytes that arrive together. Without data it is the end of the stream.
type segment struct {
	arrives time.Time
	data    []byte
}

// conn is one end of a connection.
type conn struct {
	owner         *Sockets
	peer          *conn
	local, remote netip.AddrPort

	in              []segment
	resetAt         time.Time // when a reset arrives
	severedAt       time.Time // since when the peer's host cannot respond; zero: it can
	readBy, writeBy time.Time
	reading         bool          // a Read waits for wake
	wake            *time.Timer   // fires when that Read must look again
	wakeAt          time.Time     // when wake fires for that Read; zero: it is not set
	writeFailed     chan struct{} // wakes that Read without the clock; it may be nil
	closed          bool
	ended           bool // it sends nothing more
	unanswered      bool // it has sent something to a host without power

	sentInTurn int           // bytes
	nextTurn   time.Time     // when the link's buffer has room for it again
	writeWaits chan struct{} // is closed when the Write that waits for its turn goes on; nil: none waits

	unread        int           // bytes that it has sent, and that the peer has not read
	sent, arrived uint64        // bytes; see Acknowledged
	windowChanged chan struct{} // wakes the Write that waits for room; nil: none waits
}

func (c *conn) host() *Host { return c.owner.host }

func (c *conn) lock() (unlock func()) {
	mu := &c.host().net.mu
	mu.Lock()
	return mu.Unlock
}

// receives reports whether the link from the peer lets anything through.
func (c *conn) receives() bool { return c.peer.host().reaches(c.host()) }

func (c *conn) noteSevered() {
	if peer := c.peer.host(); !peer.off && c.receives() && c.host().reaches(peer) {
		c.severedAt = time.Time{}
	} else if c.severedAt.IsZero() {
		c.severedAt = time.Now()
	}
}

// UnansweredTime returns for how long TCP would have tried in vain to reach the peer's host. Package grpcx asks for it
// in place of TCP_INFO. A process that is frozen does not count, as its system responds.
func (c *conn) UnansweredTime() time.Duration {
	defer c.lock()()
	if c.severedAt.IsZero() {
		return 0
	}
	return time.Since(c.severedAt)
}

// Acknowledged returns how many bytes have reached the peer's host, in place of TCP_INFO. So a Write that waits on a
// slow link can be told from one that stands still.
func (c *conn) Acknowledged() uint64 {
	defer c.lock()()
	if c.severedAt.IsZero() {
		c.arrived = c.sent
		for _, s := range slices.Backward(c.peer.in) {
			if passed(s.arrives) {
				break
			}
			c.arrived -= uint64(len(s.data))
		}
	}
	return c.arrived
}

// arm wakes a Write that waits for room, and sets the timer of a waiting Read.
func (c *conn) arm() {
	c.wakeWrite()
	if !c.reading {
		return
	}
	at := c.readBy
	switch {
	case c.closed:
		at = time.Now()
	case c.receives() && len(c.in) > 0:
		at = earlier(at, c.in[0].arrives)
	case c.receives():
		at = earlier(at, c.resetAt)
	}
	if at.IsZero() {
		c.wake.Stop()
	} else if !at.Equal(c.wakeAt) { // A change of a running timer makes the runtime visit all timers of the bubble.
		c.wake.Reset(time.Until(at))
	}
	c.wakeAt = at
}

func (c *conn) reset(at time.Time) {
	c.resetAt = earlier(c.resetAt, at)
	c.arm()
}

// isReset lets no reset overtake earlier segments. After a failed write, gRPC spins until its read has failed too, and
// the simulated clock would stand still.
func (c *conn) isReset() bool {
	underWay := func(s segment) bool { return !passed(s.arrives) }
	return passed(c.resetAt) && c.receives() && !slices.ContainsFunc(c.in, underWay)
}

func (c *conn) fail(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	defer c.lock()()
	for {
		switch {
		case c.closed:
			return 0, c.fail("read", net.ErrClosed)
		case passed(c.readBy):
			return 0, c.fail("read", os.ErrDeadlineExceeded)
		case c.readable() && c.in[0].data == nil:
			return 0, io.EOF
		case c.readable():
			return c.take(b), nil
		case len(c.in) == 0 && c.isReset():
			return 0, c.fail("read", os.NewSyscallError("read", syscall.ECONNRESET))
		}
		c.await()
	}
}

func (c *conn) readable() bool { return len(c.in) > 0 && passed(c.in[0].arrives) && c.receives() }

// take moves the bytes that have arrived into b.
func (c *conn) take(b []byte) (n int) {
	for n < len(b) && c.readable() && c.in[0].data != nil {
		copied := copy(b[n:], c.in[0].data)
		n += copied
		if c.in[0].data = c.in[0].data[copied:]; len(c.in[0].data) == 0 {
			c.in[0], c.in = segment{}, c.in[1:]
		}
	}
	c.peer.unread -= n
	c.peer.wakeWrite()
	return n
}

// await gives up the lock until something may have changed.
func (c *conn) await() {
	c.reading, c.wakeAt = true, time.Time{}
	c.arm()
	if c.writeFailed == nil && !replay.Available() {
		c.writeFailed = make(chan struct{}, 1)
	}
	writeFailed := c.writeFailed
	c.host().net.mu.Unlock()
	if writeFailed == nil { // A select would draw from the seed at each read.
		<-c.wake.C
	} else {
		select {
		case <-c.wake.C:
		case <-writeFailed:
		}
	}
	c.host().net.mu.Lock()
	c.reading = false
}

// failWrite wakes a waiting Read at once. After a failed write, gRPC spins until its read has failed too, and no timer
// of a bubble fires while a goroutine spins.
func (c *conn) failWrite(err error) error {
	select {
	case c.writeFailed <- struct{}{}:
	default:
	}
	return c.fail("write", err)
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (n int, _ error) {
	defer c.lock()()
	c.awaitOtherWrites()
	for {
		switch {
		case c.closed:
			return n, c.failWrite(net.ErrClosed)
		case passed(c.writeBy):
			return n, c.failWrite(os.ErrDeadlineExceeded)
		case c.ended || c.isReset():
			return n, c.failWrite(os.NewSyscallError("write", syscall.EPIPE))
		case c.peer.host().off:
			c.unanswered, n = true, len(b)
		case n < len(b) && c.room(1) == 0:
			c.awaitRoom()
		case c.peer.closed && (c.link().Window == 0 || c.receives()):
			c.reset(c.peer.host().arrival(c.host()).Add(c.link().RoundTrip / 2))
			n = len(b)
		case !c.nextTurn.IsZero() && !passed(c.nextTurn):
			c.awaitTurn()
		case n < len(b):
			size := c.occupyLink(c.room(len(b) - n))
			c.send(slices.Clone(b[n : n+size]))
			n += size
		}
		if n == len(b) {
			return n, nil
		}
	}
}

func (c *conn) send(data []byte) {
	c.unread, c.sent = c.unread+len(data), c.sent+uint64(len(data))
	if tap := c.host().net.tap; tap != nil && data != nil {
		tap(c.local, c.remote, data)
	}
	if p := c.peer; !p.closed && p.resetAt.IsZero() {
		p.in = append(p.in, segment{c.host().arrival(p.host()).Add(c.portDelay()), data})
		p.arm()
	}
}

func (c *conn) portDelay() time.Duration {
	h := c.host()
	if most := h.slowPorts[c.local.Port()] + h.slowPorts[c.remote.Port()]; most > 0 && c.peer.host() == h {
		return rand.N(most)
	}
	return 0
}

// CloseWrite ends the sending side, as *net.TCPConn does.
func (c *conn) CloseWrite() error {
	defer c.lock()()
	c.end()
	return nil
}

func (c *conn) end() {
	if !c.ended {
		c.ended = true
		c.send(nil)
	}
}

// Close implements net.Conn.
func (c *conn) Close() error {
	defer c.lock()()
	c.close()
	return nil
}

func (c *conn) close() {
	c.end()
	c.closed, c.in = true, nil
	c.arm()
	c.peer.wakeWrite()
	n := c.host().net
	n.conns = slices.DeleteFunc(n.conns, func(other *conn) bool { return other == c })
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error { return c.setDeadlines(t, &c.readBy, &c.writeBy) }

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(t, &c.readBy) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, &c.writeBy) }

func (c *conn) setDeadlines(t time.Time, deadlines ...*time.Time) error {
	defer c.lock()()
	for _, d := range deadlines {
		*d = t
	}
	c.arm()
	return nil
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.local) }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }
