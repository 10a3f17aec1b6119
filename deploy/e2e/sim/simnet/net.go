package simnet

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// latency is the least time that bytes take. They take up to three times as long on a healthy link.
	latency = 100 * time.Microsecond
	// keepAlive is after how much silence Go's connections probe their peer.
	keepAlive = 15 * time.Second
)

// Net is hosts and the links between them. All methods of this package may be called concurrently.
type Net struct {
	// mu guards everything in this package. No goroutine waits while it holds mu, as that would stop a bubble's clock.
	mu    sync.Mutex
	hosts []*Host
	conns []*conn // the ends that are not closed
	tap   Tap
}

// Tap is called with the bytes that a connection sends, in their order. It must not change them, wait or call the Net.
type Tap func(from, to netip.AddrPort, data []byte)

// SetTap replaces the tap, which may be nil.
func (n *Net) SetTap(t Tap) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tap = t
}

// Host is a machine with one address.
type Host struct {
	// Addr does not change.
	Addr netip.Addr

	net       *Net
	off       bool
	ignoring  bool           // see IgnoreDials
	links     map[*Host]link // to other hosts
	listeners map[uint16]*listener
	dials     int
	slowPorts map[uint16]time.Duration
}

// link is one direction of a path. It counts its faults, as they may overlap.
type link struct {
	Path
	idleAt  time.Time // when its buffer is empty
	carried int       // bytes

	cuts, rejects int
	delay         time.Duration // the longest further delay
}

// NewHost adds a host. A Net has room for 254.
func (n *Net) NewHost() *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := &Host{
		Addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(len(n.hosts) + 1)}),
		net:  n, links: map[*Host]link{}, listeners: map[uint16]*listener{}, slowPorts: map[uint16]time.Duration{},
	}
	n.hosts = append(n.hosts, h)
	return h
}

// Connections returns how many ends of connections are open at h.
func (h *Host) Connections() (open int) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	for _, c := range h.net.conns {
		if c.host() == h {
			open++
		}
	}
	return open
}

// change runs f under the lock, and then lets all readers look again.
func (n *Net) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	for _, c := range n.conns {
		c.noteSevered()
		c.arm()
	}
}

// Cut holds back what h sends to another host, until heal is called.
func (h *Host) Cut(to *Host) (heal func()) { return h.harm(to, link{cuts: 1}) }

// Reject resets the connections of h with another host, and refuses that host's new ones until heal is called.
func (h *Host) Reject(from *Host) (heal func()) {
	defer h.Reset(from)
	return from.harm(h, link{rejects: 1})
}

// IgnoreDials has h answer no attempt to connect, until heal is called. The address of a dead container does the same.
func (h *Host) IgnoreDials() (heal func()) {
	h.net.change(func() { h.ignoring = true })
	return func() { h.net.change(func() { h.ignoring = false }) }
}

// Slow delays what h sends to another host by up to that long, until heal is called.
func (h *Host) Slow(to *Host, most time.Duration) (heal func()) { return h.harm(to, link{delay: most}) }

// SlowPort delays both directions of the connections from h to a port of its own by up to that long, until heal is
// called.
func (h *Host) SlowPort(port uint16, most time.Duration) (heal func()) {
	h.net.change(func() { h.slowPorts[port] += most })
	return func() { h.net.change(func() { h.slowPorts[port] -= most }) }
}

func (h *Host) harm(to *Host, by link) (heal func()) {
	add := func(sign int) {
		h.net.change(func() {
			l := h.links[to]
			l.cuts += sign * by.cuts
			l.rejects += sign * by.rejects
			l.delay += time.Duration(sign) * by.delay
			h.links[to] = l
		})
	}
	add(1)
	return func() { add(-1) }
}

func (h *Host) reaches(to *Host) bool { return h.links[to].cuts == 0 }

// arrival returns when something arrives that h sends now.
func (h *Host) arrival(to *Host) time.Time {
	l := h.links[to]
	return time.Now().Add(l.queued() + l.RoundTrip/2 + latency + rand.N(2*latency+l.delay))
}

// Reset resets the connections of h to another host at both ends, as a firewall does. Unread bytes are lost.
func (h *Host) Reset(to *Host) {
	h.net.change(func() {
		for _, c := range h.net.conns {
			if c.host() == h && c.peer.host() == to {
				c.in, c.peer.in = nil, nil
				c.reset(time.Now())
				c.peer.reset(time.Now())
			}
		}
	})
}

// PowerOff closes the connections of h in silence. What has not arrived yet is lost, and h answers no dial.
func (h *Host) PowerOff() {
	h.net.change(func() {
		h.off = true
		for _, c := range slices.Clone(h.net.conns) {
			if c.host() != h {
				continue
			}
			late := func(s segment) bool { return !h.reaches(c.peer.host()) || !passed(s.arrives) }
			if i := slices.IndexFunc(c.peer.in, late); i >= 0 {
				c.peer.in = c.peer.in[:i]
			}
			c.ended = true
			c.close()
		}
	})
}

// PowerOn has h answer again. It resets an old connection as soon as the peer sends something, or probes.
func (h *Host) PowerOn() {
	h.net.change(func() {
		h.off = false
		for _, c := range h.net.conns {
			switch {
			case c.peer.host() != h || !c.peer.closed:
			case c.unanswered:
				c.reset(h.arrival(c.host()))
			default:
				c.reset(time.Now().Add(keepAlive))
			}
		}
	})
}

// passed reports whether a time is set and has come.
func passed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// earlier returns the earlier of two times, of which the zero one means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
