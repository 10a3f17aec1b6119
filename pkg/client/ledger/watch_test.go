package ledger_test

import (
	"errors"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/tcplink"
)

func linkTo(t *testing.T, addr string) *tcplink.Link {
	t.Helper()
	link, err := tcplink.Listen("127.0.0.1:0", addr)
	testkit.Must(t, err)
	go link.Run()
	t.Cleanup(link.Close)
	return link
}

func silence(link *tcplink.Link) { link.Hold(tcplink.Up, tcplink.Down) }

// TestTailLeavesSilentMembers: two of five fall silent, and they are the first addresses. Keepalive would take 15 s.
func TestTailLeavesSilentMembers(t *testing.T) {
	g := clienttest.StartLedger(t, 5)
	g.Lead(4)
	addrs, direct := g.Addrs(), dial(t, g, ledger.Options{})
	first, second := linkTo(t, addrs[0]), linkTo(t, addrs[1])
	addrs[0], addrs[1] = first.Addr(), second.Addr()
	fill(t, direct, 1)
	retries := 0
	o := ledger.TailOptions{OnRetry: func(error, time.Duration) { retries++ }}
	err := dial(t, g, ledger.Options{}, addrs...).Tail(within(t, 10*time.Second), o, func(e *ledger.Entry) error {
		if e.GetIndex() == 1 {
			return errEnough
		}
		silence(first)
		silence(second)
		fill(t, direct, 1)
		return nil
	})
	if !errors.Is(err, errEnough) || retries != 1 {
		t.Errorf("%v after %d retries", err, retries)
	}
}

// TestTailStaysOnAThinLink: the entry takes longer than the tail would wait for a silent member.
func TestTailStaysOnAThinLink(t *testing.T) {
	g := clienttest.StartLedger(t, 2)
	_, err := dial(t, g, ledger.Options{}).Appender(ledger.AppenderOptions{}).Append(t.Context(), make([]byte, 3<<20))
	testkit.Must(t, err)
	link := linkTo(t, g.Addrs()[0])
	link.Slow(40 * time.Millisecond) // The entry needs at least 3.8 s.
	o := ledger.TailOptions{OnRetry: func(err error, _ time.Duration) { t.Error(err) }}
	c := dial(t, g, ledger.Options{}, link.Addr(), g.Addrs()[1])
	if err := c.Tail(t.Context(), o, func(*ledger.Entry) error { return errEnough }); !errors.Is(err, errEnough) {
		t.Error(err)
	}
}

func TestTheFakeNeedsALeaderForLinearizableReads(t *testing.T) {
	g := clienttest.StartLedger(t, 1)
	g.OpenTerms()
	c := dial(t, g, ledger.Options{})
	g.Lead(-1)
	if b, err := c.Bounds(within(t, time.Second), ledger.Linearizable); !errors.Is(err, ledger.ErrNoLeader) {
		t.Error(b, err)
	}
	g.Lead(0)
	if e, err := c.Get(t.Context(), 1, ledger.Linearizable); !e.GetNoOp() {
		t.Error(e, err)
	}
}
