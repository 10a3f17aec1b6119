package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

// appends are clients of the ledger that do not wait for each other: one begins every few milliseconds, whatever became of the
// ones before, and each goes on until it is acknowledged.
type appends struct {
	appender *ledger.Appender
	starter  rig.Load
	underWay errgroup.Group
	progress rig.Meter

	mu    sync.Mutex
	acked map[int]int64 // index of each acknowledged append, by number
}

const (
	appendEvery    = 4 * time.Millisecond
	appendsAtATime = 512
	// appendPatience is longer than the time in which containers are killed and started.
	appendPatience = 2 * patience
)

func startAppends(ctx context.Context, c *ledger.Client) *appends {
	a, next := &appends{appender: c.Appender(ledger.AppenderOptions{}), acked: map[int]int64{}}, 0
	a.underWay.SetLimit(appendsAtATime)
	a.progress.Reset()
	a.starter.Repeat(ctx, appendEvery, func(ctx context.Context) {
		next++
		n := next
		a.underWay.TryGo(func() error { return a.one(context.WithoutCancel(ctx), n) }) // unless all of them wait
	})
	return a
}

func (a *appends) one(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, appendPatience)
	defer cancel()
	r, err := a.appender.Append(ctx, appendBody(n))
	if err != nil {
		return fmt.Errorf("append %d was not acknowledged within %v: %w", n, appendPatience, err)
	}
	a.progress.Mark()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.acked[n] = r.GetIndex()
	return nil
}

func appendBody(n int) []byte { return fmt.Appendf(nil, "append %d %s", n, strings.Repeat("y", 100)) }

// numberOf is the number of an append's body.
func numberOf(body []byte) (int, error) {
	var n int
	if _, err := fmt.Sscanf(string(body), "append %d ", &n); err != nil {
		return 0, fmt.Errorf("a body that no client appended: %q", body)
	}
	return n, nil
}

// during lets the load run for a moment and says what came of it.
func (a *appends) during(ctx context.Context, what string) {
	must.Sleep(ctx, phase)
	p := a.progress.Reset()
	say("%-20s %d appended, longest wait for an acknowledgement %v", what+":", p.Events, p.Pause.Round(time.Millisecond))
}

// stop begins no more and waits for those under way.
func (a *appends) stop() {
	a.starter.Stop()
	must.Do(a.underWay.Wait())
}
