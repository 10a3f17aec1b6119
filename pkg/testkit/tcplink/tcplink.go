package tcplink

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/watermark"
)

// Way is a direction of bytes over a link.
type Way int

// The ways.
const (
	Up   Way = iota // from the side that dialled to the target
	Down            // from the target back
)

const (
	pieceSize   = 32 << 10
	maxQueued   = 128 // pieces under way, per connection and way; then the sender is held back
	dialTimeout = 20 * time.Second
	noLimit     = -1
)

// Link passes TCP connections on to its targets in turn, and passes over targets that refuse. Its faults hold for all
// connections, also for open ones.
type Link struct {
	listener  net.Listener
	delivered [2]*watermark.Mark // bytes, by way

	mu             sync.Mutex
	targets        []string
	turn           int
	refuse, closed bool
	ends           map[net.Conn]context.CancelFunc // by accepted connection
	ways           [2]faults
	name, alias    []byte // see Translate
	tap            func(io.Reader)
}

// faults are the faults of one way.
type faults struct {
	delay, pause time.Duration // see Delay and Slow
	held         chan struct{} // closed when a Hold ends; nil: there is none
	limit        int64         // bytes until a cut
}

// Listen returns a link at an address. Run serves it.
func Listen(addr string, targets ...string) (*Link, error) {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &Link{
		listener: listener, targets: targets, ends: map[net.Conn]context.CancelFunc{},
		delivered: [2]*watermark.Mark{watermark.New(0), watermark.New(0)},
		ways:      [2]faults{{limit: noLimit}, {limit: noLimit}},
	}, nil
}

// Addr is what to dial.
func (l *Link) Addr() string { return l.listener.Addr().String() }

// Delivered counts the bytes of a way that have arrived.
func (l *Link) Delivered(w Way) *watermark.Mark { return l.delivered[w] }

func (l *Link) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// SetTargets sends new connections to other addresses.
func (l *Link) SetTargets(targets ...string) { l.locked(func() { l.targets = targets }) }

// Refuse makes the link close new connections at once, or serve them again.
func (l *Link) Refuse(yes bool) { l.locked(func() { l.refuse = yes }) }

// Delay makes each byte of a way arrive that much later. Order and rate stay.
func (l *Link) Delay(w Way, by time.Duration) { l.locked(func() { l.ways[w].delay = by }) }

// Slow pauses before each piece of up to 32 KiB, in both ways, and so also limits the rate.
func (l *Link) Slow(pause time.Duration) {
	l.locked(func() { l.ways[Up].pause, l.ways[Down].pause = pause, pause })
}

// CutAfter lets n more bytes of a way arrive, over all connections, and then closes the connection of the last byte.
func (l *Link) CutAfter(w Way, n int64) { l.locked(func() { l.ways[w].limit = n }) }

// Translate replaces an address in what comes down by another one of the same length, so that the caller reaches a
// port that the target names through a link of its own. An address that is split between two pieces stays as it is.
func (l *Link) Translate(name, alias string) {
	l.locked(func() { l.name, l.alias = []byte(name), []byte(alias) })
}

// Tap has read see what goes up over each new connection, before the target does. It runs in a goroutine for each
// connection, and may return early.
func (l *Link) Tap(read func(io.Reader)) { l.locked(func() { l.tap = read }) }

// Hold keeps back the bytes of these ways, and the end of a connection, as a network that loses every packet does.
func (l *Link) Hold(ways ...Way) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range ways {
		if l.ways[w].held == nil {
			l.ways[w].held = make(chan struct{})
		}
	}
}

// Release ends a Hold. What was held goes on, as with TCP when a network heals in time.
func (l *Link) Release(w Way) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ways[w].held != nil {
		close(l.ways[w].held)
		l.ways[w].held = nil
	}
}

// Disconnect closes all connections, also the ones that have not reached their target yet.
func (l *Link) Disconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for conn, end := range l.ends {
		_ = conn.Close() // end closes it too, but only a moment later
		end()
	}
}

// Cut closes all connections, and refuses new ones until Heal.
func (l *Link) Cut() {
	l.Refuse(true)
	l.Disconnect()
}

// Heal ends all faults.
func (l *Link) Heal() {
	l.Refuse(false)
	l.Slow(0)
	for _, w := range []Way{Up, Down} {
		l.Delay(w, 0)
		l.CutAfter(w, noLimit)
		l.Release(w)
	}
}

