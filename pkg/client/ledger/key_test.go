package ledger_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestAKeyRepeatsAnUnknownAppendInAnotherClient(t *testing.T) {
	g := clienttest.StartLedger(t, 3)
	g.SetWindow(window)
	c := dial(t, g, ledger.Options{})
	one, err := c.NewKey(t.Context())
	testkit.Must(t, err)
	many, err := c.NewKey(t.Context())
	testkit.Must(t, err)
	bodies := [][]byte{[]byte("b"), []byte("c")}
	g.AfterAppend(func(*clienttest.LedgerNode, []byte) error { return ledger.ErrAppendUnknown })
	a := c.Appender(ledger.AppenderOptions{RetryFor: -1})
	_, oneErr := a.AppendWithKey(t.Context(), one, []byte("a"))
	_, manyErr := a.AppendBatchWithKey(t.Context(), many, bodies)
	if !errors.Is(oneErr, ledger.ErrAppendUnknown) || !errors.Is(manyErr, ledger.ErrAppendUnknown) {
		t.Fatal(oneErr, manyErr)
	}
	g.AfterAppend(nil)
	g.Lead(1)

	a = dial(t, g, ledger.Options{}).Appender(ledger.AppenderOptions{})
	if r, err := a.AppendWithKey(t.Context(), one, []byte("a")); err != nil || !r.GetRepeated() || r.GetIndex() != 0 {
		t.Error(r, err)
	}
	if r, err := a.AppendBatchWithKey(t.Context(), many, bodies); err != nil || r.GetRepeatedEntries() != 1 {
		t.Error(r, err)
	}
	if got := g.Bodies(); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Error(got)
	}

	fill(t, c, window)
	_, err = a.AppendWithKey(t.Context(), one, []byte("a"))
	if !errors.Is(err, ledger.ErrWindowPassed) || !errors.Is(err, ledger.ErrAppendUnknown) {
		t.Errorf("a key that is too old: %v", err)
	}
	for _, bad := range []ledger.Key{"", "order-17", one[2:], one + " x"} {
		if _, err := a.AppendWithKey(t.Context(), bad, []byte("a")); errdefs.ClassOf(err) != errdefs.InvalidArgument {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

// TestAnIdleWriterSurvivesASilentLeader: other writers have filled the window since its last append.
func TestAnIdleWriterSurvivesASilentLeader(t *testing.T) {
	for _, way := range []string{"alone", "batch", "shared", "sender"} {
		t.Run(way, func(t *testing.T) {
			g := clienttest.StartLedger(t, 3)
			g.SetWindow(window)
			link := linkTo(t, g.Nodes[0].Addr())
			c := dial(t, g, ledger.Options{TryTimeout: 500 * time.Millisecond}, link.Addr(), g.Addrs()[1], g.Addrs()[2])
			if way == "shared" {
				ledger.Accompany(t, c, link.Addr())
			}
			write := writer(t, c, way)
			testkit.Must(t, write("first"))
			fill(t, dial(t, g, ledger.Options{}), 2*window)
			silence(link)
			g.Lead(1)
			ledger.Idle(c)
			testkit.Must(t, write("second"))
			if got := g.Bodies(); slices.Index(got, "second") != len(got)-1 {
				t.Error(got)
			}
		})
	}
}

// writer returns a function that appends in one of the client's ways.
func writer(t *testing.T, c *ledger.Client, way string) func(string) error {
	t.Helper()
	a := c.Appender(ledger.AppenderOptions{})
	switch way {
	case "batch":
		return func(body string) error {
			_, err := a.AppendBatch(t.Context(), [][]byte{[]byte(body)})
			return err
		}
	case "sender":
		s, ended := a.Sender(), make(chan error, 1)
		go func() { ended <- s.Run(t.Context()) }()
		t.Cleanup(func() { <-ended })
		return func(body string) error {
			ledger.Age(s)
			outcome := make(chan error, 1)
			if _, err := s.Send(t.Context(), []byte(body), func(o ledger.Outcome) { outcome <- o.Err }); err != nil {
				return err
			}
			return <-outcome
		}
	}
	return func(body string) error {
		_, err := a.Append(t.Context(), []byte(body))
		return err
	}
}
