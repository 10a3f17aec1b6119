package apps

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// routeInterval is how often a classic client reads its routes, and sends heartbeats.
	routeInterval = 30 * time.Second
	permWrite     = 2
)

type object = map[string]any

// queue is a queue of a topic in a broker group.
type queue struct {
	topic, broker string
	id            int
}

func (q queue) String() string { return fmt.Sprint(q.topic, "/", q.broker, "/", q.id) }

// route is the answer of a name server.
type route struct {
	BrokerDatas []struct {
		BrokerName  string
		BrokerAddrs map[string]string
	}
	QueueDatas []struct {
		BrokerName                          string
		Perm, ReadQueueNums, WriteQueueNums int
	}
}

// classicClient is what classic producers and consumers have in common: a route, and connections.
type classicClient struct {
	client
	topic      string
	heartbeat  []byte
	serve      func(*classicConn, packet) // takes the proxy's requests, and must not wait
	nameServer int                        // of the goroutine of run
	routed     chan struct{}              // is closed once there is a route
	readers    sync.WaitGroup

	state             sync.Mutex // guards the following
	open              map[string]*classicConn
	brokers           map[string]string // their addresses
	readable, written []queue
}

func newClassicClient(c client, topic string, heartbeat object) *classicClient {
	heartbeat["clientID"] = c.name
	body, _ := json.Marshal(heartbeat) // it has only texts
	return &classicClient{
		client: c, topic: topic, heartbeat: body, serve: func(*classicConn, packet) {},
		nameServer: rand.N(len(c.o.Proxies)), routed: make(chan struct{}),
		open: map[string]*classicConn{}, brokers: map[string]string{},
	}
}

// run reads the route and sends heartbeats until ctx ends, and then closes the connections.
func (c *classicClient) run(ctx context.Context) {
	for ctx.Err() == nil && !c.readRoute(ctx) {
		backoff.Sleep(ctx, time.Second)
	}
	close(c.routed)
	for pause := rand.N(routeInterval); backoff.Sleep(ctx, pause); pause = routeInterval {
		c.readRoute(ctx)
		for _, broker := range c.brokerNames() {
			if _, err := c.call(ctx, requestTimeout, broker, heartbeat, fields{}, c.heartbeat); err != nil {
				c.logf("cannot send a heartbeat: %v", err)
			}
		}
	}
	c.state.Lock()
	for _, conn := range c.open {
		conn.close()
	}
	c.open = nil
	c.state.Unlock()
	c.readers.Wait()
}

// readRoute turns to the next name server only if one does not answer. After a refusal it keeps the old route.
func (c *classicClient) readRoute(ctx context.Context) (ok bool) {
	for range c.o.Proxies {
		p, err := c.callAt(ctx, requestTimeout, c.o.Proxies[c.nameServer], getRoute, fields{"topic": c.topic}, nil)
		if err != nil {
			c.logf("cannot read its route: %v", err)
			c.nameServer = (c.nameServer + 1) % len(c.o.Proxies)
			continue
		}
		var r route
		if p.Code != success || json.Unmarshal(p.body, &r) != nil {
			c.logf("gets no route from %s: %v", c.o.Proxies[c.nameServer], p.refusal())
			return false
		}
		c.take(r)
		return true
	}
	return false
}

func (c *classicClient) take(r route) {
	c.state.Lock()
	defer c.state.Unlock()
	for _, b := range r.BrokerDatas {
		c.brokers[b.BrokerName] = b.BrokerAddrs["0"]
	}
	c.readable, c.written = nil, nil
	for _, q := range r.QueueDatas {
		for id := range q.ReadQueueNums {
			c.readable = append(c.readable, queue{c.topic, q.BrokerName, id})
			if id < q.WriteQueueNums && q.Perm&permWrite != 0 {
				c.written = append(c.written, queue{c.topic, q.BrokerName, id})
			}
		}
	}
	slices.SortStableFunc(c.written, func(a, b queue) int { return cmp.Compare(a.broker, b.broker) })
}

// queues returns the queues of the last route. The caller must not change them.
func (c *classicClient) queues() (readable, written []queue) {
	c.state.Lock()
	defer c.state.Unlock()
	return c.readable, c.written
}

func (c *classicClient) brokerNames() []string {
	c.state.Lock()
	defer c.state.Unlock()
	return slices.Sorted(maps.Keys(c.brokers))
}

func (c *classicClient) addressOf(broker string) string {
	c.state.Lock()
	defer c.state.Unlock()
	return c.brokers[broker]
}

// call asks the address that the route has for a broker group.
func (c *classicClient) call(
	ctx context.Context, timeout time.Duration, broker string, code int32, f fields, body []byte,
) (packet, error) {
	f["bname"] = broker
	return c.callAt(ctx, timeout, c.addressOf(broker), code, f, body)
}

func (c *classicClient) callAt(
	ctx context.Context, timeout time.Duration, addr string, code int32, f fields, body []byte,
) (packet, error) {
	conn, err := c.connect(ctx, addr)
	if err != nil {
		return packet{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return conn.call(ctx, code, f, body)
}

// notify sends a one-way request, whose failure a client does not learn.
func (c *classicClient) notify(ctx context.Context, broker string, code int32, f fields) {
	f["bname"] = broker
	if conn, err := c.connect(ctx, c.addressOf(broker)); err == nil {
		conn.write(code, f, nil, nil)
	}
}

// connect returns the connection to an address. A new connection begins with a heartbeat, as in the Java client 5.
func (c *classicClient) connect(ctx context.Context, addr string) (*classicConn, error) {
	c.state.Lock()
	conn := c.open[addr]
	c.state.Unlock()
	if conn != nil && !conn.isBroken() {
		return conn, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	raw, err := c.o.Network.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	dialed := &classicConn{Conn: raw, broken: make(chan struct{}), waiting: map[int32]chan packet{}}
	c.state.Lock()
	defer c.state.Unlock()
	switch {
	case c.open == nil:
		dialed.close()
		return nil, net.ErrClosed
	case c.open[addr] != conn: // another goroutine was faster
		dialed.close()
	default:
		c.open[addr] = dialed
		c.readers.Go(func() { dialed.read(c.serve) })
		dialed.write(heartbeat, nil, c.heartbeat, make(chan packet, 1))
	}
	return c.open[addr], nil
}
