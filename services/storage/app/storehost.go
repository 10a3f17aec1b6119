package app

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// lookupTime bounds the look-up of the advertised name, which happens once, at the start. It leaves time to ask a
// second DNS server.
const lookupTime = 7 * time.Second

// storeHost is the address in records and so in message ids: of the first that has one that others can reach,
// brokerIP1, the advertised host, this machine. lookup and own ask the resolver and the machine.
func (c *Config) storeHost(log *slog.Logger, lookup func(name string) []netip.Addr, own func() []netip.Addr) netip.AddrPort {
	host, port, err := net.SplitHostPort(c.Advertise)
	if err != nil {
		return netip.AddrPort{}
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return netip.AddrPort{}
	}
	host = cmp.Or(c.BrokerIP1, host)
	ip, err := netip.ParseAddr(host)
	if err != nil && host != "localhost" {
		ip = reachable(lookup(host))
	}
	if host != "localhost" && (!ip.IsValid() || ip.IsUnspecified()) {
		if ip = reachable(own()); !ip.IsValid() {
			log.Warn("records carry a loopback address: set brokerIP1 to one that others reach", slog.String("advertise", c.Advertise))
		}
	}
	if !ip.IsValid() {
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return netip.AddrPortFrom(ip.Unmap().WithZone(""), uint16(n))
}

// reachable picks an address that means the same machine elsewhere, IPv4 before IPv6; the zero one: there is none.
func reachable(all []netip.Addr) netip.Addr {
	var found netip.Addr
	for _, ip := range all {
		if ip = ip.Unmap(); ip.IsGlobalUnicast() && (!found.IsValid() || ip.Is4() && found.Is6()) {
			found = ip
		}
	}
	return found
}

// prefetchNames looks up all configured names side by side. Some of them are first dialed during a failover.
func (a *app) prefetchNames() {
	c := a.cfg
	single := []string{c.HA.Witness, c.Master.Address, c.ConfigSync.Address}
	a.env.Machine.Network.Prefetch(slices.Concat(c.HA.Peers, c.HA.Standby, single)...)
}

func (a *app) lookupHost(name string) []netip.Addr {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTime)
	defer cancel()
	found, _ := a.env.Machine.Network.LookUp(ctx, name) // without an answer the machine's own address counts
	return found
}

func ownAddresses() (found []netip.Addr) {
	all, _ := net.InterfaceAddrs() // as above
	for _, a := range all {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			found = append(found, prefix.Addr())
		}
	}
	return found
}
