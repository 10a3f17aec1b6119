package nameserver

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// ReconnectClients ends the connections, so that clients try their other addresses. It refuses no new connection, as
// that could fail the start of a consumer which has no other proxy left.
func (s *Service) ReconnectClients() {
	now := s.isolationNow()
	for _, c := range s.connections() {
		if !c.goRouteHistory.shouldKeepConn(now) && !c.isNeededForJavaRoute(now) {
			go c.Close() // Closing a TLS connection may block.
		}
	}
}

// ReconnectProducers ends the idle connections that have sent and never pulled, if they may have come through a load
// balancer. An isolated proxy stays in its balancer, but their next connection may arrive at another proxy.
func (s *Service) ReconnectProducers() {
	for _, c := range s.connections() {
		isAdvertised := func(b *brokers.Broker) bool { return b.IsAdvertisedAt(c.LocalAddr) }
		if c.routeState.hasSentMessages.Load() && !c.routeState.hasPulled.Load() &&
			slices.ContainsFunc(s.brokers, isAdvertised) && c.IsIdle() {
			go c.Close() // Closing a TLS connection may block.
		}
	}
}

const (
	// goRouteTimeout is a little more than the time after which the Go client asks its next name server.
	goRouteTimeout = 7 * time.Second
	// skippedRoundGap is a pause between route requests which shows that another name server has answered meanwhile.
	skippedRoundGap = 55 * time.Second
	// nameServerCycle is the time within which a client with other name servers shows a skippedRoundGap again.
	nameServerCycle = 2 * time.Minute
	// maxStartupRequests bounds the requests that a starting process makes until it has tried each name server once. A
	// process numbers all its requests with one counter.
	maxStartupRequests = 8
)

var errRouteWithheld = errors.Join(wire.ErrNotLogged, errors.New("this proxy reaches too few nodes to know the route"))

// awaitGoClientTimeout returns an error once the client has turned to its next name server. After a timely error, a
// producer without a route would take TBW102's route there, and so send its keys to other queues.
func (c *Conn) awaitGoClientTimeout() error {
	select {
	case <-time.After(goRouteTimeout):
	case <-c.Closed():
	case <-c.Env.Transport.Stopping():
	}
	return errRouteWithheld
}

// isolationState says whether the proxy was recently cut off from the nodes, and is alone (reaches no other proxy).
type isolationState struct {
	checkedAt                        time.Time
	recentlyIsolated, reachesNoProxy bool
}

func (s *Service) isolationNow() isolationState {
	return isolationState{time.Now(), s.env.Core.IsNewlyIsolated(), s.opts.IsIsolatedFromPeers()}
}

// goRouteHistory is what a Go client's requests for routes show about it. That client asks all its name servers in
// turn, so it does not stay away from an isolated proxy.
type goRouteHistory struct {
	mu                            sync.Mutex
	predatesIsolation, isConsumer bool
	// clientWasRunning says that the first request came early in this isolation, and not from a starting client.
	clientWasRunning bool
	// These are the times of the first and the last request since the proxy is alone, and of the last skipped round.
	firstAskedAt, lastAskedAt, skippedRoundAt time.Time
}

// withholdRoute records a request, and reports whether the client is better off without this proxy's route.
func (g *goRouteHistory) withholdRoute(topic string, number int32, now isolationState) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isConsumer = g.isConsumer || wire.IsRetryTopic(topic)
	g.predatesIsolation = g.predatesIsolation || !now.recentlyIsolated
	isStarting := 0 <= number && number < maxStartupRequests
	g.clientWasRunning = now.recentlyIsolated && (g.clientWasRunning || g.lastAskedAt.IsZero() && !isStarting)
	switch {
	case !now.reachesNoProxy:
		g.firstAskedAt, g.skippedRoundAt = time.Time{}, time.Time{}
	case g.firstAskedAt.IsZero():
		g.firstAskedAt = now.checkedAt
	case now.checkedAt.Sub(g.lastAskedAt) >= skippedRoundGap:
		g.skippedRoundAt = now.checkedAt
	}
	g.lastAskedAt = now.checkedAt
	return g.clientHasBetterRoute(now)
}

// clientHasBetterRoute is true for a producer with a route from before the isolation, and for any client that reaches a
// name server which this proxy does not. It needs the lock.
func (g *goRouteHistory) clientHasBetterRoute(now isolationState) bool {
	return now.recentlyIsolated && g.predatesIsolation && !g.isConsumer ||
		now.checkedAt.Sub(g.skippedRoundAt) < nameServerCycle
}

