package epoch

import (
	"slices"
	"strings"
	"testing"
)

// missingEvents take away the log of a node, or its end, and leave the lineage, as a disk does that is not mounted.
// What was flushed counts as lost only once the group has gone on without it.
var missingEvents = map[string]func(n *timedNode, arg int){
	"unmount": func(n *timedNode, half int) {
		if n.aside != nil || n.lin.Role == RoleUnset {
			return
		}
		n.loseFrom(n.synced)
		n.lin.DurableEnd, n.aside = max(n.lin.DurableEnd, n.end()), slices.Clone(n.log)
		n.synced = n.synced / 2 * (half % 2)
		n.log = n.log[:n.synced]
		n.start()
	},
	"remount": func(n *timedNode, _ int) {
		if n.aside != nil {
			n.stop(false)
			n.log, n.synced, n.aside = n.aside, len(n.aside), nil
			n.start()
		}
	},
}

// giveUpAside is called when the node follows or leads with the log that it has.
func (n *timedNode) giveUpAside() {
	for _, id := range n.aside[min(len(n.aside), len(n.log)):] {
		n.w.records[id].lost++
	}
	n.aside = nil
}

// flushFirst saves whether the master of a pair confirms only what it has flushed.
func (n *timedNode) flushFirst(on bool) {
	on = on && n.w.rules.enabled(ruleFlushAlone)
	if on {
		n.synced = len(n.log)
	}
	n.lin.SyncFlush = on || n.w.syncFlush.has(n.id)
}

// limited returns how many of the records that the slave has confirmed count.
func (n *timedNode) limited(acked int) int {
	if n.lin.SyncFlush {
		return min(acked, n.synced)
	}
	return acked
}

// checkSuccession checks P10 for the epoch that the node is about to begin.
func (n *timedNode) checkSuccession(d LeadDecision) {
	s := SuccessionOf(Takeover{Lineage: n.lin, Failover: n.failover, HasAllConfirmed: d.HasAllConfirmed})
	if !s.Lossless {
		n.note("in doubt")
		return
	}
	checked := n.w.rules == allEnabled && n.w.before == n.w.after
	for id, r := range n.w.records {
		if r.epoch == s.PreviousEpoch && checked && (r.at >= len(n.log) || n.log[r.at] != id) {
			n.w.fail("P10: node %d calls a log complete that lacks record %d", n.id, r.at)
		}
	}
}

func TestOnlyALogThatMayLackMessagesIsInDoubt(t *testing.T) {
	t.Parallel()
	flushing := timedPair()
	flushing.syncFlush = -1
	for name, tc := range map[string]struct {
		c      timedConfig
		trace  string
		doubts int
	}{
		"pair loses power":           {timedPair(), "power 9 0 4; start 9", 1},
		"three nodes lose power":     {three, "power 9 0 4; start 9", 1},
		"two of three lose power":    {three, "power 0; power 1 0 4; start 9", 1},
		"three of five lose power":   {timedGroup(5, 2), "power 0; power 1; power 2 0 4; start 9", 1},
		"two of five lose power":     {timedGroup(5, 2), "power 0; power 1 0 4; start 9", 0},
		"three nodes are killed":     {three, "kill 9 0 4; start 9", 0},
		"master of a pair reboots":   {timedPair(), "witness-kill 0; power 0 0 4; start 0", 0},
		"master of a pair is wiped":  {timedPair(), "wipe 0", 0},
		"lone master reboots":        {timedPair(), "kill 1 0 20; power 0 0 4; start 0", 0},
		"pair that flushes, reboots": {flushing, "power 9 0 4; start 9", 0},
	} {
		w := newWorld(allEnabled, tc.c)
		for _, a := range parseTrace("wait 0 0 10; " + tc.trace + "; wait 0 0 60") {
			w.apply(a)
		}
		if w.violation != "" || w.count["epoch"] != 1 || w.count["in doubt"] != tc.doubts {
			t.Errorf("%s: %s %v", name, w.violation, w.count)
		}
	}
}

