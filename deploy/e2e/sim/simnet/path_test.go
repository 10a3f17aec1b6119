package simnet

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// narrow carries a kilobyte in a millisecond.
var narrow = Path{Rate: 1e6, Buffer: 100e3}

func (p pair) takes(least, most time.Duration, f func()) {
	p.Helper()
	began := time.Now()
	if f(); time.Since(began) < least || time.Since(began) > most {
		p.Errorf("it has taken %v, want %v to %v", time.Since(began), least, most)
	}
}

func TestADialTakesARoundTripAndBytesTakeHalfOfOne(t *testing.T) {
	withPair(t, func(p pair) {
		p.client.host.SetPath(p.server.host, Path{RoundTrip: 80 * time.Millisecond})
		p.server.host.Cut(p.client.host)() // A healed fault leaves the path as it was.
		p.takes(80*time.Millisecond, 81*time.Millisecond, func() { p.want(p.dial(p.addr), nil) })
		p.write(p.accepted, "far")
		p.read(p.dialed, 40*time.Millisecond, "", os.ErrDeadlineExceeded)
		p.read(p.dialed, time.Millisecond, "far", os.ErrDeadlineExceeded)
	})
}

func TestConnectionsShareTheRateAndTheBufferOfALink(t *testing.T) {
	withPair(t, func(p pair) {
		p.client.host.SetPath(p.server.host, narrow)
		second, err := p.client.Dial(p.Context(), "tcp", p.addr)
		p.want(err, nil)
		megabyte := strings.Repeat("x", 1e6)
		go p.write(second, megabyte)
		synctest.Wait()
		p.takes(1900*time.Millisecond, 2001*time.Millisecond, func() {
			p.takes(100*time.Millisecond, 120*time.Millisecond, func() { p.want(p.dial(p.addr), nil) })
			p.takes(1700*time.Millisecond, 1800*time.Millisecond, func() { p.write(p.dialed, megabyte) })
			_, err = io.CopyN(io.Discard, p.accepted, 1e6)
			p.want(err, nil)
		})
		if carried := p.client.host.Carried(p.server.host); carried != 2e6 {
			p.Errorf("the link has carried %d bytes", carried)
		}
	})
}

func TestWritesThatWaitKeepTheirBytesTogetherAndTheirDeadline(t *testing.T) {
	withPair(t, func(p pair) {
		p.client.host.SetPath(p.server.host, narrow)
		first, second := strings.Repeat("1", 200e3), strings.Repeat("2", 900e3)
		go p.write(p.dialed, first)
		synctest.Wait()
		p.want(p.dialed.SetWriteDeadline(time.Now().Add(300*time.Millisecond)), nil)
		n, err := p.dialed.Write([]byte(second))
		p.want(err, os.ErrDeadlineExceeded)
		p.read(p.accepted, time.Second, first+second[:n], os.ErrDeadlineExceeded)
	})
}

func TestAWriteWaitsForItsReaderWhenTheWindowIsFull(t *testing.T) {
	withPair(t, func(p pair) {
		p.client.host.SetPath(p.server.host, Path{Window: 4})
		p.want(p.accepted.SetWriteDeadline(time.Now().Add(time.Second)), nil)
		n, err := p.accepted.Write([]byte("abcdef"))
		if p.want(err, os.ErrDeadlineExceeded); n != 4 {
			p.Errorf("%d bytes were written", n)
		}
		p.want(p.accepted.SetWriteDeadline(time.Time{}), nil)
		go p.write(p.accepted, "efghijkl")
		p.read(p.dialed, time.Second, "abcdefghijkl", os.ErrDeadlineExceeded)
		time.AfterFunc(time.Second, func() { _ = p.accepted.Close() })
		_, err = p.accepted.Write([]byte("never read"))
		p.want(err, net.ErrClosed)
	})
}

func TestACutLinkHidesFromAWriteThatThePeerHasClosed(t *testing.T) {
	withPair(t, func(p pair) {
		p.client.host.SetPath(p.server.host, Path{Window: 4})
		time.AfterFunc(time.Minute, p.client.host.Cut(p.server.host))
		p.want(p.dialed.Close(), nil)
		p.takes(time.Minute, time.Minute, func() { p.write(p.accepted, "abcdef") })
	})
}

func TestBytesAreAcknowledgedWhenTheyArrive(t *testing.T) {
	withPair(t, func(p pair) {
		p.client.host.SetPath(p.server.host, Path{Rate: turnSize})
		p.write(p.accepted, strings.Repeat("x", 3*turnSize))
		wantAfter := func(pause time.Duration, turns uint64) {
			p.Helper()
			time.Sleep(pause)
			if c, _ := p.accepted.(*conn); c.Acknowledged() != turns*turnSize {
				p.Errorf("%d bytes are acknowledged, want %d", c.Acknowledged(), turns*turnSize)
			}
		}
		wantAfter(1500*time.Millisecond, 1)
		heal := p.server.host.Cut(p.client.host)
		wantAfter(time.Minute, 1)
		heal()
		wantAfter(0, 3)
	})
}
