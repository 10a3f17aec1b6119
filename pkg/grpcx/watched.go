package grpcx

import (
	"errors"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc/credentials"
)

// A client that is busy answers no ping, but its system still answers TCP. So only TCP decides that it has vanished.
// TCP_USER_TIMEOUT cannot do that, as it also ends a connection whose client is alive and reads nothing.
const (
	// vanishedAfter is how long a connection must be silent before TCP is asked, and unansweredFor is how long TCP must
	// then have tried in vain. The difference leaves time for a ping, which gives TCP something to try.
	vanishedAfter, unansweredFor = 31 * time.Second, 20 * time.Second
	// askTCPEvery is how often TCP is asked about a connection that stays silent.
	askTCPEvery = 5 * time.Second
)

// watching are credentials whose connections are watched after the handshake.
type watching struct {
	credentials.TransportCredentials
	stopping <-chan struct{}
	readers  *Pacer
}

func (w watching) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := w.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	watched := newWatchedConn(conn, raw, w.stopping)
	watched.readers = w.readers
	return watched, info, nil
}

func (w watching) Clone() credentials.TransportCredentials { return w }

// watchedConn follows the streams of a server's connection, and closes it when the client's machine has vanished.
type watchedConn struct {
	net.Conn
	raw      net.Conn // below TLS
	state    *Connection
	stopping <-chan struct{}
	in, out  frameScanner // only the reader uses in, and only the writer out
	started  sync.Once
	socket   syscall.RawConn // is nil unless raw is TCP.
	written  atomic.Uint64
	backlog  backlog
	readers  *Pacer // holds back the connections that have a backlog.

	mu      sync.Mutex
	check   *time.Timer // runs checkPeer
	answers []*Answer   // the oldest first
	open    map[uint32]openStream
	newest  uint32
	// leaving says that the client has announced the end with GOAWAY. HAProxy does so, and then resets the connection.
	leaving bool
	// aborted says that the connection was reset without that, was given up, or has not taken the end of an answer.
	aborted    bool
	closed     bool
	oldestOpen uint32 // when it was closed
}

func newWatchedConn(conn, raw net.Conn, stopping <-chan struct{}) *watchedConn {
	c := &watchedConn{
		Conn: conn, raw: raw, socket: Socket(raw), stopping: stopping,
		in: frameScanner{skip: prefaceSize}, open: map[uint32]openStream{}, oldestOpen: math.MaxUint32,
	}
	c.state = &Connection{conn: c}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.check = time.AfterFunc(vanishedAfter, c.checkPeer)
	return c
}

// watchedAddr leads from the context of a call to its connection.
type watchedAddr struct {
	net.Addr
	conn *watchedConn
}

func (c *watchedConn) LocalAddr() net.Addr { return watchedAddr{c.Conn.LocalAddr(), c} }

func (c *watchedConn) Read(b []byte) (int, error) {
	c.started.Do(func() { clearUserTimeout(c.socket) }) // gRPC has set it to the timeout of its pings by now.

	// Hundreds of readers that never block would starve the calls that they have read.
	if !c.backlog.since.Load().IsZero() {
		c.readers.Pass()
	}
	n, err := c.Conn.Read(b)
	c.state.noteRead(err)
	c.backlog.noteRead(c.socket, n)
	c.in.scan(b[:n], c.received)
	if err != nil && (errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.ETIMEDOUT)) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.aborted = c.aborted || !c.leaving
	}
	return n, err
}

func (c *watchedConn) received(f frame) {
	if f.kind != frameData && f.kind != frameHeaders && f.kind != frameReset && f.kind != frameGoAway {
		return
	}
	var given *Answer
	var reset openStream
	c.mu.Lock()
	switch {
	case f.kind == frameData:
		c.noteData(f)
	case f.kind == frameGoAway:
		c.leaving = true
	case f.kind == frameReset:
		reset = c.open[f.stream]
		delete(c.open, f.stream)
		if i := slices.IndexFunc(c.answers, func(a *Answer) bool { return a.stream == f.stream }); i >= 0 {
			given = c.answers[i]
			c.answers = slices.Delete(c.answers, i, i+1)
		}
	case f.stream > c.newest:
		c.newest, c.open[f.stream] = f.stream, openStream{}
	}
	c.mu.Unlock()
	reset.end()
	// A reset without an error, or well before the deadline, comes from a client that has read all that it wants.
	if given != nil && f.code != 0 && !given.deadline.IsZero() && time.Until(given.deadline) < deadlineSlack {
		given.lost(true)
	}
}