// Close ends the link and all connections.
func (l *Link) Close() {
	l.locked(func() { l.closed = true })
	_ = l.listener.Close() // it may be closed already
	l.Disconnect()
}

// Run serves until Close, and returns when all connections have ended.
func (l *Link) Run() {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		conn, err := l.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil {
			all.Go(func() { l.serve(conn) })
		}
	}
}

func (l *Link) serve(caller net.Conn) {
	ctx, end := context.WithCancel(context.Background())
	defer end()
	context.AfterFunc(ctx, func() { _ = caller.Close() })
	defer l.locked(func() { delete(l.ends, caller) })
	for _, addr := range l.admit(caller, end) {
		target, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
		if err != nil {
			continue
		}
		context.AfterFunc(ctx, func() { _ = target.Close() })
		var all sync.WaitGroup
		for w, conns := range map[Way][2]net.Conn{Up: {caller, target}, Down: {target, caller}} {
			queue := make(chan piece, maxQueued)
			all.Go(func() { l.read(ctx, w, conns[0], queue) })
			all.Go(func() {
				seen := l.startTap(w, &all)
				defer seen.Close() //nolint:errcheck // a pipe's never fails
				if !l.write(ctx, w, seen, conns[1], queue) {
					end()
				}
			})
		}
		all.Wait()
		return
	}
}

// startTap returns where the bytes of a way are shown. Writes fail at once if nothing reads them.
func (l *Link) startTap(w Way, all *sync.WaitGroup) io.WriteCloser {
	var read func(io.Reader)
	l.locked(func() { read = l.tap })
	from, to := io.Pipe()
	all.Go(func() {
		if read != nil && w == Up {
			read(from)
		}
		_ = from.Close() // never fails
	})
	return to
}

// admit notes a connection and returns the targets to try, in order. A refused connection gets none.
func (l *Link) admit(conn net.Conn, end context.CancelFunc) (targets []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refuse || l.closed {
		return nil
	}
	l.ends[conn] = end
	l.turn++
	for i := range l.targets {
		targets = append(targets, l.targets[(l.turn+i)%len(l.targets)])
	}
	return targets
}

func (l *Link) faultsOf(w Way) faults {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ways[w]
}

// piece is bytes that are under way, or why no more come.
type piece struct {
	data []byte
	err  error
	read time.Time
}

func (l *Link) read(ctx context.Context, w Way, from net.Conn, queue chan<- piece) {
	buf := make([]byte, pieceSize)
	for err := error(nil); err == nil; {
		var n int
		n, err = from.Read(buf)
		if pause := l.faultsOf(w).pause; pause > 0 {
			backoff.Sleep(ctx, pause)
		}
		select {
		case queue <- piece{bytes.Clone(buf[:n]), err, time.Now()}:
		case <-ctx.Done():
			return
		}
	}
}

// write delivers the pieces of one way. It reports whether that way has ended in order, so that the other may go on.
func (l *Link) write(ctx context.Context, w Way, seen io.Writer, to net.Conn, queue <-chan piece) bool {
	for {
		var p piece
		select {
		case p = <-queue:
		case <-ctx.Done():
			return false
		}
		if !l.await(ctx, w, p.read) {
			return false
		}
		data, cut := l.take(w, p.data)
		_, _ = seen.Write(data) // the tap may have ended
		n, err := to.Write(data)
		l.locked(func() { l.delivered[w].Advance(l.delivered[w].Load() + int64(n)) })
		if cut || err != nil {
			return false
		}
		if p.err != nil {
			half, ok := to.(*net.TCPConn)
			return errors.Is(p.err, io.EOF) && ok && half.CloseWrite() == nil
		}
	}
}

// await waits out the delay of a piece and a Hold. It reports whether the connection has lasted.
func (l *Link) await(ctx context.Context, w Way, read time.Time) bool {
	if delay := l.faultsOf(w).delay; delay > 0 {
		backoff.Sleep(ctx, time.Until(read.Add(delay)))
	}
	if held := l.faultsOf(w).held; held != nil {
		select {
		case <-held:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// take returns what the limit lets through of data, and whether the connection ends there.
func (l *Link) take(w Way, data []byte) (_ []byte, cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if w == Down && l.name != nil {
		data = bytes.ReplaceAll(data, l.name, l.alias)
	}
	switch f := &l.ways[w]; {
	case f.limit < 0:
	case int64(len(data)) < f.limit:
		f.limit -= int64(len(data))
	default:
		data, f.limit, cut = data[:f.limit], noLimit, true
	}
	return data, cut
}
