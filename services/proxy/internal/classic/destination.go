package classic

import (
	"context"
	"crypto/tls"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/placement"
)

// This file chooses the proxy that a route names, and knows which clients may still have a route to this one.

// routeLife is how long a client may use a route. Clients ask for a new one every 30 s, and may need a second try.
const routeLife = 33 * time.Second

// routing is what is known of the routes of a connection's client. The connection's lock guards it.
type routing struct {
	// named has, by placement.Choice.Other, when a route last named a proxy or the client last showed that it has one.
	named map[string]time.Time
	// used says that a request has followed a route here since named was last read. It spares each message the clock.
	used bool
	vip  bool
	// hasSent and hasPulled hold for the connection's lifetime.
	hasSent, hasPulled bool

	java javaRoutes
}

// noteRequest notes the requests that clients make only at the proxy that their route names. Heartbeats count, as a
// producer that rarely sends shows its route in no other way.
func (r *routing) noteRequest(req *Request) {
	switch {
	case req.sends():
		r.used, r.hasSent = true, true
	case req.Code == pullMessage, req.Code == litePull:
		r.used, r.hasPulled = true, true
	case req.Code == heartbeatCode:
		r.used = true
	}
}

// HandOver makes routes name these addresses of another proxy, by broker group, where they would name this one; nil
// takes that back.
func (s *Server) HandOver(addresses map[string]string) { s.successor.Store(&addresses) }

// destination returns the proxy at which the client is to reach a broker group.
func (c *conn) destination(v *placement.View, b *Broker) placement.Choice {
	return v.Choose(c.placementClient(b), b.Name, c.address(b))
}

// placementClient returns what the choice of a proxy needs to know of the client.
func (c *conn) placementClient(b *Broker) placement.Client {
	_, secured := c.nc.(*tls.Conn)
	remote := c.nc.RemoteAddr()
	client := placement.Client{
		From: c.from.Addr(), Local: c.local, Advertised: b.advertised != "" && !c.internal(), TLS: secured,
		Forwarded: grpcx.TCPPeer(remote).String() != remote.String(),
	}
	if c.vip {
		client.Local = netip.AddrPortFrom(c.local.Addr(), c.local.Port()+placement.VIPDistance)
	}
	c.mu.Lock()
	client.VIP = c.vip || c.routing.vip
	c.mu.Unlock()
	return client
}

// routeAddress returns the address that a route names for a broker group.
func (r *Request) routeAddress(ctx context.Context, b *Broker) string {
	c := r.conn
	c.mu.Lock()
	c.routing.vip = r.usesVIPChannel()
	c.mu.Unlock()
	view := c.s.o.View(ctx)
	chosen := c.destination(view, b)
	if master, found := view.SilentMaster(c.placementClient(b), b.Name); found && c.goRoutes.prefersMaster() {
		chosen = master
	}
	if other := c.s.successor.Load(); chosen.Other == "" && other != nil && (*other)[b.Name] != "" {
		return (*other)[b.Name]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.routing.note(chosen.Other)
	return chosen.Address
}

func (r *routing) note(proxy string) {
	if r.named == nil {
		r.named = map[string]time.Time{}
	}
	r.named[proxy] = time.Now()
}

// addNamed adds to a set the proxies that the client's routes may name.
func (c *conn) addNamed(proxies map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.routing.used {
		c.routing.used = false
		c.routing.note("")
	}
	for proxy, at := range c.routing.named {
		if time.Since(at) < routeLife {
			proxies[proxy] = true
		} else {
			delete(c.routing.named, proxy)
		}
	}
}

// NamedProxies returns the other proxies that the routes of connected clients may name. It has to be called about
// once a second, which dates the use of each connection.
func (s *Server) NamedProxies() []string {
	proxies := map[string]bool{}
	for _, c := range s.connections() {
		c.addNamed(proxies)
	}
	delete(proxies, "")
	return slices.Sorted(maps.Keys(proxies))
}

// Moving counts the connections whose client may have a route to this proxy, and will get a route to another one.
func (s *Server) Moving(v *placement.View) (count int) {
	proxies := map[string]bool{}
	for _, c := range s.connections() {
		clear(proxies)
		c.addNamed(proxies)
		if proxies[""] && slices.ContainsFunc(s.brokers, func(b *Broker) bool {
			return (c.only == nil || c.only == b) && c.destination(v, b).Other != ""
		}) {
			count++
		}
	}
	return count
}
