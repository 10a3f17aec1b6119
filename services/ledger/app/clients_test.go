package app

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// TestAddressOfAnotherGroup: a client's first address goes to the leader of another ledger, which nothing of the client
// may change.
func TestAddressOfAnotherGroup(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"test", "other"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, ctx := newGroup(t, 3, briefStop), t.Context()
			startAll(g)
			newClient(t).put(g, "own")
			awaitID(g...)
			early := goClient(t, g[2], g[0], g[1])
			if _, err := early.Bounds(ctx, ledger.Local); err != nil {
				t.Fatal(err)
			}
			g[2].end()
			other := newGroup(t, 1, func(c *Config) { c.Group, c.Peers, c.Listen = name, nil, g[2].cfg.Listen })
			startAll(other)
			last := newClient(t).putLarge(other, 3)
			awaitID(other...)

			late := goClient(t, g[2], g[0], g[1])
			for _, c := range []*ledger.Client{early, late} {
				done, err := c.Appender(ledger.AppenderOptions{}).Append(ctx, []byte("new"))
				testkit.Must(t, err)
				if e, err := c.Get(ctx, done.GetIndex(), ledger.Linearizable); err != nil || string(e.GetBody()) != "new" {
					t.Errorf("%.40v, %v", e, err)
				}
			}
			_, purge := late.Purge(ctx, 2)
			_, transfer := late.Transfer(ctx, "")
			_, change := tryChange(late, ledger.RemoveMember, g[0])
			errs := []error{purge, transfer, change}
			if slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, ledger.ErrGroupUnclear) }) {
				t.Errorf("orders of a client that has never seen one group: %v", errs)
			}
			if _, err := early.Purge(ctx, 2); err != nil {
				t.Error(err)
			}
			g[0].awaitFirst(2)
			if st := other[0].status(); st.GetFloor() != 0 || st.GetLastIndex() != last {
				t.Errorf("%v", st)
			}
		})
	}
}

// TestSlowMembersAreWaitedFor: the node of another group answers at once, and the client's own nodes are slow.
func TestSlowMembersAreWaitedFor(t *testing.T) {
	t.Parallel()
	const slowness, patience = 700 * time.Millisecond, 2 * time.Second
	own, other := newGroup(t, 1), newGroup(t, 1)
	startAll(own)
	startAll(other)
	awaitID(own...)
	awaitID(other...)
	last := newClient(t).put(other, "other").GetIndex()
	addresses := []string{other[0].cfg.Listen}
	for range 2 {
		link := testkit.NewProxy(t, own[0].cfg.Listen)
		link.Stall(testkit.Down)
		defer time.AfterFunc(slowness, func() { link.Resume(testkit.Down) }).Stop()
		addresses = append(addresses, link.Addr())
	}
	began := time.Now()
	c, err := ledger.Dial(ledger.Options{Addresses: addresses, Timeout: time.Minute})
	testkit.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	if _, err := c.Appender(ledger.AppenderOptions{}).Append(t.Context(), []byte("new")); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); other[0].status().GetLastIndex() != last && took < patience {
		t.Errorf("after %v the client has appended to the other group", took)
	}
}

// TestANamedGroupIsWaitedFor: only the node of another group answers at a client's addresses.
func TestANamedGroupIsWaitedFor(t *testing.T) {
	t.Parallel()
	own, other := newGroup(t, 1), newGroup(t, 1, func(c *Config) { c.Group = "other" })
	startAll(other)
	awaitID(other...)
	last := newClient(t).put(other, "other").GetIndex()
	c, err := ledger.Dial(ledger.Options{
		Addresses: []string{other[0].cfg.Listen, own[0].cfg.Listen}, Group: own[0].cfg.Group, Timeout: testkit.Patience,
	})
	testkit.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	appender := c.Appender(ledger.AppenderOptions{})
	brief, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if _, err := appender.Append(brief, []byte("early")); err == nil {
		t.Error("an append is confirmed while the client's group is down")
	}
	startAll(own)
	if _, err := appender.Append(t.Context(), []byte("late")); err != nil {
		t.Error(err)
	}
	if got := other[0].status().GetLastIndex(); got != last {
		t.Errorf("the other group has got %d entries", got-last)
	}
}
