package classic

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/pkg/turn"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
)

const (
	// IdleTimeout is how long a connection stays open that is silent or takes no answer, as in RocketMQ. Clients call
	// every 30 s.
	IdleTimeout = 2 * time.Minute
	// stallTimeout is how long a frame may take to arrive. It holds memory meanwhile, for which other sends wait.
	stallTimeout = 30 * time.Second
)

// These are sizes in bytes. A cost is the estimate with which something counts against the memory budget.
const (
	readBuffer  = 8 << 10
	connCost    = readBuffer + 8<<10 // includes the stack of the reader goroutine
	requestCost = 8 << 10            // is the stack of the request's goroutine
	fieldCost   = 64                 // is added to the length of each header field
	ioChunkSize = 256 << 10
	// smallHeader bounds the headers that the connection's own parser reads, which needs no map for a send.
	smallHeader = 2 << 10
	// These bound a connection's unwritten answers. At the first limit its pulls wait, and at the second its reader.
	maxUnsentForPulls = 1 << 20
	maxUnsent         = 16 << 20
)

// parallelReads bounds the pulls of a connection that read at the storage at a time. As many more may read backlogs.
const parallelReads = 8

// conn is the connection of a client. Its reader is the goroutine that calls run.
type conn struct {
	server           *Server
	netConn          net.Conn
	socket           *socket // nil unless netConn is plain TCP
	brokerOfPort     *Broker // the broker group of its port; nil: any
	onVIPPort        bool    // says that the client has connected to a VIP port
	localAddr        netip.AddrPort
	remoteAddr       netip.AddrPort
	remoteAddrText   string           // the client's address as text, or empty
	parser           frame.Parser     // used only by the reader
	socketReader     socketReader     // used only by the reader
	stagedSends      stagedSends      // used only by the reader
	id               uint32           // numbers the connection, and chooses the link for its sends
	pendingUnlocks   []*pendingUnlock // appended to by the reader; requests share the list, so no entry is changed
	sendBacklog      sendBacklog
	authenticator    *access.Authenticator
	storageReadSlots chan struct{}
	backlogReadSlots chan struct{}
	closed           chan struct{}
	close            func()
	writeStallTimer  *time.Timer // closes the connection if a write stalls

	routeRequestDeniedAt, routeUnknownAt atomic.Int64 // when a route request last failed in that way, in Unix ns
	goRouteHistory                       goRouteHistory

	sendOrder turn.Lines // keeps the sends to each queue in their order of arrival
	// cancelTwoWaySends cancels the sends whose answers the client awaits. One-way sends outlive the connection.
	twoWaySendContexts, oneWaySendContexts sharedContexts
	cancelTwoWaySends                      context.CancelFunc

	memberships map[string]*membership // by consumer group; groups.mu guards it and heartbeatAt
	heartbeatAt time.Time              // when the last heartbeat came

	mu                   sync.Mutex // guards the following
	requestBytes         int64      // taken from the memory budget of requests
	parkedPullBytes      int64      // taken from the memory budget of parked pulls
	runningRequests      int        // counts the requests in progress
	drainState           drainState
	routeState           clientRoutes
	chunkBeingWritten    writeChunk   // frames that the writer has taken and not written yet
	queuedChunks         []writeChunk // frames that are written before the frames in chunkBeingFilled
	chunkBeingFilled     *[]byte      // frames that the writer has not taken yet
	unsentBytes          int          // counts the bytes of all unwritten frames
	writing              bool
	stateChanged         syncx.Broadcast    // fires when a request ends, or bytes are written
	waitingPulls         map[*pull]struct{} // the pulls that may be parked
	headerEncoding       frame.Encoding
	lastOpaque           int32                       // the number of the last request to the client
	awaitedClientAnswers map[int32]chan relayedFrame // for the client's answers, by the request's number
	consumeState
	producerState connProducerState
	lastCaller    access.Caller // the account of the client, as rememberCaller has recorded it
}

func newConn(s *Server, nc net.Conn, port Port) *conn {
	c := &conn{
		server: s, netConn: nc, socket: socketOf(nc), brokerOfPort: s.brokerByName(port.BrokerName),
		onVIPPort: port.VIP,
		id:        s.acceptedConnCount.Add(1), localAddr: addrOf(nc.LocalAddr()), remoteAddr: addrOf(nc.RemoteAddr()),
		storageReadSlots: make(chan struct{}, parallelReads), closed: make(chan struct{}),
		backlogReadSlots: make(chan struct{}, parallelReads), sendBacklog: newSendBacklog(),
	}
	untraced := tracing.Untraced(context.Background())
	awaited, abandon := context.WithCancel(untraced)
	c.twoWaySendContexts, c.oneWaySendContexts = sharedContexts{parent: awaited}, sharedContexts{parent: untraced}
	c.cancelTwoWaySends = abandon
	if c.remoteAddr.IsValid() {
		c.remoteAddrText = c.remoteAddr.String()
	}
	var state *tls.ConnectionState
	if secured, ok := nc.(*tls.Conn); ok {
		state = new(secured.ConnectionState())
	}
	c.authenticator = s.core.Gate.NewAuthenticator(nc.RemoteAddr(), state)
	setTCPResetOnClose(nc, true)
	c.close = sync.OnceFunc(func() {
		setTCPResetOnClose(nc, false) // a reset would drop the answers that the kernel has not delivered yet
		close(c.closed)
		_ = nc.Close() // The client gets no further answer.
	})
	c.writeStallTimer = time.AfterFunc(IdleTimeout, c.close)
	c.writeStallTimer.Stop()
	return c
}

// caller returns the account of the connection's client.
func (c *conn) caller() access.Caller {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastCaller
}

