package apps

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
)

const (
	// routeInterval is how often a client reads its routes, and a classic client sends heartbeats.
	routeInterval       = 30 * time.Second
	goRouteTimeout      = 6 * time.Second
	permWrite, permRead = 2, 4
	// idleTimeout is after how long a name server closes an idle connection, and forgets a client that has asked it.
	idleTimeout = 2 * time.Minute
	masterID    = "0"
)

// queue is a queue of a topic in a broker group.
type queue struct {
	Topic  string `json:"topic"`
	Broker string `json:"brokerName"`
	ID     int    `json:"queueId"`
}

func (q queue) String() string { return fmt.Sprint(q.Topic, "/", q.Broker, "/", q.ID) }

func compareQueues(a, b queue) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.ID, b.ID))
}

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

// queues returns the sorted queues that have permRead, or permWrite.
func (r route) queues(topic string, perm int) (all []queue) {
	for _, q := range r.QueueDatas {
		count := q.ReadQueueNums
		if perm == permWrite {
			count = q.WriteQueueNums
		}
		for id := 0; id < count && q.Perm&perm != 0; id++ {
			all = append(all, queue{topic, q.BrokerName, id})
		}
	}
	slices.SortFunc(all, compareQueues)
	return all
}

// routeOf returns the last route of a topic, and asks for one if there is none.
func (c *classicClient) routeOf(ctx context.Context, topic string) route {
	last := func() route {
		defer c.lockState()()
		return c.routes[topic]
	}
	if len(last().BrokerDatas) == 0 {
		c.readRoute(ctx, topic)
	}
	return last()
}

func (c *classicClient) readRoutes(ctx context.Context) {
	if c.family == javaClient {
		// The Java client connects to all name servers every 3 s. So it keeps one that takes connections, even in silence.
		scan, cancel := context.WithTimeout(ctx, time.Second)
		_, _ = c.connect(scan, c.nameServer(0)) // without a connection it turns to the next one
		cancel()
	}
	for _, topic := range c.topics {
		c.readRoute(ctx, topic)
	}
}

// nameServer moves on in the list by some steps, and returns the address there.
func (c *classicClient) nameServer(steps int64) string {
	return c.nameServers[int(c.nameServerTurn.Add(steps))%len(c.nameServers)]
}

// askNameServer asks for a route. The Go client asks its name servers in turn until one answers. The Java client asks
// only one, and stays with it while it has a connection there.
func (c *classicClient) askNameServer(ctx context.Context, topic string) (p packet, err error) {
	req := request{code: getRoute, fields: fields{"topic": topic}}
	if c.family == goClient {
		req.timeout = goRouteTimeout
		var idle time.Duration
		for range c.nameServers {
			addr, asked := c.nameServer(1), time.Now()
			idle = c.timeSinceLastQuestion(addr)
			if p, err = c.callAt(ctx, addr, req); err == nil {
				break
			}
			if errors.Is(err, context.DeadlineExceeded) && (idle-idleTimeout).Abs() < time.Second && !c.o.Harmed(addr) {
				c.allowClosedIdleConnection(topic, asked)
			}
		}
		// An isolated proxy must take itself for the last one of a client that asks there in each round, or too seldom
		// to be remembered, or that works there. In GRPC.md, see "Who can stay at an isolated proxy".
		isHarmed := err == nil && c.o.Harmed(p.peer)
		hidesOtherProxies := len(c.topics) >= len(c.nameServers) || idle > idleTimeout-time.Second
		if isHarmed && (hidesOtherProxies && c.dependsOnHarmed() || c.isCaughtAt(p.peer)) {
			c.away(routeInterval)
		}
		return p, err
	}
	addr := c.nameServer(0)
	if c.connection(addr) == nil {
		addr = c.nameServer(1)
	}
	p, err = c.callAt(ctx, addr, req)
	c.noteNameServer(topic, addr, errors.Is(err, context.DeadlineExceeded) && c.o.Harmed(addr))
	// With one topic it makes no second request in a round, so no name server that takes connections can send it on.
	if (err != nil || len(c.topics) == 1) && c.o.Harmed(addr) && c.dependsOnHarmed() {
		c.away(routeInterval) // with RocketMQ too, it would keep its outdated route until the next round
	}
	return p, err
}