// Write notes the streams that b ends before it writes, as the client may close the connection in the next instant.
func (c *watchedConn) Write(b []byte) (int, error) {
	ends := false
	var answered []openStream
	c.mu.Lock()
	c.out.scan(b, func(f frame) {
		if f.kind == frameReset || f.kind == frameHeaders && f.flags&flagEndStream != 0 {
			if s := c.open[f.stream]; s.ended != nil {
				answered = append(answered, s)
			}
			ends = true
			delete(c.open, f.stream)
		}
	})
	c.mu.Unlock()
	n, err := c.Conn.Write(b)
	c.written.Add(uint64(n))
	for _, s := range answered {
		s.end()
	}
	if err != nil && ends {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.aborted = true
	}
	return n, err
}

func (c *watchedConn) Close() error {
	var unfinished []openStream
	c.mu.Lock()
	if !c.closed {
		c.closed = true
		c.check.Stop()
		for id, s := range c.open {
			c.oldestOpen, c.open[id], unfinished = min(c.oldestOpen, id), openStream{}, append(unfinished, s)
		}
		select {
		case <-c.stopping:
		default:
			c.state.markBroken()
		}
	}
	c.mu.Unlock()
	for _, s := range unfinished {
		s.end()
	}
	c.lose(func(a *Answer) bool {
		_, isOpen := c.open[a.stream]
		return isOpen
	})
	return c.Conn.Close()
}

// lose reports the answers as lost for which isLost, which runs under the lock, returns true.
func (c *watchedConn) lose(isLost func(*Answer) bool) {
	var lost []*Answer
	c.mu.Lock()
	c.answers = slices.DeleteFunc(c.answers, func(a *Answer) bool {
		is := isLost(a)
		if is {
			lost = append(lost, a)
		}
		return is
	})
	c.mu.Unlock()
	for _, a := range lost {
		a.lost(false)
	}
}

// watch remembers an answer. It returns false if the connection is closed.
func (c *watchedConn) watch(a *Answer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.answers) >= maxWatched || len(c.answers) > 0 && time.Since(c.answers[0].deadline) > watchBeyond {
		c.answers[0], c.answers = nil, c.answers[1:]
	}
	if a.newest = c.newest; !c.closed {
		c.answers = append(c.answers, a)
	}
	return !c.closed
}

// checkPeer gives the connection up if the client's machine has vanished, and otherwise runs again later.
func (c *watchedConn) checkPeer() {
	next, unanswered := vanishedAfter-c.state.Silence(), time.Duration(0)
	if next <= 0 {
		next, unanswered = askTCPEvery, unansweredTime(c.raw)
	}
	vanished := unanswered >= unansweredFor
	c.mu.Lock()
	if c.aborted = c.aborted || vanished; !c.closed && !vanished {
		c.check.Reset(next)
	}
	c.mu.Unlock()
	if vanished {
		c.lose(func(a *Answer) bool { return time.Since(a.written)+tcpTick < unanswered })
		_ = c.raw.Close() // gRPC notices it, and ends the calls. Closing TLS could block.
	}
}

// unansweredTime returns how long ago the peer's system has last responded, if TCP is trying in vain; otherwise 0. A
// connection of a simulated network says so itself.
func unansweredTime(raw net.Conn) time.Duration {
	if simulated, ok := raw.(interface{ UnansweredTime() time.Duration }); ok {
		return simulated.UnansweredTime()
	}
	return unansweredAtSocket(Socket(raw))
}
