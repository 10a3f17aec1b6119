package main

import (
	"bytes"
	"context"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const (
	// inZones ends the name of a server whose slave replicates through a zoneLink.
	inZones = " in two zones"

	zoneRoundTrip = 5 * time.Millisecond
	// zoneRate lets five sends overlap, and leaves CPU free on two cores.
	zoneRate = 1000 // messages a second

	// linkDelay is the figure that shows how well a zoneLink has kept zoneRoundTrip.
	linkDelay = "round trip of the link us"
)

// acrossZones measures sends at a fixed rate, each of which waits for a slave in another zone.
func acrossZones(ctx context.Context, t trial) figures {
	if t.v.warming { // At the fixed rate alone, a JVM would need many minutes to compile its code.
		singles.play(ctx, t)
		t.site.settle(ctx)
	}
	p := t.site.producer(ctx, 1, sendTopic)
	must.Do(p.Send()) // The connection is made before the time begins.
	t.site.link.takeDelays()
	return t.watched(func() figures {
		p.PaceFor(ctx, zoneRate, t.length)
		sends, delays := allGood("sends", p.Take()), t.site.link.takeDelays()
		must.Hold(len(delays) > 0 && sends.Percentile(1) >= zoneRoundTrip, "sends have not waited for the other zone")
		return figures{
			"done": float64(sends.Good), p50: micros(sends, 50), p99: micros(sends, 99),
			linkDelay: 2 * spreadOf(delays).median,
		}
	})
}

// zoneLink relays TCP connections, and holds all bytes for half of zoneRoundTrip in each direction.
type zoneLink struct {
	addr string

	mu     sync.Mutex
	delays []float64 // for which pieces were really held, in microseconds
}

// startZoneLink returns a link to target, which runs until the end of the scope.
func startZoneLink(ctx context.Context, in *scope, target string) *zoneLink {
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	in.atEnd(func() error {
		stop()
		running.Wait()
		return nil
	})
	listener := listen(ctx, in)
	link := &zoneLink{addr: listener.Addr().String()}
	running.Go(func() {
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { link.relay(ctx, caller, target) })
		}
	})
	return link
}

// relay closes both connections when either direction ends. That is also how the nodes learn of its errors.
func (z *zoneLink) relay(ctx context.Context, caller net.Conn, target string) {
	var running sync.WaitGroup
	defer running.Wait()
	defer func() { _ = caller.Close() }()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for from, to := range map[net.Conn]net.Conn{caller: server, server: caller} {
		underWay := make(chan piece, 4096)
		running.Go(func() { readPieces(ctx, from, underWay) })
		running.Go(func() { stop(z.deliver(underWay, to)) })
	}
	<-ctx.Done()
}

// piece is what one read has returned.
type piece struct {
	data   []byte
	readAt time.Time
}

// readPieces goes on reading while earlier pieces wait, so their delays overlap as on a wire.
func readPieces(ctx context.Context, from net.Conn, underWay chan<- piece) {
	defer close(underWay)
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		select {
		case underWay <- piece{readAt: time.Now(), data: bytes.Clone(buffer[:n])}:
		case <-ctx.Done():
			return
		}
	}
}

// deliver waits on a timer of the kernel, because Go's timers can be a millisecond late in an idle process.
func (z *zoneLink) deliver(underWay <-chan piece, to net.Conn) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return err
	}
	timer, expirations := os.NewFile(uintptr(fd), "timer"), make([]byte, 8)
	defer func() { _ = timer.Close() }()
	for p := range underWay {
		if left := zoneRoundTrip/2 - time.Since(p.readAt); left > 0 {
			due := unix.ItimerSpec{Value: unix.NsecToTimespec(left.Nanoseconds())}
			if err := unix.TimerfdSettime(fd, 0, &due, nil); err != nil {
				return err
			}
			if _, err := timer.Read(expirations); err != nil {
				return err
			}
		}
		z.mu.Lock()
		z.delays = append(z.delays, float64(time.Since(p.readAt).Microseconds()))
		z.mu.Unlock()
		if _, err := to.Write(p.data); err != nil {
			return err
		}
	}
	return nil
}

// takeDelays returns the delays since the last call.
func (z *zoneLink) takeDelays() []float64 {
	z.mu.Lock()
	defer z.mu.Unlock()
	delays := z.delays
	z.delays = nil
	return delays
}
