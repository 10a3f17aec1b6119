package scale

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const (
	// A thinLink carries pieces of linkPiece bytes, and takes about linkBuffer bytes from its target in advance.
	linkPiece, linkBuffer = 16 << 10, 128 << 10
	// linkCredit is for how long a link may make up for a late wake-up.
	linkCredit = 50 * time.Millisecond
)

// thinLink relays TCP connections. Those bytes that come from its target share a rate.
type thinLink struct {
	addr string
	// rate is the bytes a second; 0: there is no limit.
	rate    atomic.Int64
	carried atomic.Int64

	mu     sync.Mutex
	idleAt time.Time
}

// startThinLink returns a link without a limit, which runs until stop is called.
func startThinLink(ctx context.Context, target string) (_ *thinLink, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	listener := must.Get(new(net.ListenConfig).Listen(ctx, "tcp", spawn.Loopback(0)))
	context.AfterFunc(ctx, func() { _ = listener.Close() }) // That ends Accept.
	l := &thinLink{addr: listener.Addr().String()}
	var running sync.WaitGroup
	running.Go(func() {
		for caller, err := listener.Accept(); err == nil; caller, err = listener.Accept() {
			running.Go(func() { l.relay(ctx, caller, target) })
		}
	})
	return l, func() {
		cancel()
		running.Wait()
	}
}

// relay ends both connections when one of them fails. The caller then connects again.
func (l *thinLink) relay(ctx context.Context, caller net.Conn, target string) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	context.AfterFunc(ctx, func() { _ = caller.Close() })
	server, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if tcp, ok := server.(*net.TCPConn); !ok || tcp.SetReadBuffer(linkBuffer) != nil {
		return
	}
	var up sync.WaitGroup
	defer up.Wait()
	defer end()
	up.Go(func() {
		defer end()
		_, _ = io.Copy(server, caller)
	})
	for piece := make([]byte, linkPiece); ; {
		n, readErr := server.Read(piece)
		time.Sleep(l.occupy(n))
		if _, err := caller.Write(piece[:n]); err != nil || readErr != nil {
			return
		}
	}
}

// occupy returns how long it takes until the link has carried so many further bytes.
func (l *thinLink) occupy(bytes int) time.Duration {
	l.carried.Add(int64(bytes))
	rate := l.rate.Load()
	if rate == 0 {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if earliest := time.Now().Add(-linkCredit); l.idleAt.Before(earliest) {
		l.idleAt = earliest
	}
	l.idleAt = l.idleAt.Add(time.Duration(bytes) * time.Second / time.Duration(rate))
	return time.Until(l.idleAt)
}
