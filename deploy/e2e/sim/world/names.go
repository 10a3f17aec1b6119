package world

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/pkg/network"
)

// MoveTo gives another address to a machine on which no process runs. At all other machines, its name leads to the old
// address until publish is called.
func (m *Machine) MoveTo(h *simnet.Host) (publish func()) {
	defer m.w.lock()()
	m.stale, m.Host = m.Host.Addr, h
	return func() {
		defer m.w.lock()()
		m.stale = netip.Addr{}
	}
}

func (m *Machine) publishedIP() netip.Addr {
	defer m.w.lock()()
	return cmp.Or(m.stale, m.Host.Addr)
}

// WithNames returns an application's sockets, which also dial a machine by its name. They obey MoveTo and Redirect.
func (w *World) WithNames(s network.Sockets) network.Sockets {
	return resolver{s, w, func(m *Machine) netip.Addr {
		if w.Redirected() {
			m = w.Groups[0].Standby
		}
		return m.publishedIP()
	}}
}

// WithCorrectNames returns sockets for which a name always leads to its machine.
func (w *World) WithCorrectNames(s network.Sockets) network.Sockets {
	return resolver{s, w, (*Machine).IP}
}

// SetLookupTime says how long a service waits for the address of another machine's name.
func (w *World) SetLookupTime(d time.Duration) {
	defer w.lock()()
	w.lookupTime = d
}

// processSockets are the sockets of a service's process, with its name server.
type processSockets struct {
	network.Sockets
	process *process
}

// LookupNetIP is the method of net.Resolver. A machine has its own name in its hosts file.
func (s processSockets) LookupNetIP(ctx context.Context, _, name string) ([]netip.Addr, error) {
	own := s.process.service.machine
	if name == own.Name {
		return []netip.Addr{own.IP()}, nil
	}
	unlock := own.w.lock()
	wait := own.w.lookupTime
	unlock()
	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-s.process.gone:
		case <-ctx.Done():
			return nil, &net.DNSError{Name: name, Err: "i/o timeout", IsTimeout: true, UnwrapErr: ctx.Err()}
		}
	}
	for _, m := range own.w.Machines {
		if m.Name == name {
			return []netip.Addr{m.publishedIP()}, nil
		}
	}
	return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
}

// Dial looks a name up within the time of the dial, as net.Dialer does.
func (s processSockets) Dial(ctx context.Context, protocol, addr string) (net.Conn, error) {
	if name, port, err := net.SplitHostPort(addr); err == nil && net.ParseIP(name) == nil {
		found, err := s.LookupNetIP(ctx, "ip", name)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: protocol, Err: err}
		}
		addr = net.JoinHostPort(found[0].String(), port)
	}
	return s.Sockets.Dial(ctx, protocol, addr)
}

// resolver finds a machine by its name at once.
type resolver struct {
	network.Sockets
	w      *World
	lookUp func(*Machine) netip.Addr
}

// Dial implements network.Sockets.
func (r resolver) Dial(ctx context.Context, protocol, addr string) (net.Conn, error) {
	name, port, _ := net.SplitHostPort(addr) // the sockets refuse a wrong address
	for _, m := range r.w.Machines {
		if m.Name == name {
			addr = net.JoinHostPort(r.lookUp(m).String(), port)
		}
	}
	return r.Sockets.Dial(ctx, protocol, addr)
}
