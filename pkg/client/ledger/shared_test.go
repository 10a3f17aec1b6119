package ledger_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// TestAppendsShareAStream: each caller gets the index of its own entry, also where streams break and the leader
// changes, and each entry is stored once.
func TestAppendsShareAStream(t *testing.T) {
	const callers, each = 64, 10
	for name, faults := range map[string]bool{"in peace": false, "with faults": true} {
		t.Run(name, func(t *testing.T) {
			testkit.Leaks(t, testkit.LeakOptions{})
			g := clienttest.StartLedger(t, 3)
			c := dial(t, g, ledger.Options{Timeout: time.Minute})
			ledger.Accompany(t, c, g.Addrs()...)
			var appends atomic.Int32
			if faults {
				g.AfterAppend(func(*clienttest.LedgerNode, []byte) error {
					switch n := appends.Add(1); {
					case n%200 == 0:
						g.Lead(int(n/200) % 3)
						return errUnknown
					case n%70 == 0:
						return errUnknown // stored, and the answer is lost
					}
					return nil
				})
			}
			a := c.Appender(ledger.AppenderOptions{})
			var all sync.WaitGroup
			var mu sync.Mutex
			acked := map[int64]string{}
			for i := range callers {
				r := rand.New(rand.NewPCG(2, uint64(i)))
				all.Go(func() {
					for j := range each {
						body := fmt.Sprintf("%d-%d %s", i, j, strings.Repeat("x", r.IntN(300)))
						res, err := a.Append(t.Context(), []byte(body))
						if err != nil {
							t.Error(err)
							return
						}
						if res.GetTerm() == 0 {
							t.Errorf("%v has no term", res)
						}
						mu.Lock()
						acked[res.GetIndex()] = body
						mu.Unlock()
					}
				})
			}
			all.Wait()
			stored := g.Bodies()
			if len(stored) != callers*each || len(acked) != callers*each {
				t.Fatalf("%d entries, %d indexes for %d appends", len(stored), len(acked), callers*each)
			}
			for i, body := range stored {
				if acked[int64(i)] != body {
					t.Fatalf("index %d has %.20q, its caller appended %.20q", i, body, acked[int64(i)])
				}
			}
			shared := 0
			for _, n := range g.Nodes {
				shared += n.Calls("SharedAppend")
			}
			if shared < callers {
				t.Errorf("only %d of %d appends shared a stream", shared, callers*each)
			}
		})
	}
}

// TestASharedAppendHasTheOutcomeOfOneAlone: whatever a node says, or does not.
func TestASharedAppendHasTheOutcomeOfOneAlone(t *testing.T) {
	busy := errdefs.New(errdefs.ResourceExhausted, "APPENDS_FULL", "x").WithRetry(time.Millisecond)
	block := make(chan struct{})
	defer close(block)
	for name, tc := range map[string]struct {
		before func(try int32) error
		body   string
		o      ledger.AppenderOptions
		try    time.Duration // for one try; twice as much for all
		want   string
	}{
		"stored":                 {want: "0"},
		"empty":                  {body: "-", want: "INVALID"},
		"refused":                {before: func(int32) error { return errdefs.New(errdefs.PermissionDenied, "NO", "x") }, want: "NO"},
		"busy":                   {before: func(int32) error { return busy }, o: ledger.AppenderOptions{RetryFor: 100 * time.Millisecond}, want: "APPENDS_FULL"},
		"busy once":              {before: func(try int32) error { return map[bool]error{try < 3: busy}[true] }, want: "0"},
		"silent":                 {before: func(int32) error { <-block; return busy }, try: 500 * time.Millisecond, want: "APPEND_UNKNOWN"},
		"unknown, without a key": {before: func(int32) error { return errUnknown }, o: ledger.AppenderOptions{NoKey: true}, want: "APPEND_UNKNOWN"},
	} {
		t.Run(name, func(t *testing.T) {
			var got [2]string
			for i := range got {
				g := clienttest.StartLedger(t, 1)
				c, ctx := dial(t, g, ledger.Options{TryTimeout: tc.try}), t.Context()
				if tc.try > 0 {
					ctx = within(t, 2*tc.try)
				}
				if i == 1 {
					ledger.Accompany(t, c, g.Addrs()...)
				}
				var tries atomic.Int32
				if tc.before != nil {
					g.BeforeAppend(func(*clienttest.LedgerNode, []byte) error { return tc.before(tries.Add(1)) })
				}
				body := "x"
				if tc.body == "-" {
					body = ""
				}
				r, err := c.Appender(tc.o).Append(ctx, []byte(body))
				if (r == nil) == (err == nil) {
					t.Errorf("%v and %v", r, err)
				}
				got[i] = fmt.Sprint(r.GetIndex())
				if err != nil {
					got[i] = errdefs.ReasonOf(err)
				}
				got[i] += fmt.Sprint(", stored: ", len(g.Bodies()))
			}
			if got[0] != got[1] || !strings.HasPrefix(got[0], tc.want) {
				t.Errorf("alone:  %s\nshared: %s\nwant:   %s", got[0], got[1], tc.want)
			}
		})
	}
}

// TestAnAppendThatIsGivenUpDisturbsNoOther: it returns at once, and the others go on on the same stream.
func TestAnAppendThatIsGivenUpDisturbsNoOther(t *testing.T) {
	g := clienttest.StartLedger(t, 1)
	c := dial(t, g, ledger.Options{})
	ledger.Accompany(t, c, g.Addrs()...)
	taken, release := make(chan struct{}), make(chan struct{})
	g.BeforeAppend(func(_ *clienttest.LedgerNode, body []byte) error {
		if string(body) == "first" {
			close(taken)
			<-release
		}
		return nil
	})
	a := c.Appender(ledger.AppenderOptions{})
	ctx, cancel := context.WithCancel(t.Context())
	first, second := make(chan error, 1), make(chan error, 1)
	go func() { _, err := a.Append(ctx, []byte("first")); first <- err }()
	<-taken
	go func() { _, err := a.Append(t.Context(), []byte("second")); second <- err }()
	cancel()
	if err := <-first; !errors.Is(err, ledger.ErrAppendUnknown) || !errors.Is(err, context.Canceled) {
		t.Errorf("the cancelled one: %v", err)
	}
	close(release)
	if err := <-second; err != nil || !slices.Equal(g.Bodies(), []string{"first", "second"}) || g.Nodes[0].Calls("AppendStream") != 1 {
		t.Errorf("%v, %q on %d streams", err, g.Bodies(), g.Nodes[0].Calls("AppendStream"))
	}
}
