package testkit

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit/tcplink"
)

// Direction is a way through a Proxy.
type Direction int

// Directions.
const (
	Up   = Direction(tcplink.Up)   // from who dialled to the target
	Down = Direction(tcplink.Down) // from the target back
)

// Proxy is a TCP proxy with bad habits. Its settings hold for all connections, also those that are open.
type Proxy struct {
	t      testing.TB
	link   *tcplink.Link
	served sync.WaitGroup
}

// NewProxy listens on the loopback and passes what comes to target. It ends with the test.
func NewProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	l, err := tcplink.Listen("127.0.0.1:0", target)
	if err != nil {
		t.Fatalf("listen: %v", err)
	}
	p := &Proxy{t: t, link: l}
	p.served.Go(l.Run)
	t.Cleanup(p.Close)
	return p
}

// Addr returns where the proxy listens.
func (p *Proxy) Addr() string { return p.link.Addr() }

// SetTarget sends new connections to another address.
func (p *Proxy) SetTarget(addr string) { p.link.SetTargets(addr) }

// Refuse makes the proxy close new connections at once, or serve them again.
func (p *Proxy) Refuse(yes bool) { p.link.Refuse(yes) }

// Delay makes each byte of a direction arrive that much later; order and rate stay.
func (p *Proxy) Delay(d Direction, by time.Duration) { p.link.Delay(tcplink.Way(d), by) }

// Stall makes a direction a black hole: nothing arrives any more, neither bytes nor the end of a connection, and no one is
// notified. Resume lets what was held go on, as TCP does when a network heals in time.
func (p *Proxy) Stall(d Direction) { p.link.Hold(tcplink.Way(d)) }

// Resume ends a Stall.
func (p *Proxy) Resume(d Direction) { p.link.Release(tcplink.Way(d)) }

// CutAfter lets n more bytes of a direction pass, over all connections, and then closes the connection of the last one,
// once. The n bytes do arrive.
func (p *Proxy) CutAfter(d Direction, n int64) { p.link.CutAfter(tcplink.Way(d), n) }

// CutAll closes all connections that are open, also those that are still on their way to the target.
func (p *Proxy) CutAll() { p.link.Disconnect() }

// Bytes returns how many bytes of a direction have arrived.
func (p *Proxy) Bytes(d Direction) int64 { return p.link.Delivered(tcplink.Way(d)).Load() }

// AwaitBytes waits until n bytes of a direction have arrived.
func (p *Proxy) AwaitBytes(d Direction, n int64) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), Patience)
	defer cancel()
	if err := p.link.Delivered(tcplink.Way(d)).Wait(ctx, n); err != nil {
		p.t.Fatalf("%d of %d bytes passed the proxy: %v", p.Bytes(d), n, err)
	}
}

// Close ends all connections and waits for its goroutines.
func (p *Proxy) Close() {
	p.link.Close()
	p.served.Wait()
}
