package mastership_test

import (
	"context"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

func TestAYoungEpochEndsAfterItsCoordinatorHasStarted(t *testing.T) {
	stop := func(ctx context.Context, c *cluster) { c.nodes[2].m.PrepareStop(ctx) }
	demote := func(ctx context.Context, c *cluster) { _, _ = c.nodes[2].m.Demote(ctx) }
	promote := func(ctx context.Context, c *cluster) { _, _ = c.nodes[1].m.Promote(ctx, false) }
	for name, tc := range map[string]struct {
		end                    func(context.Context, *cluster)
		starts, deadline, want time.Duration
	}{
		"a stop":                            {stop, time.Second, time.Minute, time.Second},
		"a demotion":                        {demote, time.Second, time.Minute, time.Second},
		"a promotion":                       {promote, time.Second, time.Minute, time.Second},
		"a promotion without a coordinator": {promote, time.Hour, time.Minute, 3 * time.Second},
		"a short stop without one":          {stop, time.Hour, 2 * time.Second, time.Second},
	} {
		bubble(t, func(t *testing.T) {
			var began time.Time
			c := electing(t, 3, func(c *cluster) {
				c.nodes[2].o.AwaitCoordinator = func(ctx context.Context, _ int64) {
					backoff.Sleep(ctx, tc.starts-time.Since(began))
					if !c.nodes[2].isWritable() {
						t.Errorf("%s: puts are refused during the wait", name)
					}
				}
			})
			if _, err := c.nodes[2].m.Promote(t.Context(), false); err != nil {
				t.Fatal(err)
			}
			began = time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), tc.deadline)
			defer cancel()
			tc.end(ctx, c)
			if master, took := c.served(), time.Since(began); master == c.nodes[2] || took.Truncate(time.Second) != tc.want {
				t.Errorf("%s: node %d is master after %v, want another than 2 after %v", name, master.o.NodeID, took, tc.want)
			}
		})
	}
}

func TestAPlannedChangeWaitsForTheEndOfABurst(t *testing.T) {
	for lasts, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: 2 * time.Second} {
		bubble(t, func(t *testing.T) {
			c := electing(t, 3, func(c *cluster) {
				c.nodes[0].o.AwaitWaitingPuts = func(ctx context.Context) {
					if backoff.Sleep(ctx, lasts); !c.nodes[0].isWritable() {
						t.Error("puts are refused during the wait")
					}
				}
			})
			began := time.Now()
			_, err := c.nodes[1].m.Promote(t.Context(), false)
			if took := time.Since(began); err != nil || took.Truncate(time.Second) != want {
				t.Errorf("with a burst of %v, the promotion ends after %v with %v", lasts, took, err)
			}
		})
	}
}

func TestASlaveTakesOverWithAPeerThatHasJustReturned(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 5, func(c *cluster) {
			for _, n := range c.nodes[2:] {
				n.o.ElectionPriority = 0
			}
		})
		each("234", (*node).kill)(c)
		wait(timeout + time.Millisecond)
		each("234", (*node).start)(c)
		if d, err := c.nodes[0].m.Demote(t.Context()); err != nil || d.Successor != "1" {
			t.Errorf("node 1 has not taken over: %+v, %v", d, err)
		}
	})
}

func TestOnlyAnUnplannedChangeWarnsOfALostMaster(t *testing.T) {
	for name, change := range map[string]func(context.Context, *cluster){
		"a promotion": func(ctx context.Context, c *cluster) { _, _ = c.nodes[1].m.Promote(ctx, false) },
		"a demotion":  func(ctx context.Context, c *cluster) { _, _ = c.nodes[0].m.Demote(ctx) },
		"a crash":     func(_ context.Context, c *cluster) { c.nodes[0].kill() },
	} {
		bubble(t, func(t *testing.T) {
			planned := name != "a crash"
			c := electing(t, 3, func(c *cluster) {
				// Both slaves see the master step down before they have promised the next epoch.
				c.nodes[1].promiseTakes, c.nodes[2].o.ElectionPriority = 900*time.Millisecond, 0
				c.nodes[1].lostPromise = func(addr string, number int64) bool { return planned && addr == "2" && number > 0 }
			})
			change(t.Context(), c)
			if master, n := c.served(), c.lossWarnings.Load(); master != c.nodes[1] || (n == 0) != planned {
				t.Errorf("%s: node %d is master after %d warnings", name, master.o.NodeID, n)
			}
		})
	}
}
