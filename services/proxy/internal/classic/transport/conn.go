package transport

import (
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

const (
	// IdleTimeout is how long a connection stays open that is silent or takes no answer, as in RocketMQ. Clients call
	// every 30 s.
	IdleTimeout = 2 * time.Minute
	// StallTimeout is how long a frame may take to arrive. It holds memory meanwhile, for which other sends wait.
	StallTimeout = 30 * time.Second
)

// These are sizes in bytes. A cost is the estimate with which something counts against the memory budget.
const (
	readBuffer = 8 << 10
	connCost   = readBuffer + 8<<10 // includes the stack of the reader goroutine
	fieldCost  = 64                 // is added to the length of each header field
	// RequestCost is the stack of a request's goroutine.
	RequestCost = 8 << 10
	// ChunkSize bounds one read or write of the socket.
	ChunkSize = 256 << 10
	// These bound a connection's unwritten answers. At the first limit its pulls wait, so that the answers to its sends
	// and heartbeats do not queue behind many messages. At the second limit its reader waits.
	maxUnsentForPulls = 1 << 20
	maxUnsent         = 16 << 20
)

// Conn is the connection of a client. Its methods may be called concurrently, and its exported fields never change.
type Conn struct {
	ID                    uint32 // numbers the connection
	LocalAddr, RemoteAddr netip.AddrPort
	RemoteAddrText        string // the client's address as text, or empty
	// Answers is the connection's share of the memory for answers. It counts every frame until that is written.
	Answers *overload.Share

	server          *Server
	account         *Account // nil: its memory counts for no particular broker group
	netConn         net.Conn
	socket          *socket // nil unless netConn is plain TCP
	closed          chan struct{}
	close           func()
	writeStallTimer *time.Timer // closes the connection if a write stalls
	writtenBytes    atomic.Uint64

	mu              sync.Mutex      // guards the following
	requestBytes    int64           // taken from the memory budget
	runningRequests int             // counts the requests in progress
	stateChanged    syncx.Broadcast // fires when a request ends, or bytes are written
	drainState      drainState
	outbox
	headerEncoding       frame.Encoding
	lastOpaque           int32                // the number of the last request to the client
	awaitedClientAnswers map[int32]chan Frame // for the client's answers, by the request's number
}

// NewConn takes over a connection. Its memory also counts for account, unless that is nil.
func (s *Server) NewConn(nc net.Conn, account *Account) *Conn {
	c := &Conn{
		ID: s.acceptedConnCount.Add(1), LocalAddr: AddrOf(nc.LocalAddr()), RemoteAddr: AddrOf(nc.RemoteAddr()),
		server: s, account: account, netConn: nc, socket: socketOf(nc), closed: make(chan struct{}),
	}
	if c.RemoteAddr.IsValid() {
		c.RemoteAddrText = c.RemoteAddr.String()
	}
	c.Answers = s.opts.Answers.NewShare(c, maxUnsentForPulls)
	// The process may die. The Java client 4 fails its pulls after a reset, but waits 30 s for them after an orderly end.
	grpcx.SetResetOnClose(nc, true)
	c.close = sync.OnceFunc(func() {
		grpcx.SetResetOnClose(nc, false) // a reset would drop the answers that the kernel has not delivered yet
		close(c.closed)
		_ = nc.Close() // The client gets no further answer.
	})
	c.writeStallTimer = time.AfterFunc(IdleTimeout, c.close)
	c.writeStallTimer.Stop()
	return c
}

// AddrOf returns the IP address and the port of a network address.
func AddrOf(a net.Addr) netip.AddrPort {
	p, _ := netip.ParseAddrPort(a.String()) // a connection without IP has none
	return netip.AddrPortFrom(p.Addr().Unmap().WithZone(""), p.Port())
}

// Close ends the connection. It may be called repeatedly, and may block for a connection with TLS.
func (c *Conn) Close() { c.close() }

// Abort implements overload.Outlet.
func (c *Conn) Abort() {
	_ = c.netConn.Close() // The socket is still set to be reset.
	c.close()
}

// Progress implements overload.Outlet.
func (c *Conn) Progress() uint64 { return c.writtenBytes.Load() + grpcx.Acknowledged(c.netConn) }

// String implements overload.Outlet.
func (c *Conn) String() string { return c.RemoteAddrText }

// Closed returns a channel that Close closes.
func (c *Conn) Closed() <-chan struct{} { return c.closed }

// IsClosed reports whether Close was called.
func (c *Conn) IsClosed() bool { return syncx.IsClosed(c.closed) }

// UsesTLS reports whether the connection is encrypted.
func (c *Conn) UsesTLS() bool {
	_, secured := c.netConn.(*tls.Conn)
	return secured
}

// UsesProxyProtocol reports whether a load balancer has named the client by the PROXY protocol.
func (c *Conn) UsesProxyProtocol() bool {
	remote := c.netConn.RemoteAddr()
	peer := grpcx.TCPPeer(remote)
	return peer != remote && peer.String() != remote.String()
}

// BeginRequest counts a frame as a running request until FinishRequest. It waits while the client reads no answers.
// A stopping proxy may set the frame's Refusal, or not admit it at all; the frame's memory is then given back.
func (r *Reader) BeginRequest(f *Frame, t Traits) (admitted bool, _ error) {
	c := r.conn
	c.mu.Lock()
	if !c.takesMoreAnswers() {
		c.mu.Unlock()
		r.prepareToBlock()
		if !c.awaitCondition(c.closed, c.takesMoreAnswers) {
			return false, net.ErrClosed
		}
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	c.headerEncoding, f.isSend = f.Encoding, t.IsSend
	if !c.admitRequest(f, t) {
		c.forceChargeMemory(-f.cost)
		return false, nil
	}
	c.runningRequests++
	return true, nil
}

// FinishRequest ends a request that BeginRequest has admitted, and frees the memory of its frame.
func (c *Conn) FinishRequest(f *Frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !f.OneWay() {
		c.drainState.unansweredRequests--
		c.endIfBetweenSends(f)
	}
	c.finishWork(f.cost)
}

// TryRunInBackground runs work that no client waits for, unless memory is short. It counts as a running request.
func (c *Conn) TryRunInBackground(work func()) {
	if !c.TryChargeMemory(RequestCost) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runningRequests++
	go func() {
		work()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.finishWork(RequestCost)
	}()
}

// finishWork needs the lock.
func (c *Conn) finishWork(cost int) {
	c.forceChargeMemory(-cost)
	c.runningRequests--
	c.stateChanged.Fire()
}

// IsIdle reports whether no request is running, and nothing is being written.
func (c *Conn) IsIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isIdleLocked()
}

// AwaitIdle waits until IsIdle holds.
func (c *Conn) AwaitIdle() { c.awaitCondition(nil, c.isIdleLocked) }

func (c *Conn) isIdleLocked() bool { return c.runningRequests == 0 && !c.writing }

// awaitCondition waits until done returns true, and calls it under the lock. It returns false if end is closed first.
func (c *Conn) awaitCondition(end <-chan struct{}, done func() bool) bool {
	for {
		c.mu.Lock()
		if done() {
			c.mu.Unlock()
			return true
		}
		progress := c.stateChanged.Next()
		c.mu.Unlock()
		select {
		case <-progress:
		case <-end:
			return false
		}
	}
}
