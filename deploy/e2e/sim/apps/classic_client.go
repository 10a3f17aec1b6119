package apps

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

type object = map[string]any

func encode(o object) []byte {
	body, _ := json.Marshal(o) // it has only texts and numbers
	return body
}

// classicClient is what classic producers and consumers have in common: routes, heartbeats and connections. Its methods
// may be called concurrently.
type classicClient struct {
	client
	family    family
	topics    []string
	heartbeat func() []byte
	consumes  bool
	serve     func(*classicConn, packet) // takes the proxy's requests, and must not wait
	// rebalanceNow wakes the rebalance of a consumer.
	rebalanceNow chan struct{}
	// rebalanceDue says that a timer will wake it.
	rebalanceDue atomic.Bool

	nameServers    []string
	nameServerTurn atomic.Int64
	requests       atomic.Int32
	readers        sync.WaitGroup

	state   sync.Mutex              // guards the following
	current map[string]*classicConn // by address
	open    []*classicConn          // also those that have got GO_AWAY
	closed  bool
	routes  map[string]route
	brokers map[string]map[string]string // their addresses by broker id
	// silentNameServers has, by topic, the name server that has left the last request for the route unanswered.
	silentNameServers  map[string]string
	nameServersAskedAt []time.Time // in the order of nameServers
	// caughtAt is when a round was last excused because the client had asked the proxy at which it works.
	caughtAt time.Time
}

func newClassicClient(c client, f family, heartbeat object, topics ...string) *classicClient {
	heartbeat["clientID"] = c.name
	if f == goClient {
		c.count("classic Go clients")
	}
	return &classicClient{
		client: c, family: f, topics: topics, nameServers: shuffled(c.o.Proxies),
		heartbeat: func() []byte { return encode(heartbeat) },
		consumes:  heartbeat["consumerDataSet"] != nil, rebalanceNow: make(chan struct{}, 1),
		current: map[string]*classicConn{}, routes: map[string]route{}, brokers: map[string]map[string]string{},
		silentNameServers:  map[string]string{},
		nameServersAskedAt: make([]time.Time, len(c.o.Proxies)),
	}
}

func (c *classicClient) lockState() (unlock func()) {
	c.state.Lock()
	return c.state.Unlock
}

// rebalanceLater keeps one timer at most. A timer for each refused lock would multiply the rebalances.
func (c *classicClient) rebalanceLater() {
	if !c.rebalanceDue.Swap(true) {
		time.AfterFunc(lockRetry, func() {
			c.rebalanceDue.Store(false)
			c.wakeRebalance()
		})
	}
}

func (c *classicClient) wakeRebalance() {
	select {
	case c.rebalanceNow <- struct{}{}:
	default:
	}
}

// run reads routes and sends heartbeats until ctx ends, and then closes the connections.
func (c *classicClient) run(ctx context.Context) {
	c.readRoutes(ctx)
	c.sendHeartbeats(ctx)
	c.wakeRebalance()
	var timers sync.WaitGroup
	phase := rand.N(routeInterval) // real applications do not all start at the same moment
	timers.Go(func() { every(ctx, phase, routeInterval, c.readRoutes) })
	timers.Go(func() { every(ctx, phase+time.Second, routeInterval, c.sendHeartbeats) })
	timers.Wait()
	unlock := c.lockState()
	for _, conn := range c.open {
		conn.close()
	}
	c.closed = true
	unlock()
	c.readers.Wait()
}

// sendHeartbeats reaches the masters, and for a consumer all further broker ids too. The Go client leaves out the rest
// of a broker group after a failure.
func (c *classicClient) sendHeartbeats(ctx context.Context) {
	for _, byID := range c.brokerAddresses() {
		for id, addr := range byID {
			if id != masterID && !c.consumes {
				continue
			}
			if _, err := c.callAt(ctx, addr, request{code: heartbeat, body: c.heartbeat()}); err != nil {
				if c.logf("cannot send a heartbeat: %v", err); c.family == goClient {
					break
				}
			}
		}
	}
}

// call asks the address that the route has for a broker group. Only the Java client names the broker group.
func (c *classicClient) call(ctx context.Context, broker string, req request) (packet, error) {
	if c.family == javaClient && req.fields != nil {
		req.fields["bname"] = broker
	}
	return c.callAt(ctx, c.addressOf(broker), req)
}

// callAt repeats a request once on a new connection after GO_AWAY, which only the Java client knows.
func (c *classicClient) callAt(ctx context.Context, addr string, req request) (packet, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(req.timeout, requestTimeout))
	defer cancel()
	for repeated := false; ; repeated = true {
		conn, err := c.connect(ctx, addr)
		if err != nil {
			return packet{}, err
		}
		p, err := conn.call(ctx, req)
		switch {
		case err != nil || req.oneWay || p.Code != goAway || c.family == goClient:
			return p, err
		case repeated:
			conn.close()
			return packet{}, p.refusal()
		}
		conn.abandoned.Store(true)
	}
}

// connection returns the connection that takes the requests for an address, or nil.
func (c *classicClient) connection(addr string) *classicConn {
	defer c.lockState()()
	if conn := c.current[addr]; conn.usable() {
		return conn
	}
	return nil
}

func (c *classicClient) connect(ctx context.Context, addr string) (*classicConn, error) {
	if conn := c.connection(addr); conn != nil || ctx.Err() != nil {
		return conn, ctx.Err()
	}
	dialing, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	raw, err := c.o.Network.Dial(dialing, "tcp", addr)
	if err != nil {
		return nil, err
	}
	conn := &classicConn{
		Conn: raw, family: c.family, requests: &c.requests,
		broken: make(chan struct{}), waiting: map[int32]chan packet{},
	}
	defer c.lockState()()
	switch {
	case c.closed:
		conn.close()
		return nil, net.ErrClosed
	case c.current[addr].usable(): // another goroutine was faster
		conn.close()
	default:
		c.adopt(addr, conn)
	}
	return c.current[addr], nil
}

// adopt takes a new connection. If it leads to a broker, the Java client sends a heartbeat, and then rebalances. The
// caller holds the lock of the state.
func (c *classicClient) adopt(addr string, conn *classicConn) {
	c.current[addr], c.open = conn, append(c.open, conn)
	c.readers.Go(func() {
		conn.read(c.serve)
		defer c.lockState()()
		c.open = slices.DeleteFunc(c.open, func(other *classicConn) bool { return other == conn })
	})
	for _, byID := range c.brokers {
		if c.family == javaClient && slices.Contains(slices.Collect(maps.Values(byID)), addr) {
			c.readers.Go(func() { // the request that has made the connection does not wait for this one
				select {
				case <-conn.write(request{code: heartbeat, body: c.heartbeat()}):
					c.wakeRebalance()
				case <-conn.broken:
				}
			})
		}
	}
}
