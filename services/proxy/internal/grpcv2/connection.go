package grpcv2

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

// connection is what the proxy knows of the way to its clients: whether it has broken, and for whom it is too slow.
type connection struct {
	*grpcx.Connection

	met   sync.Once // sets peer and usage
	peer  *access.Authenticator
	usage atomic.Pointer[usage.Conn]

	// sendMemory is what the connection's sends hold of the SendGate, and lastSendBytes the size of its last request.
	sendMemory, lastSendBytes atomic.Int64

	mu     sync.Mutex
	paces  map[string]*pace           // by client id, as a balancer shares its connections
	shares map[string]*overload.Share // likewise
	// answered has the last answer in each assignment of a push consumer, until the next receive.
	answered   map[assignment]*recipient
	lite       map[liteKey]liteCopy
	litePruned time.Time
	routes     map[routeKey]uint64 // the hash of the last route, for addSpare
}

// assignment is what a push consumer has one receive open for.
type assignment struct {
	client, topic, broker string
	queue                 int32
}

// maxAnswered bounds the answers and the shares that a connection remembers. A balancer's connection outlives many clients.
const maxAnswered = 4096

// awaitReceive notes an answer that was written.
func (c *connection) awaitReceive(a assignment, to *recipient) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answered == nil || len(c.answered) >= maxAnswered {
		c.answered = map[assignment]*recipient{}
	}
	c.answered[a] = to
}

// noteReceive notes that the client is done with the last answer in an assignment.
func (c *connection) noteReceive(a assignment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if to := c.answered[a]; to != nil {
		to.followed.Store(true)
		delete(c.answered, a)
	}
}

func connectionOf(ctx context.Context) *connection {
	c := grpcx.ConnectionOf(ctx)
	if c.Value.Load() == nil {
		c.Value.CompareAndSwap(nil, &connection{Connection: c})
	}
	return c.Value.Load().(*connection) //nolint:errcheck // it holds nothing else
}

// shareOf returns the caller's share of the memory for answers. One that is forgotten still counts what it holds.
func (s *Server) shareOf(ctx context.Context) *overload.Share {
	c, client := connectionOf(ctx), clientID(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	share := c.shares[client]
	if share == nil {
		if c.shares == nil || len(c.shares) >= maxAnswered {
			c.shares = map[string]*overload.Share{}
		}
		share = s.core.Answers.NewShare(c.Connection, 0)
		c.shares[client] = share
	}
	return share
}

const (
	// smallAnswer is a size that any usable link carries within a client's deadline, bytes.
	smallAnswer = 16 << 10
	// A pace doubles its bytes each time that this long has passed without trouble, and ends after paceLasts.
	doubleEvery, paceLasts = 30 * time.Second, 5 * time.Minute
)

// pace bounds the answers to a client whose link did not carry one in time. Clients drop all of an answer that
// misses their deadline, so without it they would get the same large batch again and again.
type pace struct {
	bytes int64
	since time.Time
	turn  chan struct{} // capacity 1: answers that share the link would all be late, so they go one by one
}

// paceOf returns the bytes that an answer to a client may have, and its turn; nil for a client without trouble.
func (c *connection) paceOf(client string) (bytes int64, turn chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.paces[client]
	if p == nil || time.Since(p.since) > paceLasts {
		return 0, nil
	}
	return p.bytes << (time.Since(p.since) / doubleEvery), p.turn
}

// slowDown bounds the answers to a client from now on.
func (c *connection) slowDown(client string, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.paces, func(_ string, p *pace) bool { return time.Since(p.since) > paceLasts })
	p := c.paces[client]
	if p == nil {
		p = (&pace{turn: make(chan struct{}, 1)})
		if c.paces == nil {
			c.paces = map[string]*pace{}
		}
		c.paces[client] = p
	} else {
		bytes = min(bytes, p.bytes<<(time.Since(p.since)/doubleEvery))
	}
	p.bytes, p.since = max(bytes, smallAnswer), time.Now()
}
