package node_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

const (
	missedEntries = 200 // They fill several files.
	missedSize    = 1000
	throttlePoint = 50 * missedSize
)

// catchingUp runs a test from the moment at which follower b, which has missed entries, gets the first of them.
func catchingUp(t *testing.T, quota int64, test func(*testing.T, *tracedGroup)) {
	t.Helper()
	recorder := &spantest.Recorder{}
	bubble(t, 3, func(o *node.Options) {
		o.Tracer = recorder.Provider(string(o.Core.ID)).Tracer("test")
		o.Core.ThrottlePoint, o.Core.NewQuota = throttlePoint, node.PushQuota(quota)
	}, func(t *testing.T, c *cluster) {
		shared := c.put("first")
		c.settle(shared)
		g := &tracedGroup{cluster: c, first: c.leader(), recorder: recorder}
		followers := slices.DeleteFunc(c.all(), func(m *member) bool { return m == g.first })
		g.a, g.b = followers[0], followers[1]
		c.isolate(g.b.id, true)
		c.put(slices.Repeat([]string{strings.Repeat("x", missedSize-entry.HeaderSize)}, missedEntries)...)
		pass(3 * time.Second)
		c.isolate(g.b.id, false)
		c.settle(shared + 1)
		test(t, g)
	})
}

func TestAFollowerGetsItsQuotaUpToTheThrottlePoint(t *testing.T) {
	const perSecond, seconds = 30, 5 // entries
	catchingUp(t, perSecond*missedSize, func(t *testing.T, g *tracedGroup) {
		pass(time.Millisecond)
		before := g.b.log.Last()
		for range 4 {
			g.put("live")
			pass(time.Second)
		}
		if got := g.b.log.Last() - before; got < 4*perSecond-3 || got > 4*perSecond+3 {
			t.Errorf("%d entries in 4 s, want %d a second", got, perSecond)
		}
		span := g.match(g.collect(), "follower returns\n catch up | tandem.quota.held_ms=*").Named("catch up")[0]
		held, _ := strconv.Atoi(span.Attributes["tandem.quota.held_ms"])
		if held < seconds*950 || held > seconds*1050 || span.Duration().Milliseconds() != int64(held) {
			t.Errorf("held back for %d ms of %v, want %d s", held, span.Duration(), seconds)
		}
	})
}

func TestAnEntryAboveTheQuotaCausesNoTimeout(t *testing.T) {
	catchingUp(t, missedSize/12, func(t *testing.T, g *tracedGroup) { // One entry takes longer than any timeout.
		before, soft := g.b.log.Last(), g.b.node.Soft()
		pass(18 * time.Second)
		if got := g.b.log.Last() - before; got != 1 {
			t.Errorf("%d entries in 18 s, want 1", got)
		}
		if now := g.b.node.Soft(); now.Term != soft.Term || now.Leader != g.first.id {
			t.Errorf("the follower has lost its leader: %+v", now)
		}
		if kept := g.first.node.Purgeable().Copied; kept != g.b.log.Last() {
			t.Errorf("the leader may purge up to %d, and the follower has %d", kept, g.b.log.Last())
		}
		if ended := g.recorder.Spans().Named("catch up"); len(ended) > 0 {
			t.Errorf("the trace has given up: %s", ended[0].Details())
		}
	})
}

func TestTheQuotaEndsForAFollowerThatIsNeeded(t *testing.T) {
	for name, need := range map[string]func(*tracedGroup){
		"the other follower dies in an idle group": func(g *tracedGroup) { g.a.crash() },
		"the other follower dies before an append": func(g *tracedGroup) {
			g.a.crash()
			g.put("waits")
		},
		"the other follower answers only heartbeats": func(g *tracedGroup) {
			g.lose(func(m *raft.Message) bool { return m.To == g.a.id && m.Type == raft.Append })
			g.put("waits")
		},
		"a transfer waits for it": func(g *tracedGroup) {
			if err := g.first.node.Transfer(g.t.Context(), g.b.id); err != nil {
				g.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			catchingUp(t, 1, func(t *testing.T, g *tracedGroup) {
				pass(2 * time.Second)
				if got := g.b.log.Last(); got > 2 {
					t.Fatalf("the follower has entry %d already", got)
				}
				deadline := time.Now().Add(1100 * time.Millisecond)
				need(g)
				err := g.b.node.Committed().WaitUntil(t.Context(), missedEntries+1, deadline)
				if err != nil || time.Now().After(deadline) {
					t.Errorf("the follower has not caught up within an election timeout: %v", err)
				}
			})
		})
	}
}
