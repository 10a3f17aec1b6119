package classic

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// address returns the host:port at which the client of a connection reaches a broker group.
func (c *conn) address(l *link) string {
	return cmp.Or(l.advertised, c.storeHost(l).String())
}

// Addresses returns the host:port at which clients reach each broker group, as far as that follows from the options and
// from the address that the proxy listens on.
func (s *Server) Addresses(listen net.Addr) map[string]string {
	all, local := map[string]string{}, addrOf(listen)
	for _, l := range s.links {
		if all[l.Name] = l.advertised; l.advertised == "" && local.IsValid() && !local.Addr().IsUnspecified() {
			all[l.Name] = netip.AddrPortFrom(local.Addr(), cmp.Or(l.port, local.Port())).String()
		}
	}
	return all
}

// HandOver makes routes name these addresses of another proxy, by broker group; nil takes that back.
func (s *Server) HandOver(addresses map[string]string) { s.successor.Store(&addresses) }

// routeAddress is address as routes name it.
func (c *conn) routeAddress(l *link) string {
	if other := c.s.successor.Load(); other != nil && (*other)[l.Name] != "" {
		return (*other)[l.Name]
	}
	return c.address(l)
}

// storeHost is address as records and message ids hold it. Tools connect there to read a message by its id.
func (c *conn) storeHost(l *link) netip.AddrPort {
	ip := c.local.Addr()
	if found, ok := c.s.resolved.Load(l.host); ok {
		ip, _ = found.(netip.Addr)
	}
	return netip.AddrPortFrom(ip, cmp.Or(l.port, c.local.Port()))
}

// locate sets where clients reach the broker group. Its own port comes before the port of the common address.
func (l *link) locate(o Options) {
	addr, own := o.Advertise[l.Name]
	host, port, _ := net.SplitHostPort(cmp.Or(addr, o.Advertise[""])) // checked, or empty
	number, _ := strconv.ParseUint(port, 10, 16)
	if l.host, l.port = host, uint16(number); !own {
		l.port = cmp.Or(o.Ports[l.Name], l.port)
	}
	if host != "" {
		l.advertised = net.JoinHostPort(host, itoa(int(l.port)))
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		l.s.resolved.Store(host, ip)
	}
}

// resolveHosts keeps the IP addresses of the advertised hosts up to date until ctx ends. A host that is unknown here
// may still be known to clients; only their message ids then have the proxy's local address.
func (s *Server) resolveHosts(ctx context.Context) {
	for ctx.Err() == nil && len(s.o.Advertise) > 0 {
		for _, l := range s.links {
			if ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", l.host); err == nil && len(ips) > 0 {
				s.resolved.Store(l.host, ips[0].Unmap())
			}
		}
		backoff.Sleep(ctx, time.Minute)
	}
}

// link returns the broker group of a name, or nil.
func (s *Server) link(name string) *link {
	for _, l := range s.links {
		if l.Name == name {
			return l
		}
	}
	return nil
}

// links returns the broker groups that a request can mean: the group that it names, its port's group, or all.
func (r *request) links() []*link {
	s := r.conn.s
	if len(s.links) == 1 {
		return s.links
	}
	name := cmp.Or(r.Field("bname"), r.Field("n"), r.Field("brokerName"))
	if l := cmp.Or(s.link(name), r.conn.only); l != nil && (name == "" || name == l.Name) {
		return []*link{l}
	}
	if name != "" {
		r.fail(refuse(systemError, "this proxy has no broker group %.64q; give all proxies the same", name))
	}
	return s.links
}

// link returns the broker group that a request means.
func (r *request) link() *link {
	links := r.links()
	if len(links) > 1 {
		r.fail(refuse(noPermission, "the request does not name its broker group, and this port serves several; "+
			"give each a port of its own in classic.listen of the proxy, as NAME/host:port"))
	}
	return links[0]
}
