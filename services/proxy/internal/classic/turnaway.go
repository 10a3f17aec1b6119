package classic

import (
	"errors"
	"sync/atomic"
)

// TurnAway ends all connections and refuses new ones, until it is called with false. Clients turn to their next name
// server only when they have no connection to this one.
func (s *Server) TurnAway(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.turnsAway = on; !on {
		return
	}
	for c := range s.conns {
		go c.close() // TLS may block
	}
}

// Reconnect ends the connections, so that clients try their other addresses. It refuses no new connection, as that
// could fail the start of a consumer which has no other proxy left.
func (s *Server) Reconnect() {
	keepRoutes := s.core.RecentlyIsolated()
	for _, c := range s.connections() {
		if !keepRoutes || !c.goRoutes.ofRunningProducer() {
			go c.close() // TLS may block
		}
	}
}

var errKeepRoute = errors.Join(errQuiet, errors.New("this proxy reaches too few nodes to know the route"))

// goRoutes is what a Go client's requests for routes show about it. That client asks all its name servers in turn, so
// it does not stay away from an isolated proxy. After an error it keeps the route that it has.
type goRoutes struct{ predatesIsolation, consumes atomic.Bool }

func (g *goRoutes) ofRunningProducer() bool { return g.predatesIsolation.Load() && !g.consumes.Load() }

// keepsOld notes a request, and reports whether it is refused: a route to an isolated proxy only harms a producer.
func (g *goRoutes) keepsOld(topic string, isolated bool) bool {
	if isRetry(topic) {
		g.consumes.Store(true)
	}
	if !isolated {
		g.predatesIsolation.Store(true)
	}
	return isolated && g.ofRunningProducer()
}
