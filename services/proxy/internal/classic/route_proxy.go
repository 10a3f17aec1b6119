package classic

import (
	"context"
	"crypto/tls"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// This file chooses the proxy that a route names, and knows which clients may still have a route to this one.

// routeLifetime is how long a client may use a route. Clients ask for a new one every 30 s, and may need a second try.
const routeLifetime = 33 * time.Second

// clientRoutes is what is known of the routes of a connection's client. The connection's lock guards it.
type clientRoutes struct {
	// routedAtByProxy says when the client last got or used a route to each proxy. The key "" stands for this proxy.
	routedAtByProxy map[string]time.Time
	// routeUsedHere holds for the time since routedAtByProxy was updated. It saves reading the clock.
	routeUsedHere  bool
	usesVIPChannel bool
	// hasSentMessages and hasPulled hold for the connection's lifetime.
	hasSentMessages, hasPulled bool

	javaRouteQueries javaRouteHistory
}

// observeRequest records the requests that clients make only at the proxy that their route names. Heartbeats count, as
// a producer that rarely sends shows its route in no other way.
func (r *clientRoutes) observeRequest(req *Request) {
	switch {
	case req.isSend():
		r.routeUsedHere, r.hasSentMessages = true, true
	case isPull(req.Code):
		r.routeUsedHere, r.hasPulled = true, true
	case req.Code == heartbeatCode:
		r.routeUsedHere = true
	}
}

// RedirectRoutes makes routes name another proxy's addresses, by broker group, in place of this one's; nil undoes it.
func (s *Server) RedirectRoutes(addresses map[string]string) { s.redirectAddresses.Store(&addresses) }

// chooseProxy returns the proxy at which the client is to reach a broker group.
func (c *conn) chooseProxy(v *peers.View, b *Broker) peers.ChosenProxy {
	return v.ChooseProxy(c.clientForProxyChoice(b), b.Name, c.brokerAddress(b))
}

// clientForProxyChoice returns what the choice of a proxy needs to know of the client.
func (c *conn) clientForProxyChoice(b *Broker) peers.Client {
	_, secured := c.netConn.(*tls.Conn)
	remote := c.netConn.RemoteAddr()
	client := peers.Client{
		RemoteIP: c.remoteAddr.Addr(), LocalAddr: c.localAddr,
		AdvertiseApplies: b.advertisedAddr != "" && !c.isOnInternalPort(), UsesTLS: secured,
		UsesProxyProtocol: grpcx.TCPPeer(remote).String() != remote.String(),
	}
	if c.onVIPPort {
		client.LocalAddr = netip.AddrPortFrom(c.localAddr.Addr(), c.localAddr.Port()+peers.VIPDistance)
	}
	c.mu.Lock()
	client.NeedsVIPChannel = c.onVIPPort || c.routeState.usesVIPChannel
	c.mu.Unlock()
	return client
}

// routeAddress returns the address that a route names for a broker group.
func (r *Request) routeAddress(ctx context.Context, b *Broker) string {
	c := r.conn
	c.mu.Lock()
	c.routeState.usesVIPChannel = r.usesVIPChannel()
	c.mu.Unlock()
	view := c.server.opts.ProxyView(ctx)
	chosen := c.chooseProxy(view, b)
	if master, found := view.ProxyOfSilentMaster(c.clientForProxyChoice(b), b.Name); found &&
		c.goRouteHistory.shouldRouteToSilentMaster() {
		chosen = master
	}
	if other := c.server.redirectAddresses.Load(); chosen.ProxyID == "" && other != nil && (*other)[b.Name] != "" {
		return (*other)[b.Name]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.routeState.recordRoute(chosen.ProxyID)
	return chosen.Address
}

func (r *clientRoutes) recordRoute(proxy string) {
	if r.routedAtByProxy == nil {
		r.routedAtByProxy = map[string]time.Time{}
	}
	r.routedAtByProxy[proxy] = time.Now()
}

// collectProxiesInRoutes adds to a set the proxies that the client's routes may name.
func (c *conn) collectProxiesInRoutes(proxies map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.routeState.routeUsedHere {
		c.routeState.routeUsedHere = false
		c.routeState.recordRoute("")
	}
	for proxy, at := range c.routeState.routedAtByProxy {
		if time.Since(at) < routeLifetime {
			proxies[proxy] = true
		} else {
			delete(c.routeState.routedAtByProxy, proxy)
		}
	}
}

// ProxiesInClientRoutes returns the other proxies that the routes of connected clients may name. It has to be called
// about once a second, because it also records when each connection has used its route.
func (s *Server) ProxiesInClientRoutes() []string {
	proxies := map[string]bool{}
	for _, c := range s.connections() {
		c.collectProxiesInRoutes(proxies)
	}
	delete(proxies, "")
	return slices.Sorted(maps.Keys(proxies))
}

// CountClientsToReroute counts the connections whose client may be routed to this proxy, and will be routed to another.
func (s *Server) CountClientsToReroute(v *peers.View) (count int) {
	proxies := map[string]bool{}
	for _, c := range s.connections() {
		clear(proxies)
		c.collectProxiesInRoutes(proxies)
		if proxies[""] && slices.ContainsFunc(s.brokers, func(b *Broker) bool {
			return (c.brokerOfPort == nil || c.brokerOfPort == b) && c.chooseProxy(v, b).ProxyID != ""
		}) {
			count++
		}
	}
	return count
}
