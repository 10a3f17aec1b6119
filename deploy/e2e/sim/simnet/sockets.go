package simnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	backlog = 1024
	// dialAgain is after how long a dial without an answer is sent again.
	dialAgain = time.Second
	// A dial takes its own port from this range.
	firstOwnPort, ownPorts = 32768, 28000
)

// Sockets are the listeners and connections of one process. They implement network.Sockets.
type Sockets struct {
	host   *Host
	closed bool
}

// NewSockets returns the sockets of a new process on h.
func (h *Host) NewSockets() *Sockets { return &Sockets{host: h} }

// Close does what the kernel does at the end of a process. The process can make no further socket.
func (s *Sockets) Close() {
	n := s.host.net
	n.change(func() {
		s.closed = true
		for _, l := range s.host.listeners {
			if l.owner == s {
				l.close()
			}
		}
		for _, c := range slices.Clone(n.conns) {
			if c.owner == s {
				c.close()
			}
		}
	})
}

// Listen listens on the port of addr, at the host's address.
func (s *Sockets) Listen(addr string) (net.Listener, error) {
	h := s.host
	_, port, _ := net.SplitHostPort(addr) // the next line reports a wrong one
	at, err := netip.ParseAddrPort(net.JoinHostPort(h.Addr.String(), port))
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	switch {
	case err != nil:
		return nil, err
	case s.closed:
		return nil, net.ErrClosed
	case h.listeners[at.Port()] != nil:
		return nil, os.NewSyscallError("bind", syscall.EADDRINUSE)
	}
	l := &listener{owner: s, addr: at, waiting: make(chan *conn, backlog)}
	h.listeners[at.Port()] = l
	return l, nil
}

// Dial connects to an IP address and port. It waits while a link is cut, or the host has no power.
func (s *Sockets) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	at, _ := netip.ParseAddrPort(addr) // no host has the zero address
	fail := func(err error) error {
		return &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: err}
	}
	to, roundTrip := s.route(at.Addr())
	if to == nil {
		return nil, fail(os.NewSyscallError("connect", syscall.EHOSTUNREACH))
	}
	for pause := roundTrip; backoff.Sleep(ctx, pause); pause = dialAgain {
		if c, err := s.connect(to, at); err != nil {
			return nil, fail(err)
		} else if c != nil {
			return c, nil
		}
	}
	return nil, fail(ctx.Err())
}

func (s *Sockets) route(addr netip.Addr) (to *Host, roundTrip time.Duration) {
	n := s.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range n.hosts {
		if h.Addr == addr {
			return h, time.Until(s.host.arrival(h)) + time.Until(h.arrival(s.host))
		}
	}
	return nil, 0
}

// connect returns neither a connection nor an error if there is no answer.
func (s *Sockets) connect(to *Host, at netip.AddrPort) (*conn, error) {
	from := s.host
	from.net.mu.Lock()
	defer from.net.mu.Unlock()
	l := to.listeners[at.Port()]
	switch {
	case s.closed:
		return nil, net.ErrClosed
	case from.off, to.off, to.ignoring, !from.reaches(to), !to.reaches(from), l != nil && len(l.waiting) == backlog:
		return nil, nil
	case l == nil || from.links[to].rejects > 0:
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	from.dials++
	own := netip.AddrPortFrom(from.Addr, uint16(firstOwnPort+from.dials%ownPorts))
	dialed, accepted := s.newConn(own, at), l.owner.newConn(at, own)
	dialed.peer, accepted.peer = accepted, dialed
	l.waiting <- accepted
	return dialed, nil
}

func (s *Sockets) newConn(local, remote netip.AddrPort) *conn {
	c := &conn{owner: s, local: local, remote: remote, wake: time.NewTimer(0)}
	s.host.net.conns = append(s.host.net.conns, c)
	return c
}

type listener struct {
	owner   *Sockets
	addr    netip.AddrPort
	waiting chan *conn // is closed with the listener
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.waiting; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.owner.host.net.change(l.close)
	return nil
}

func (l *listener) close() {
	listeners := l.owner.host.listeners
	if listeners[l.addr.Port()] != l {
		return
	}
	delete(listeners, l.addr.Port())
	close(l.waiting)
	for c := range l.waiting {
		c.close()
	}
}