// noteNameServer allows a Java producer one more round of failed sends if it has asked two silent name servers in a
// row, while its route names a machine with a fault. In failover.md, see "What clients notice".
func (c *classicClient) noteNameServer(topic, addr string, isSilent bool) {
	unlock := c.lockState()
	previous := c.silentNameServers[topic]
	if delete(c.silentNameServers, topic); isSilent {
		c.silentNameServers[topic] = addr
	}
	unlock()
	if isSilent && previous != "" && previous != addr && c.o.Harmed(previous) && !c.consumes && c.dependsOnHarmed() {
		c.count("second silent name servers")
		c.o.History.Allow(judge.Allowance{
			Step: "a second silent name server", Topic: topic, At: time.Now(), Sends: routeInterval + requestTimeout,
		})
	}
}

// timeSinceLastQuestion is called when the client asks a name server.
func (c *classicClient) timeSinceLastQuestion(addr string) time.Duration {
	defer c.lockState()()
	last := &c.nameServersAskedAt[slices.Index(c.nameServers, addr)]
	since := time.Since(*last)
	*last = time.Now()
	return since
}

// allowClosedIdleConnection allows a Go producer its late route if a name server has closed their idle connection just
// as it asked there. With four name servers, their turns are that far apart. In failover.md, see "What clients notice".
func (c *classicClient) allowClosedIdleConnection(topic string, asked time.Time) {
	if !c.consumes && c.dependsOnHarmed() {
		c.count("requests that met the end of an idle connection")
		c.o.History.Allow(judge.Allowance{
			Step: "an idle name server", Topic: topic, At: asked, Sends: goRouteTimeout + requestTimeout,
		})
	}
}

// dependsOnHarmed reports whether the client has no route, or one that names a machine with a fault.
func (c *classicClient) dependsOnHarmed() bool {
	brokers := c.brokerAddresses()
	return len(brokers) == 0 ||
		slices.ContainsFunc(brokers, func(byID map[string]string) bool { return c.o.Harmed(byID[masterID]) })
}

// isCaughtAt reports whether the client's route names a proxy. That excuses one round in three at most, as the client
// asks other name servers in between.
func (c *classicClient) isCaughtAt(proxy string) bool {
	isNamed := slices.ContainsFunc(c.brokerAddresses(), func(byID map[string]string) bool { return byID[masterID] == proxy })
	defer c.lockState()()
	if !isNamed || time.Since(c.caughtAt) < 3*routeInterval {
		return false
	}
	c.caughtAt = time.Now()
	return true
}

// readRoute keeps the old route after a failure. Like both clients, it takes addresses only from a route that differs
// from the topic's last one, although all topics share them.
func (c *classicClient) readRoute(ctx context.Context, topic string) {
	var r route
	p, err := c.askNameServer(ctx, topic)
	p.body = bytes.ReplaceAll(p.body, []byte(`{0:`), []byte(`{"0":`)) // The Go client gets the id without quotes.
	if err = p.decode(err, &r); err != nil {
		c.logf("cannot read the route of %s: %v", topic, err)
		return
	}
	defer c.lockState()()
	if fmt.Sprint(r) == fmt.Sprint(c.routes[topic]) {
		return
	}
	c.logf("has a new route of %s from %s: %v", topic, p.peer, r)
	c.routes[topic] = r
	for _, b := range r.BrokerDatas {
		c.brokers[b.BrokerName] = b.BrokerAddrs
		if host, _, _ := strings.Cut(b.BrokerAddrs[masterID], ":"); !strings.HasPrefix(p.peer, host+":") {
			c.count("routes to another proxy")
		} else if !c.consumes && c.o.JustReturned(p.peer) {
			// The proxy is still isolated for a moment. In GRPC.md, see "Who can stay at an isolated proxy".
			c.o.History.Allow(judge.Allowance{
				Step: "a route to an isolated proxy", Topic: topic, At: time.Now(), Sends: requestTimeout,
			})
		}
	}
}

// brokerAddresses returns the addresses of each broker group, by their broker ids. The caller must not change them.
func (c *classicClient) brokerAddresses() []map[string]string {
	defer c.lockState()()
	return slices.Collect(maps.Values(c.brokers))
}

func (c *classicClient) addressOf(broker string) string {
	defer c.lockState()()
	return c.brokers[broker][masterID]
}
