package brokers

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// Address returns the host:port at which a client reaches the broker group. local is where that client has connected.
func (b *Broker) Address(local netip.AddrPort) string {
	if !b.IsAdvertisedAt(local) {
		return b.StoreHost(local).String()
	}
	return b.advertisedAddr
}

// IsAdvertisedAt reports whether the clients that connect to a local address get an address of Options.Advertise.
func (b *Broker) IsAdvertisedAt(local netip.AddrPort) bool {
	return b.advertisedAddr != "" && !b.set.isInternalPort(local)
}

// isInternalPort reports whether a local address has one of Options.PortsWithoutAdvertise.
func (s *Set) isInternalPort(local netip.AddrPort) bool {
	return slices.Contains(s.opts.PortsWithoutAdvertise, int(local.Port()))
}

// HasOwnPort reports whether a port serves only this broker group.
func (b *Broker) HasOwnPort() bool {
	_, hasPort := b.set.opts.PortByBroker[b.Name]
	return hasPort
}

// StoreHost returns the broker group's address for records and message ids. Tools connect there to read by an id.
func (b *Broker) StoreHost(local netip.AddrPort) netip.AddrPort {
	ip := local.Addr()
	if b.set.isInternalPort(local) {
		return netip.AddrPortFrom(ip, cmp.Or(b.set.opts.PortByBroker[b.Name], local.Port()))
	}
	if found, ok := b.set.resolvedHosts.Load(b.advertisedHost); ok {
		ip, _ = found.(netip.Addr)
	}
	return netip.AddrPortFrom(ip, cmp.Or(b.advertisedPort, local.Port()))
}

// Addresses returns the host:port at which clients reach each broker group, as far as that follows from the
// options and from the address that the proxy listens on.
func (s *Set) Addresses(listen net.Addr) map[string]string {
	all, local := map[string]string{}, transport.AddrOf(listen)
	for _, b := range s.brokers {
		all[b.Name] = b.advertisedAddr
		if b.advertisedAddr == "" && local.IsValid() && !local.Addr().IsUnspecified() {
			all[b.Name] = netip.AddrPortFrom(local.Addr(), cmp.Or(b.advertisedPort, local.Port())).String()
		}
	}
	return all
}

// HasAdvertisedAddress reports whether Options.Advertise has an address for a broker group.
func (s *Set) HasAdvertisedAddress(broker string) bool {
	return s.ByName(broker).advertisedAddr != ""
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
		b.advertisedAddr = net.JoinHostPort(host, wire.Itoa(int(b.advertisedPort)))
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		b.set.resolvedHosts.Store(host, ip)
	}
}

// ResolveHosts keeps the IP addresses of the advertised hosts up to date until ctx ends. A host that is unknown here
// may still be known to clients; only their message ids then have the proxy's local address.
func (s *Set) ResolveHosts(ctx context.Context) {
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