// rememberCaller records the request's account as the account of the connection's client.
func (r *Request) rememberCaller() {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	r.conn.lastCaller = r.Caller
}

func addrOf(a net.Addr) netip.AddrPort {
	p, _ := netip.ParseAddrPort(a.String()) // a connection without IP has none
	return netip.AddrPortFrom(p.Addr().Unmap().WithZone(""), p.Port())
}

// run reads requests until the connection ends, and then forgets the client.
func (c *conn) run() {
	c.server.usedMemory.Add(connCost)
	c.socketReader = socketReader{conn: c, readTimeoutTimer: time.AfterFunc(IdleTimeout, c.close)}
	in := bufio.NewReaderSize(&c.socketReader, readBuffer)
	var err error
	for err == nil {
		c.socketReader.inFrame, c.socketReader.frameTimerSet = false, false
		if err = c.awaitFrame(in); err == nil {
			c.socketReader.inFrame = true
			err = c.serveFrame(in)
		}
	}
	c.startStagedSends()
	c.socketReader.readTimeoutTimer.Stop()
	if errdefs.As(err) != nil {
		c.server.logFailure("Frame", c, err)
	}
	c.close()
	c.wakePulls()
	c.reportFinalProgress()
	c.server.forgetClient(c)
	// The Java client closes its connection when its time for a send is over. That send must not wait for a master.
	lacksMaster := func(b *Broker) bool { return !b.Up() && (c.brokerOfPort == nil || c.brokerOfPort == b) }
	if slices.ContainsFunc(c.server.brokers, lacksMaster) {
		c.cancelTwoWaySends()
	}
	defer c.cancelTwoWaySends()
	c.awaitCondition(nil, func() bool { return c.runningRequests == 0 && !c.writing })
	c.server.forgetProducer(c) // A send may have registered the producer again meanwhile.
	c.server.clients.remove(c)
	for _, cursor := range c.cursorsOf(nil, "") {
		cursor.detachQueueEnd()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forceChargeMemory(-int(c.requestBytes))
	c.server.usedMemory.Add(-connCost)
	c.server.core.Waiting.Give(c.parkedPullBytes)
}

// serveFrame reads a frame and starts the work on it.
func (c *conn) serveFrame(in *bufio.Reader) error {
	r := &Request{conn: c}
	cost, err := c.readFrame(in, r)
	if err != nil {
		r.bodyReservation.release()
		return err
	}
	header := r.Command
	if header.Response() {
		c.deliverAnswer(relayedFrame{header, r.Body})
		c.tryChargeMemory(-cost)
		return nil
	}
	k := c.server.requestType(header.Code)
	c.mu.Lock()
	if c.unsentBytes >= maxUnsent {
		c.mu.Unlock()
		c.socketReader.prepareToBlock()
		if !c.awaitCondition(c.closed, func() bool { return c.unsentBytes < maxUnsent }) {
			r.bodyReservation.release()
			return net.ErrClosed
		}
		c.mu.Lock()
	}
	c.headerEncoding = header.Encoding
	c.runningRequests++
	c.routeState.observeRequest(r)
	admitted := c.admitRequest(k, r)
	c.mu.Unlock()
	if !admitted {
		r.bodyReservation.release()
		c.finishRequest(cost, nil)
		return nil
	}
	if r.isSend() {
		c.beginSend(k, r, cost)
		return nil
	}
	if isPull(r.Code) && r.earlyRefusal == nil {
		c.startPull(k, r, cost)
		return nil
	}
	if r.Code == lockQueues || r.Code == unlockQueues {
		c.assignLockOrder(r)
	}
	r.commitsForTool = r.isToolCommit()
	if k.runsOnReader && !r.commitsForTool || k.Handler == nil || r.earlyRefusal != nil {
		if c.serveRequest(k, r, cost) {
			go c.maybeYieldAndWrite(r.earlyRefusal != nil)
		}
		return nil
	}
	c.server.workers.run(func() {
		if c.serveRequest(k, r, cost) {
			c.yieldForAnswers()
			c.write()
		}
	})
	return nil
}

// serveRequest carries a request out, and reports whether the caller must start write.
func (c *conn) serveRequest(k *RequestType, r *Request, cost int) (mustWrite bool) {
	a := c.server.handle(k, r)
	if a.parked {
		c.parkOrHandOff(r.pull, cost)
		return false
	}
	defer c.finishRequest(cost, r)
	defer r.release()
	r.orderTicket.End()
	return c.queueAnswer(r, a)
}

// release gives back what a request has held beside its frame.
func (r *Request) release() {
	r.lockOrder.finishUnlock()
	releaseBuffer(r.answerBuffer)
	if r.reservedBytes > 0 {
		r.conn.tryChargeMemory(-r.reservedBytes)
	}
	if r.pull != nil {
		r.pull.stopWaiting()
	}
	r.bodyReservation.release()
}

// runInBackground runs background work for a request, and then frees cost bytes. The work counts as a running request.
func (c *conn) runInBackground(cost int, work func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runningRequests++
	go func() {
		work()
		c.finishRequest(cost, nil)
	}()
}

// finishRequest frees the memory of a request that has ended. r is nil for work that no client waits for.
func (c *conn) finishRequest(cost int, r *Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r != nil && !r.OneWay() {
		c.drainState.unansweredRequests--
		c.endIfBetweenSends(r)
	}
	c.forceChargeMemory(-cost)
	c.runningRequests--
	c.stateChanged.Fire()
}

// awaitCondition waits until done returns true, and calls it under the lock. It returns false if end is closed first.
func (c *conn) awaitCondition(end <-chan struct{}, done func() bool) bool {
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

var errConnClosed = errors.Join(errNotLogged, net.ErrClosed)
