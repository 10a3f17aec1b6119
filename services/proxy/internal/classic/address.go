package classic

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// brokerAddress returns the host:port at which the client of a connection reaches a broker group.
func (c *conn) brokerAddress(b *Broker) string {
	if b.advertisedAddr == "" || c.isOnInternalPort() {
		return c.storeHost(b).String()
	}
	return b.advertisedAddr
}

// isOnInternalPort reports whether the client has connected to one of Options.PortsWithoutAdvertise.
func (c *conn) isOnInternalPort() bool {
	return slices.Contains(c.server.opts.PortsWithoutAdvertise, int(c.localAddr.Port()))
}

// BrokerAddresses returns the host:port at which clients reach each broker group, as far as that follows from the
// options and from the address that the proxy listens on.
func (s *Server) BrokerAddresses(listen net.Addr) map[string]string {
	all, local := map[string]string{}, addrOf(listen)
	for _, b := range s.brokers {
		all[b.Name] = b.advertisedAddr
		if b.advertisedAddr == "" && local.IsValid() && !local.Addr().IsUnspecified() {
			all[b.Name] = netip.AddrPortFrom(local.Addr(), cmp.Or(b.advertisedPort, local.Port())).String()
		}
	}
	return all
}

// HasAdvertisedAddress reports whether Options.Advertise has an address for a broker group.
func (s *Server) HasAdvertisedAddress(broker string) bool {
	return s.brokerByName(broker).advertisedAddr != ""
}

// storeHost returns a broker group's address for records and message ids. Tools connect there to read by an id.
func (c *conn) storeHost(b *Broker) netip.AddrPort {
	ip := c.localAddr.Addr()
	if c.isOnInternalPort() {
		return netip.AddrPortFrom(ip, cmp.Or(c.server.opts.PortByBroker[b.Name], c.localAddr.Port()))
	}
	if found, ok := c.server.resolvedHosts.Load(b.advertisedHost); ok {
		ip, _ = found.(netip.Addr)
	}
	return netip.AddrPortFrom(ip, cmp.Or(b.advertisedPort, c.localAddr.Port()))
}

// setAdvertisedAddr sets where clients reach the broker group. A port of its own overrides the common address's port.
func (b *Broker) setAdvertisedAddr(o Options) {
	addr, own := o.Advertise[b.Name]
	host, port, _ := net.SplitHostPort(cmp.Or(addr, o.Advertise[""])) // The address is valid or empty.
	number, _ := strconv.ParseUint(port, 10, 16)
	b.advertisedHost, b.advertisedPort = host, uint16(number)
	if !own {
		b.advertisedPort = cmp.Or(o.PortByBroker[b.Name], b.advertisedPort)
	}
	if host != "" {
		b.advertisedAddr = net.JoinHostPort(host, itoa(int(b.advertisedPort)))
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		b.server.resolvedHosts.Store(host, ip)
	}
}

// resolveHosts keeps the IP addresses of the advertised hosts up to date until ctx ends. A host that is unknown here
// may still be known to clients; only their message ids then have the proxy's local address.
func (s *Server) resolveHosts(ctx context.Context) {
	for ctx.Err() == nil && len(s.opts.Advertise) > 0 {
		for _, b := range s.brokers {
			ips, _ := s.opts.Network.LookUp(ctx, b.advertisedHost) // After a failure, the last address stays.
			if i := slices.IndexFunc(ips, netip.Addr.Is4); i >= 0 {
				s.resolvedHosts.Store(b.advertisedHost, ips[i])
			}
		}
		backoff.Sleep(ctx, time.Minute)
	}
}

// brokerByName returns the broker group of a name, or nil.
func (s *Server) brokerByName(name string) *Broker {
	for _, b := range s.brokers {
		if b.Name == name {
			return b
		}
	}
	return nil
}

// TargetBrokers returns the broker groups that a request can mean: the group that it names, its port's group, or all.
func (r *Request) TargetBrokers() []*Broker {
	s := r.conn.server
	if len(s.brokers) == 1 {
		return s.brokers
	}
	name := cmp.Or(r.Field("bname"), r.Field("n"), r.Field("brokerName"))
	if b := cmp.Or(s.brokerByName(name), r.conn.brokerOfPort); b != nil && (name == "" || name == b.Name) {
		return []*Broker{b}
	}
	if name != "" {
		r.RecordErr(Refuse(SystemError, "this proxy has no broker group %.64q; give all proxies the same", name))
	}
	return s.brokers
}

// Broker returns the broker group that a request means.
func (r *Request) Broker() *Broker {
	brokers := r.TargetBrokers()
	if len(brokers) > 1 {
		r.RecordErr(Refuse(NoPermission, "the request does not name its broker group, and this port serves several; "+
			"give each a port of its own in classic.listen of the proxy, as NAME/host:port"))
	}
	return brokers[0]
}

// ReachableBrokers returns the broker groups whose config sync has a leader, or all if none has one.
func (s *Server) ReachableBrokers() []*Broker {
	if led := slices.DeleteFunc(slices.Clone(s.brokers), (*Broker).LacksConfigLeader); len(led) > 0 {
		return led
	}
	return s.brokers
}

// relayBroker returns the broker group whose coordinator passes questions on to the other proxies.
func (s *Server) relayBroker() *Broker {
	brokers := silentLast(s.ReachableBrokers())
	return brokers[max(0, slices.IndexFunc(brokers, (*Broker).Prompt))]
}

// silentLast orders broker groups for a question that any coordinator can answer. The stream to a frozen coordinator
// stays open for a long time. The caller must not change the result.
func silentLast(brokers []*Broker) []*Broker {
	if len(brokers) < 2 || !slices.ContainsFunc(brokers, (*Broker).Silent) {
		return brokers
	}
	var answering, silent []*Broker
	for _, b := range brokers {
		if b.Silent() {
			silent = append(silent, b)
		} else {
			answering = append(answering, b)
		}
	}
	return append(answering, silent...)
}

// Brokers returns all broker groups.
func (s *Server) Brokers() []*Broker { return s.brokers }

// BrokerAddress returns the host:port at which the request's client reaches a broker group.
func (r *Request) BrokerAddress(b *Broker) string { return r.conn.brokerAddress(b) }

// LocalPort returns the port to which the request's client has connected.
func (r *Request) LocalPort() uint16 { return r.conn.localAddr.Port() }
