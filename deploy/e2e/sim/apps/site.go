package apps

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/tandemlog/tandem/pkg/network"
)

// Site is a machine with applications, all of whose connections lead to one proxy. Its methods may be called
// concurrently.
type Site struct {
	apps *Apps
	// running is locked while the applications are frozen. That needs the runtime of package replay.
	running sync.RWMutex
	closed  atomic.Int64
}

// NewSite returns a site whose applications use these sockets.
func (a *Apps) NewSite(sockets network.Sockets, proxy netip.AddrPort) *Site {
	s, o := &Site{}, a.o
	o.Network, o.Proxies = network.New(siteSockets{sockets, s, proxy.Addr()}), []string{proxy.String()}
	o.Harmed = func(string) bool { return false }
	s.apps = &Apps{o: o}
	return s
}

// Freeze keeps the applications from using their sockets, until thaw is called. Their system still answers.
func (s *Site) Freeze() (thaw func()) {
	s.running.Lock()
	return s.running.Unlock
}

func (s *Site) awaitThaw() {
	s.running.RLock()
	defer s.running.RUnlock()
}

// ClosedByProxy returns how many of the site's connections the proxy has ended.
func (s *Site) ClosedByProxy() int { return int(s.closed.Load()) }

type siteSockets struct {
	network.Sockets
	site  *Site
	proxy netip.Addr
}

// Dial takes only the port from an address, as a classic route may name another proxy.
func (s siteSockets) Dial(ctx context.Context, protocol, addr string) (net.Conn, error) {
	s.site.awaitThaw()
	_, port, _ := net.SplitHostPort(addr) // the sockets refuse a wrong address
	conn, err := s.Sockets.Dial(ctx, protocol, net.JoinHostPort(s.proxy.String(), port))
	if err != nil {
		return nil, err
	}
	return siteConn{conn, s.site}, nil
}

type siteConn struct {
	net.Conn
	site *Site
}

func (c siteConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.site.awaitThaw(); errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		c.site.closed.Add(1)
	}
	return n, err
}

func (c siteConn) Write(b []byte) (int, error) {
	c.site.awaitThaw()
	return c.Conn.Write(b)
}

func (c siteConn) Close() error {
	c.site.awaitThaw()
	return c.Conn.Close()
}
