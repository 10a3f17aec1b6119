package nameserver

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// This file chooses the proxy that a route names, and knows which clients may still have a route to this one.

// routeLifetime is how long a client may use a route. Clients ask for a new one every 30 s, and may need a second try.
const routeLifetime = 33 * time.Second

// clientRoutes is what is known of the routes of a connection's client. Conn.mu guards it, except for the atomic
// fields, which ObserveRequest sets for each send and pull.
type clientRoutes struct {
	// routedAtByProxy says when the client last got or used a route to each proxy. The key "" stands for this proxy.
	routedAtByProxy map[string]time.Time
	// routeUsedHere holds for the time since routedAtByProxy was updated. It saves reading the clock.
	routeUsedHere  atomic.Bool
	usesVIPChannel bool
	// hasSentMessages and hasPulled hold for the connection's lifetime.
	hasSentMessages, hasPulled atomic.Bool

	javaRouteQueries javaRouteHistory
}

// ObserveRequest records the requests that clients make only at the proxy that their route names. Heartbeats count, as
// a producer that rarely sends shows its route in no other way. The request must count as running already, or
// ReconnectProducers could take a connection with its first send for an idle producer.
func (c *Conn) ObserveRequest(code int32) {
	switch r := &c.routeState; {
	case wire.IsSend(code):
		setFlag(&r.routeUsedHere)
		setFlag(&r.hasSentMessages)
	case wire.IsPull(code):
		setFlag(&r.routeUsedHere)
		setFlag(&r.hasPulled)
	case code == wire.Heartbeat:
		setFlag(&r.routeUsedHere)
	}
}

// setFlag saves the write in the usual case that the flag is set.
func setFlag(flag *atomic.Bool) {
	if !flag.Load() {
		flag.Store(true)
	}
}

// RedirectRoutes makes routes name another proxy's addresses, by broker group, in place of this one's; nil undoes it.
func (s *Service) RedirectRoutes(addresses map[string]string) { s.redirectAddresses.Store(&addresses) }

// chooseProxy returns the proxy at which the client is to reach a broker group.
func (c *Conn) chooseProxy(v *peers.View, b *brokers.Broker) peers.ChosenProxy {
	return v.ChooseProxy(c.clientForProxyChoice(b), b.Name, b.Address(c.LocalAddr))
}

// clientForProxyChoice returns what the choice of a proxy needs to know of the client.
func (c *Conn) clientForProxyChoice(b *brokers.Broker) peers.Client {
	client := peers.Client{
		RemoteIP: c.RemoteAddr.Addr(), LocalAddr: c.LocalAddr,
		AdvertiseApplies: b.IsAdvertisedAt(c.LocalAddr), UsesTLS: c.UsesTLS(), UsesProxyProtocol: c.UsesProxyProtocol(),
	}
	if c.OnVIPPort {
		client.LocalAddr = netip.AddrPortFrom(c.LocalAddr.Addr(), c.LocalAddr.Port()+peers.VIPDistance)
	}
	c.mu.Lock()
	client.NeedsVIPChannel = c.OnVIPPort || c.routeState.usesVIPChannel
	c.mu.Unlock()
	return client
}

// routeAddress returns the address that a route names for a broker group.
func (c *Conn) routeAddress(ctx context.Context, r *requests.Request, b *brokers.Broker) string {
	c.mu.Lock()
	c.routeState.usesVIPChannel = usesVIPChannel(r)
	c.mu.Unlock()
	view := c.service.opts.ProxyView(ctx)
	chosen := c.chooseProxy(view, b)
	if master, found := view.ProxyOfSilentMaster(c.clientForProxyChoice(b), b.Name); found &&
		c.goRouteHistory.shouldRouteToSilentMaster() {
		chosen = master
	}
	if other := c.service.redirectAddresses.Load(); chosen.ProxyID == "" && other != nil && (*other)[b.Name] != "" {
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
func (c *Conn) collectProxiesInRoutes(proxies map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.routeState.routeUsedHere.Swap(false) {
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
func (s *Service) ProxiesInClientRoutes() []string {
	proxies := map[string]bool{}
	for _, c := range s.connections() {
		c.collectProxiesInRoutes(proxies)
	}
	delete(proxies, "")
	return slices.Sorted(maps.Keys(proxies))
}

// CountClientsToReroute counts the connections whose client may be routed to this proxy, and will be routed to another.
func (s *Service) CountClientsToReroute(v *peers.View) (count int) {
	proxies := map[string]bool{}
	for _, c := range s.connections() {
		clear(proxies)
		c.collectProxiesInRoutes(proxies)
		if proxies[""] && slices.ContainsFunc(s.brokers, func(b *brokers.Broker) bool {
			return c.MayBeFor(b) && c.chooseProxy(v, b).ProxyID != ""
		}) {
			count++
		}
	}
	return count
}