// shouldRouteToSilentMaster reports whether the route is to name a silent master, as RocketMQ's name server would. The
// client is probably a producer that asks here in its turn. It is served, as its process may be starting a consumer.
func (g *goRouteHistory) shouldRouteToSilentMaster() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.clientWasRunning && !g.isConsumer
}

// shouldKeepConn reports whether the connection shows, or may soon show, that its client has a better route.
func (g *goRouteHistory) shouldKeepConn(now isolationState) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.clientHasBetterRoute(now) || now.checkedAt.Sub(g.firstAskedAt) < nameServerCycle
}

// The Java client 5 connects to its name server again within 3 s, and turns to the next one only if it has no
// connection when it needs a route. So ReconnectClients does not take it away from an isolated proxy.

// firstJava5Version is the version 5.0.0 of the Java client.
const firstJava5Version = 413

// routeRoundGap is the time after which a repeated route request is a periodic refresh, and not part of a start.
const routeRoundGap = 20 * time.Second

func fromJava5Client(r *requests.Request) bool {
	return r.Language == frame.Java && r.Version >= firstJava5Version
}

// javaRouteHistory is what the route requests of a Java client 5 show about that client.
type javaRouteHistory struct {
	predatesIsolation, isConsumer bool
	// proxyReachedNoPeer says that the proxy was alone at the last request.
	proxyReachedNoPeer bool
	// A client that knows its name server by a host name works on a second connection. On this one, only its repeated
	// request for firstTopic shows that it has a route.
	firstTopic   string
	firstAskedAt time.Time
	// hasSecondTopic says that the client has a second topic, for which it could ask another name server.
	hasSecondTopic bool
}

// withholdJavaRoute records a request for a route, and reports whether it is refused. The client then keeps the route
// that it has. If it works at this proxy, its connection ends, so that it asks its next name server for its next topic.
func (c *Conn) withholdJavaRoute(topic string, now isolationState) bool {
	c.mu.Lock()
	r := &c.routeState
	r.javaRouteQueries.predatesIsolation = r.javaRouteQueries.predatesIsolation || !now.recentlyIsolated
	r.javaRouteQueries.isConsumer = r.javaRouteQueries.isConsumer || wire.IsRetryTopic(topic)
	r.javaRouteQueries.proxyReachedNoPeer = now.reachesNoProxy
	if r.javaRouteQueries.firstTopic == "" {
		r.javaRouteQueries.firstTopic, r.javaRouteQueries.firstAskedAt = topic, now.checkedAt
	}
	r.javaRouteQueries.hasSecondTopic = r.javaRouteQueries.hasSecondTopic || topic != r.javaRouteQueries.firstTopic
	repeats := topic == r.javaRouteQueries.firstTopic &&
		now.checkedAt.Sub(r.javaRouteQueries.firstAskedAt) >= routeRoundGap
	hasBetter, mustMove := r.javaHasBetterRoute(now), r.javaNeedsOtherProxy() || repeats && r.javaOnlyFetchedRoutes(now)
	c.mu.Unlock()
	if mustMove && !hasBetter {
		c.Close()
	}
	return hasBetter || mustMove
}

// isNeededForJavaRoute reports whether withholdJavaRoute needs the connection for the client's next request.
func (c *Conn) isNeededForJavaRoute(now isolationState) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.routeState.javaHasBetterRoute(now) || c.routeState.javaNeedsOtherProxy() ||
		c.routeState.javaOnlyFetchedRoutes(now)
}

// javaHasBetterRoute is true for a producer whose route from before the isolation names another proxy.
func (r *clientRoutes) javaHasBetterRoute(now isolationState) bool {
	routedHere := r.routeUsedHere.Load() || now.checkedAt.Sub(r.routedAtByProxy[""]) < routeLifetime
	return now.recentlyIsolated && r.javaRouteQueries.predatesIsolation && !r.javaRouteQueries.isConsumer && !routedHere
}

// javaNeedsOtherProxy reports whether the client works at a proxy that is alone, and so should try another name server.
func (r *clientRoutes) javaNeedsOtherProxy() bool {
	return r.javaRouteQueries.proxyReachedNoPeer && (r.hasSentMessages.Load() || r.hasPulled.Load())
}

// javaOnlyFetchedRoutes is true at a proxy that is alone, for a connection that has only fetched routes to this proxy.
func (r *clientRoutes) javaOnlyFetchedRoutes(now isolationState) bool {
	return now.reachesNoProxy && r.javaRouteQueries.hasSecondTopic && !r.hasSentMessages.Load() &&
		!r.hasPulled.Load() && now.checkedAt.Sub(r.routedAtByProxy[""]) < routeLifetime
}
