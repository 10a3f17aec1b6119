package epoch

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// drawBacklogWalk is a history in which the disks lag far behind, the master changes again and again, and nodes lose
// their power in the first moments of each epoch.
func drawBacklogWalk(seed uint64) (c timedConfig, trace []simAct) {
	r := rand.New(rand.NewPCG(seed, 0x6261))
	c, nodes := drawTimedConfig(r)
	if seed%3 == 0 {
		c, nodes = drawPair(r), 2
	}
	c.seed, c.before, c.fresh = seed, c.after, false
	if !c.before.failover || c.before.members != 1<<nodes-1 {
		c.before = timedGroup(3, 1).before
		c.after, nodes = c.before, 3
	}
	do := func(what string, node, arg, ticks int) { trace = append(trace, simAct{what, node, arg, ticks}) }
	do("wait", 0, 0, r.IntN(8))
	do("backlog", pick(r, everyNode, everyNode, r.IntN(nodes)), 0, 4)
	for range 1 + r.IntN(4) {
		do(pick(r, "wait", "isolate", "pause", "kill"), r.IntN(nodes), 0, 0) // This node lacks the burst.
		do("burst", theMaster, 5+r.IntN(40), r.IntN(16))
		do(pick(r, "wait", "recover", "recover"), everyNode, 0, r.IntN(3))
		do(pick(r, "kill", "power", "stop", "demote", "isolate", "wipe"), theMaster, 0, 0)
		do("await-epoch", 0, r.IntN(3*tickSteps), 0)
		do("power", pick(r, theMaster, theMaster, theMaster, r.IntN(nodes), everyNode), 0, r.IntN(3))
		do(pick(r, "wait", "wait", "power", "isolate"), r.IntN(nodes), 0, 0)
		do("start", pick(r, theMaster, everyNode), 0, r.IntN(24))
		do("recover", everyNode, 0, 8+r.IntN(40))
	}
	return c, trace
}

// playBacklog also demands that no node takes the loss of unflushed records for a missing log, which only an operator
// could overrule.
func (w *world) playBacklog(trace []simAct) string {
	for _, a := range trace {
		w.apply(a)
		for _, n := range w.nodes {
			if a.what == "power" && n.lin.DurableEnd > n.end() {
				w.fail("P11: node %d has called %d bytes durable, and has %d", n.id, n.lin.DurableEnd, n.end())
			}
		}
	}
	return w.play(nil)
}

func TestWalksWithLossesOfPowerAfterUnflushedElections(t *testing.T) {
	t.Parallel()
	walks, count := timedWalks(), map[string]int{}
	for seed := *seedFlag; seed < *seedFlag+walks; seed++ {
		c, trace := drawBacklogWalk(seed)
		w := newWorld(allEnabled, c)
		if v := w.playBacklog(trace); v != "" {
			t.Fatalf("seed %d: %s\n%s", seed, v, explain(allEnabled, c, trace))
		}
		for what, n := range w.count {
			count[what] += n
		}
	}
	for _, what := range []string{"unflushed epoch", "falls short of its epoch"} {
		if count[what] < int(walks/5) {
			t.Errorf("%q happened only %d times", what, count[what])
		}
	}
	t.Logf("%d walks: %v", walks, count)
}

// TestBacklogWalksFindMissingRules shows that these walks see the rules on which an election without a flush relies.
func TestBacklogWalksFindMissingRules(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		rule   rule
		breaks string
		seed   uint64
	}{
		{"FLUSHFIRST", ruleFlushFirst, "P2", 126},
		{"ONLYFLUSHED", ruleOnlyFlushed, "P11", 2},
		{"REACHED", ruleReached, "P2", 11},
		{"COMPLETE", ruleComplete, "P2", 9},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			for seed := tc.seed; seed < tc.seed+20_000; seed++ {
				c, trace := drawBacklogWalk(seed)
				if v := newWorld(disabledRules{tc.rule}, c).playBacklog(trace); strings.HasPrefix(v, tc.breaks+":") {
					t.Logf("seed %d: %s", seed, v)
					return
				}
			}
			t.Errorf("no walk breaks %s", tc.breaks)
		})
	}
}

func TestWhoFlushesBeforeAnEpoch(t *testing.T) {
	elected := func(change func(*LeadFacts)) bool {
		s := LeadFacts{
			Lineage: Lineage{Epochs: epochs.History{entryOf(1, 100, 1)}, DurableEnd: 100, GroupAcks: RequiredAcks{Min: 1, Max: 1}},
			End:     500, SyncMaster: true, NumNodes: 3, RequiredSlaves: 1, ProposedEpoch: keyOf(2, 2),
			Peers: []PeerState{{NodeID: 1, Complete: true, GavePromise: true}},
		}
		change(&s)
		return allEnabled.leadNowDecision(s, true).FlushesFirst
	}
	if elected(func(*LeadFacts) {}) {
		t.Error("a node that a quorum has elected flushes first")
	}
	for name, change := range map[string]func(*LeadFacts){
		"with SYNC_FLUSH":           func(s *LeadFacts) { s.Lineage.SyncFlush = true },
		"elected by the witness":    func(s *LeadFacts) { s.WitnessElects = true },
		"forced":                    func(s *LeadFacts) { s.Force = true },
		"async":                     func(s *LeadFacts) { s.SyncMaster = false },
		"without peers":             func(s *LeadFacts) { s.NumNodes, s.Peers = 1, nil },
		"without a complete quorum": func(s *LeadFacts) { s.Peers[0].Complete = false },
		"in the first epoch":        func(s *LeadFacts) { s.Lineage.Epochs = nil },
		"short of the first epoch":  func(s *LeadFacts) { s.Lineage.DurableEnd = 99 },
	} {
		if !elected(change) {
			t.Errorf("a master %s does not flush first", name)
		}
	}
}
