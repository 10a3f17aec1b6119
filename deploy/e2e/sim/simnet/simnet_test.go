package simnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// pair is a connection between two hosts.
type pair struct {
	*testing.T
	client, server   *Sockets
	dialed, accepted net.Conn
	addr             string
}

func withPair(t *testing.T, test func(pair)) {
	synctest.Test(t, func(t *testing.T) {
		var n Net
		p := pair{T: t, client: n.NewHost().NewSockets(), server: n.NewHost().NewSockets()}
		ln, err := p.server.Listen(":80")
		p.want(err, nil)
		p.addr = ln.Addr().String()
		p.dialed, err = p.client.Dial(t.Context(), "tcp", p.addr)
		p.want(err, nil)
		p.accepted, err = ln.Accept()
		p.want(err, nil)
		test(p)
	})
}

func (p pair) want(got, want error) {
	p.Helper()
	if !errors.Is(got, want) {
		p.Fatalf("the error is %v, want %v", got, want)
	}
}

func (p pair) write(c net.Conn, text string) {
	p.Helper()
	_, err := c.Write([]byte(text))
	p.want(err, nil)
}

// read expects what arrives within a time, and the error after it.
func (p pair) read(c net.Conn, within time.Duration, text string, end error) {
	p.Helper()
	p.want(c.SetReadDeadline(time.Now().Add(within)), nil)
	got, err := io.ReadAll(c)
	if string(got) != text {
		p.Fatalf("%q has arrived, want %q", got, text)
	}
	p.want(err, end)
}

func (p pair) dial(addr string) error {
	ctx, cancel := context.WithTimeout(p.Context(), 5*time.Second)
	defer cancel()
	_, err := p.client.Dial(ctx, "tcp", addr)
	return err
}

func TestBytesKeepTheirOrderOnASlowLink(t *testing.T) {
	withPair(t, func(p pair) {
		p.client.host.Slow(p.server.host, time.Minute)
		const text = "the quick brown fox"
		for _, letter := range text {
			p.write(p.dialed, string(letter))
		}
		p.want(p.dialed.Close(), nil)
		began := time.Now()
		if p.read(p.accepted, time.Hour, text, nil); time.Since(began) < time.Second {
			p.Errorf("the bytes have taken only %v", time.Since(began))
		}
	})
}

func TestACutHoldsOneDirectionBackUntilItsLastHealing(t *testing.T) {
	withPair(t, func(p pair) {
		first, second := p.client.host.Cut(p.server.host), p.client.host.Cut(p.server.host)
		p.write(p.dialed, "there")
		p.write(p.accepted, "back")
		p.read(p.dialed, time.Second, "back", os.ErrDeadlineExceeded)
		first()
		p.read(p.accepted, time.Hour, "", os.ErrDeadlineExceeded)
		p.want(p.dial(p.addr), context.DeadlineExceeded)
		time.AfterFunc(time.Second, second)
		p.read(p.accepted, 2*time.Second, "there", os.ErrDeadlineExceeded)
	})
}

func TestTheEndOfAProcessClosesItsSockets(t *testing.T) {
	withPair(t, func(p pair) {
		p.write(p.accepted, "last")
		p.server.Close()
		p.read(p.dialed, time.Second, "last", nil)
		p.want(p.dial(p.addr), syscall.ECONNREFUSED)
		_, err := p.server.Listen(":80")
		p.want(err, net.ErrClosed)
		_, err = p.server.host.NewSockets().Listen(":80")
		p.want(err, nil)
	})
}

func TestALossOfPowerIsSilentUntilTheHostIsBack(t *testing.T) {
	for _, writes := range []bool{true, false} {
		withPair(t, func(p pair) {
			p.write(p.accepted, "lost")
			p.server.host.PowerOff()
			p.server.Close()
			if writes {
				p.write(p.dialed, "unanswered")
			}
			p.read(p.dialed, time.Hour, "", os.ErrDeadlineExceeded)
			p.want(p.dial(p.addr), context.DeadlineExceeded)
			p.server.host.PowerOn()
			if !writes {
				p.read(p.dialed, keepAlive-time.Millisecond, "", os.ErrDeadlineExceeded)
			}
			p.read(p.dialed, time.Second, "", syscall.ECONNRESET)
		})
	}
}

func TestAResetFailsBothEnds(t *testing.T) {
	withPair(t, func(p pair) {
		p.write(p.dialed, "lost")
		p.server.host.Reset(p.client.host)
		for _, c := range []net.Conn{p.dialed, p.accepted} {
			p.read(c, time.Second, "", syscall.ECONNRESET)
			_, err := c.Write([]byte("late"))
			p.want(err, syscall.EPIPE)
		}
	})
}

func TestOnlyHostsOfTheNetAreReached(t *testing.T) {
	withPair(t, func(p pair) {
		for _, addr := range []string{"192.0.2.200:80", "name.test:80", ""} {
			p.want(p.dial(addr), syscall.EHOSTUNREACH)
		}
	})
}

func TestAWriteFailsOnlyWhenAReadNoLongerWaits(t *testing.T) {
	withPair(t, func(p pair) {
		heal := p.server.host.Slow(p.client.host, 24*time.Hour)
		for range 10 {
			p.write(p.accepted, "x")
		}
		p.want(p.accepted.Close(), nil)
		heal()
		p.write(p.dialed, "this draws a reset")
		time.Sleep(time.Second)
		p.write(p.dialed, "the reset is behind the bytes")
		p.read(p.dialed, 48*time.Hour, "xxxxxxxxxx", nil)
		_, err := p.dialed.Write([]byte("late"))
		p.want(err, syscall.EPIPE)
	})
}
