package spawn

import (
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
)

// Loopback is the address of a port on this machine.
func Loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Ports hands out ports below those that the kernel gives to dialers: a process that is started again finds its own free. Several
// goroutines may ask at a time.
//
// A port is held from then on, also before its process listens and while that is down: no other Ports hands it out, in no other
// process. What holds it is the UDP port of the same number, which the kernel gives once and takes back from a dead process.
type Ports struct {
	taken []string
	mu    sync.Mutex
	next  int
	held  []net.PacketConn
}

const lowPort, highPort = 12000, 32000

// NewPorts begins anywhere, so that two runs go side by side. Ports of taken addresses on Loopback are not handed out.
func NewPorts(taken ...string) *Ports {
	return &Ports{taken: taken, next: lowPort + rand.IntN(highPort-lowPort)}
}

// Take returns the first of n ports in a row that are free now and that it has not returned before.
func (p *Ports) Take(n int) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for range highPort - lowPort {
		if p.next+n > highPort {
			p.next = lowPort
		}
		first := p.next
		if p.hold(first, n) {
			p.next += n
			return first, nil
		}
		p.next++
	}
	return 0, fmt.Errorf("no %d free ports in a row between %d and %d", n, lowPort, highPort)
}

// TakeIfFree takes one particular port, and reports whether that was free.
func (p *Ports) TakeIfFree(port int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hold(port, 1)
}

// Release lets others hand out the ports. Where a process keeps its ports until it ends, that is not needed.
func (p *Ports) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.release(0)
}

// release keeps the first ports that are held.
func (p *Ports) release(keep int) {
	for _, c := range p.held[keep:] {
		_ = c.Close() // nothing was sent
	}
	p.held = p.held[:keep]
}

// hold holds n ports, or none.
func (p *Ports) hold(first, n int) bool {
	before := len(p.held)
	for port := first; port < first+n; port++ {
		if !p.holdOne(port) {
			p.release(before)
			return false
		}
	}
	return true
}

func (p *Ports) holdOne(port int) bool {
	if slices.Contains(p.taken, Loopback(port)) {
		return false
	}
	addr := ":" + strconv.Itoa(port)
	if runtime.GOOS == "darwin" { // There, a listener on all addresses does not conflict with one on loopback.
		addr = Loopback(port)
	}
	c, err := net.ListenPacket("udp", addr) //nolint:noctx // does not block
	if err != nil {
		return false
	}
	p.held = append(p.held, c)
	l, err := net.Listen("tcp", addr) //nolint:noctx // it is closed at once
	return err == nil && l.Close() == nil
}
