package classic

import (
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// The Java client 5 connects to its name server again within 3 s, and turns to the next one only if it has no
// connection when it needs a route. So Reconnect does not take it away from an isolated proxy.

// firstJava5Version is the version 5.0.0 of the Java client.
const firstJava5Version = 413

// routeRoundGap is the time after which a repeated request for a route belongs to another round, and not to a start.
const routeRoundGap = 20 * time.Second

func (r *Request) staysWithNameServer() bool {
	return r.Language == frame.Java && r.Version >= firstJava5Version
}

// javaRouteHistory is what the requests of such a client for routes show about it.
type javaRouteHistory struct {
	predatesIsolation, consumes bool
	// proxyWasAlone says that the proxy was alone at the last request.
	proxyWasAlone bool
	// A client that knows its name server by a host name works on a second connection. On this one, only its repeated
	// request for firstTopic shows that it has a route.
	firstTopic string
	firstAsked time.Time
	// hasNextTopic says that the client has a second topic, for which it could ask another name server.
	hasNextTopic bool
}

// withholdJavaRoute notes a request for a route, and reports whether it is refused. The client then keeps the route that
// it has. If it works at this proxy, its connection ends, so that it asks its next name server for its next topic.
func (c *conn) withholdJavaRoute(topic string, now isolation) bool {
	c.mu.Lock()
	r := &c.routing
	r.java.predatesIsolation = r.java.predatesIsolation || !now.recent
	r.java.consumes = r.java.consumes || isRetry(topic)
	r.java.proxyWasAlone = now.alone
	if r.java.firstTopic == "" {
		r.java.firstTopic, r.java.firstAsked = topic, now.at
	}
	r.java.hasNextTopic = r.java.hasNextTopic || topic != r.java.firstTopic
	repeats := topic == r.java.firstTopic && now.at.Sub(r.java.firstAsked) >= routeRoundGap
	hasBetter, mustMove := r.javaHasBetterRoute(now), r.javaMustMove() || repeats && r.javaWasSentHere(now)
	c.mu.Unlock()
	if mustMove && !hasBetter {
		c.close()
	}
	return hasBetter || mustMove
}

// isKeptForJava reports whether withholdJavaRoute needs the connection for the client's next request.
func (c *conn) isKeptForJava(now isolation) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.routing.javaHasBetterRoute(now) || c.routing.javaMustMove() || c.routing.javaWasSentHere(now)
}

// javaHasBetterRoute is true for a producer whose route from before the isolation names another proxy.
func (r *routeState) javaHasBetterRoute(now isolation) bool {
	routedHere := r.routeUsed || now.at.Sub(r.routedAt[""]) < routeLifetime
	return now.recent && r.java.predatesIsolation && !r.java.consumes && !routedHere
}

// javaMustMove is true for a client that has a route to this proxy already, and so loses nothing at the last node.
func (r *routeState) javaMustMove() bool { return r.java.proxyWasAlone && (r.hasSent || r.hasPulled) }

// javaWasSentHere is true at a proxy that is alone, for a connection that has only fetched routes to this proxy.
func (r *routeState) javaWasSentHere(now isolation) bool {
	return now.alone && r.java.hasNextTopic && !r.hasSent && !r.hasPulled && now.at.Sub(r.routedAt[""]) < routeLifetime
}
