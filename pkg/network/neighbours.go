package network

import (
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"
)

// InterfaceAddresses returns this machine's IP addresses, each with the prefix length of its subnet.
func InterfaceAddresses() (all []netip.Prefix) {
	addresses, _ := net.InterfaceAddrs() // A sandbox may hide them, and they are then unknown.
	for _, addr := range addresses {
		if prefix, err := netip.ParsePrefix(addr.String()); err == nil {
			all = append(all, prefix)
		}
	}
	return all
}

// HostOf returns the IP address of a connection's ip:port, or the zero Addr if the connection has none.
func HostOf(address string) netip.Addr {
	at, _ := netip.ParseAddrPort(address) // It is zero then.
	return at.Addr().Unmap().WithZone("")
}

// sharedRange is RFC 6598's, which Kubernetes clusters and overlay networks use as a private range.
var sharedRange = netip.MustParsePrefix("100.64.0.0/10")

// Neighbours tells the addresses around a machine from public addresses. Its methods may be called concurrently.
// The zero Addr stands for a connection without IP, which stays on the machine.
type Neighbours struct {
	// Interfaces returns the machine's addresses, as InterfaceAddresses does; nil: they are unknown.
	Interfaces func() []netip.Prefix
	// Further are ranges that count as near too.
	Further []netip.Prefix

	known atomic.Pointer[interfacesAt]
}

// interfacesAt is a list of interfaces, and when it was read.
type interfacesAt struct {
	list []netip.Prefix
	read time.Time
}

// IsNear reports whether addr is on loopback, in a private or a further range, or in a subnet of the machine. For nil
// Neighbours, every address is near.
func (n *Neighbours) IsNear(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	if n == nil || !addr.IsValid() || addr.IsLoopback() || addr.IsPrivate() || addr.IsLinkLocalUnicast() {
		return true
	}
	contains := func(p netip.Prefix) bool { return p.Contains(addr) }
	return contains(sharedRange) || slices.ContainsFunc(n.Further, contains) ||
		slices.ContainsFunc(n.interfaces(), contains)
}

// IsOwn reports whether addr is on loopback, or is an address of the machine.
func (n *Neighbours) IsOwn(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	return !addr.IsValid() || addr.IsLoopback() ||
		slices.ContainsFunc(n.interfaces(), func(p netip.Prefix) bool { return p.Addr() == addr })
}

// interfaces asks the system once a second at most, because addresses come and go, and any caller can make it ask.
func (n *Neighbours) interfaces() []netip.Prefix {
	if n.Interfaces == nil {
		return nil
	}
	known := n.known.Load()
	if known == nil || time.Since(known.read) > time.Second {
		known = &interfacesAt{n.Interfaces(), time.Now()}
		n.known.Store(known)
	}
	return known.list
}