func TestAGroupWaitsForAMissingLog(t *testing.T) {
	t.Parallel()
	const alone, behind = "kill 1 0 30; ", "kill 2 0 60; kill 1; "
	for name, tc := range map[string]struct {
		c                  timedConfig
		trace, reason, why string
	}{
		"lone master without its log": {
			timedPair(), alone + "unmount 0; start 1", ReasonOneCopy, "node 0 has confirmed messages alone, and now lacks",
		},
		"lone master with half of it": {timedPair(), alone + "unmount 0 1; start 1", ReasonOneCopy, "now lacks its log"},
		"and the witness is away": {
			timedPair(), alone + "witness-kill 0; unmount 0; start 1", ReasonOneCopy, "only the witness knows",
		},
		"and the witness is empty": {
			timedPair(), alone + "unmount 0; witness-wipe 0; start 1", ReasonOneCopy, "may have confirmed messages alone",
		},
		"empty folder, and the witness is away": {
			timedPair(), alone + "witness-kill 0; wipe 0; start 1", ReasonOneCopy, "only the witness knows",
		},
		"an empty node with another id": {
			timedPair().withMembers(0b110), alone + "kill 0; configure 2; configure 1", ReasonOneCopy, "node 2 in its place",
		},
		"both copies of three": {three, behind + "unmount 0; unmount 1; start 2", ReasonLogLost, "was durable up to"},
		"three copies of five": {
			timedGroup(5, 2), "kill 4; kill 3 0 60; kill 9; unmount 0 1; unmount 1; unmount 2; start 9",
			ReasonLogLost, "was durable up to",
		},
	} {
		w := newWorld(allEnabled, tc.c)
		for _, a := range parseTrace("wait 0 0 10; " + tc.trace + "; wait 0 0 60") {
			w.apply(a)
		}
		n := w.nodes[len(w.nodes)-1]
		r := n.e.Readiness(n.self())
		if w.count["epoch"] > 0 || r.NotReadyReason != tc.reason || !strings.Contains(r.NotReadyRemedy, tc.why) {
			t.Errorf("%s: %d epochs begin; the status says %s: %s", name, w.count["epoch"], r.NotReadyReason, r.NotReadyRemedy)
		}
		if w.before == w.after { // else the node with the log does not return
			w.settle()
		}
		if w.violation != "" {
			t.Errorf("%s: %s", name, w.violation)
		}
	}
}

func TestScenesOfLostLogsAndPower(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]scene{
		"lone master reboots":       {timedPair(), "kill 1 0 20; power 0; measure; start 0", 0, 8},
		"lone master reboots twice": {timedPair(), "kill 1 0 20; power 0; start 0; power 0; measure; start 0", 0, 8},
		"lone successor reboots":    {timedPair(), "kill 0 0 30; power 1; measure; start 1", 1, 8},
		"master's log is missing":   {timedPair(), "wait 0 0 40; unmount 0", 1, 24},
		"slave's log is missing":    {timedPair(), "wait 0 0 40; kill 0; unmount 1; measure; start 0", 0, 14},
		"one of three is missing":   {three, "wait 0 0 40; unmount 0", 1, 24},
	} {
		if v := s.check(allEnabled, min(sceneSeeds, 1+timedWalks()/100)); v != "" {
			t.Errorf("%s: %s", name, v)
		}
	}
}

// walkWithMissingLogs is a random history in which nodes lose their log in place of their folder, and some in place of
// a kill.
func walkWithMissingLogs(seed uint64) (c timedConfig, trace []simAct) {
	if c, trace = drawPairWalk(seed); seed%3 == 0 {
		c, trace = drawWalk(seed)
	}
	c.after = c.before
	for i, a := range trace {
		if a.what == "wipe" || a.what == "kill" && a.c%2 == 0 {
			trace[i].what = "unmount"
		}
	}
	return c, trace
}

func TestWalksWithMissingLogs(t *testing.T) {
	t.Parallel()
	for seed := *seedFlag; seed < *seedFlag+timedWalks(); seed++ {
		if c, trace := walkWithMissingLogs(seed); c.before.failover && newWorld(allEnabled, c).play(trace) != "" {
			t.Fatalf("seed %d: %s", seed, explain(allEnabled, c, trace))
		}
	}
}
