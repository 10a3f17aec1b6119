package epoch

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func timedPair() timedConfig {
	c := timedGroup(2, 1)
	c.before.witness, c.after.witness = 1, 1
	return c
}

func (c timedConfig) withOtherWitness() timedConfig {
	c.after.witness = 2
	return c
}

func (c timedConfig) grown() timedConfig {
	c.after = settings{members: 0b111, required: 1, failover: true}
	return c
}

var pairFaults = slices.Concat(timedFaults,
	strings.Fields("witness-kill witness-pause witness-full witness-wipe witness-wipe cut cut alone alone deaf stop"))

func drawPair(r *rand.Rand) timedConfig {
	c := timedPair()
	plain := settings{members: 0b11, required: 1}
	switch r.IntN(10) {
	case 0:
		c.before = plain
	case 1:
		c.after = plain
	case 2:
		c = c.grown()
	case 3, 4:
		c = c.withOtherWitness()
	}
	c.fresh = r.IntN(16) == 0
	c.syncFlush = pick(r, 0, 0, -1, nodeSet(r.IntN(4)))
	c.priority[r.IntN(2)] = pick(r, 0, 1, 1, 1, 2)
	c.delay, c.loss, c.repeats = pick(r, 0, 0, 1, 2, 3), pick(r, 0, 0, 0, 5, 20), pick(r, 0, 30, 100)
	c.drift[0], c.drift[1] = pick(r, -20, 0, 0, 20), pick(r, -20, 0, 0, 20)
	return c
}

func drawPairWalk(seed uint64) (c timedConfig, trace []simAct) {
	r := rand.New(rand.NewPCG(seed, 0x7770))
	c = drawPair(r)
	c.seed = seed
	gap, faults := pick(r, 3, 8, 16, 30), pairFaults
	if r.IntN(2) == 0 { // a few kinds, which then meet often
		faults = []string{"isolate", pick(r, faults...), pick(r, faults...), pick(r, faults...)}
	}
	for ticks := 40 + r.IntN(160); ticks > 0; {
		a := simAct{a: r.IntN(2), b: r.IntN(8), c: r.IntN(gap)}
		switch kind := r.IntN(10); {
		case c.before != c.after && r.IntN(3) == 0:
			a.what = pick(r, "configure", "configure", "revert")
			a.a = pick(r, a.a, a.a, a.a, 2)
		case kind < 4:
			a.what = pick(r, "start", "resume", "free", "heal", "heal", "recover", "recover", "uncut", "witness-back")
			a.a = pick(r, a.a, everyNode)
		case kind < 9:
			a.what, a.a = pick(r, faults...), pick(r, a.a, theMaster)
		default: // a fault in the middle of an election
			trace = append(trace, simAct{what: pick(r, "alone", "kill", "pause"), a: theMaster},
				simAct{what: "await", b: r.IntN(tickSteps)})
			a.what, a.a = pick(r, faults...), pick(r, a.a, theCandidate)
			ticks -= 8
		}
		if a.what == "promote" && (!c.before.failover || !c.after.failover) {
			a.what = "wait" // a plain pair lets both nodes begin an epoch, and leaves the conflict to the operator
		}
		if a.what == "wipe" && c.before.members != c.after.members {
			a.what = "wait" // a node that leaves is a lost copy already
		}
		trace, ticks = append(trace, a), ticks-a.c-1
	}
	if r.IntN(4) == 0 {
		at := r.IntN(len(trace))
		trace = slices.Insert(trace, at, simAct{what: "witness-slow", b: 3 + r.IntN(12)})
	}
	return c, trace
}

// TestPairWalks plays random histories of a pair with a witness, also while it gets one, loses it, gets another one
// or grows to three nodes.
func TestPairWalks(t *testing.T) {
	t.Parallel()
	walks, count := timedWalks(), map[string]int{}
	for seed := *seedFlag; seed < *seedFlag+walks; seed++ {
		c, trace := drawPairWalk(seed)
		w := newWorld(allEnabled, c)
		if w.play(trace) != "" {
			t.Fatalf("seed %d: %s", seed, explain(allEnabled, c, trace))
		}
		for what, n := range w.count {
			count[what] += n
		}
	}
	for _, what := range []string{
		"change", "loses", "truncates", "alone", "waits again", "renewed", "witnessed", "promoted", "one node serves",
	} {
		if count[what] < int(walks/100) {
			t.Errorf("%q happened only %d times", what, count[what])
		}
	}
	t.Logf("%d walks: %v", walks, count)
}

var pairScenes = map[string]scene{
	"nothing":                     {timedPair(), "", 0, 3},
	"master killed":               {timedPair(), "kill 0", 1, 16},
	"master killed and back late": {timedPair(), "kill 0 0 30; start 0", 1, 16},
	"master back at once":         {timedPair(), "kill 0 0 4; start 0", 0, 12},
	"master stopped":              {timedPair(), "stop 0", 1, 8},
	"master paused":               {timedPair(), "pause 0 0 60; resume 0", 1, 16},
	"master cut off":              {timedPair(), "alone 0 0 60; recover 0", 1, 16},
	"master cannot receive":       {timedPair(), "deaf 0", 1, 20},
	"master lost as the slave returns": {
		timedPair(), "kill 1 0 12; start 1; burst-at-return 0 60 4; kill 0 0 30; measure; start 0", eitherMaster, 8,
	},
	"old node cut off as the pair grows": {
		timedPair().grown().instant(), "configure 2; configure 1 0 20; measure; demote 0; await; isolate 0", 1, 8,
	},
	"master's disk full":   {timedPair(), "full 0", 1, 34},
	"master's disk stalls": {timedPair(), "stall 0", 1, 30},
	"slave killed":         {timedPair(), "kill 1 0 60; start 1", 0, 12},
	"slave stopped":        {timedPair(), "stop 1 0 60; start 1", 0, 4},
	"slave paused":         {timedPair(), "pause 1 0 60; resume 1", 0, 12},
	"slave wiped":          {timedPair(), "burst 0 200 100; measure; wipe 1 0 100", 0, 14},
	"slave's disk full":    {timedPair(), "full 1 0 60; free 1", 0, 12},
	"link down":            {timedPair(), "isolate 0 0 60; heal 0", 0, 12},
	"link down, slave's clock fast": {
		timedPair().withFastSlave(), "isolate 0 0 60; heal 0", 0, 12,
	},
	"link flaps":                  {timedPair(), flaps("isolate 0 0"), 0, 12},
	"witness killed":              {timedPair(), "witness-kill 0 0 60", 0, 3},
	"witness wiped, then master":  {timedPair(), "witness-wipe 0 0 12; kill 0", 1, 16},
	"witness and master killed":   {timedPair(), "witness-kill 0; kill 0 0 40; measure; witness-back 0", 1, 16},
	"slave killed, then witness":  {timedPair(), "kill 1 0 20; measure; witness-kill 0 0 40", 0, 3},
	"master killed while alone":   {timedPair(), "kill 1 0 20; kill 0; start 1 0 60; measure; start 0", 0, 8},
	"master restarts while alone": {timedPair(), "kill 1 0 20; measure; restart 0", 0, 8},
	"master wiped while alone": {
		timedPair().withPriorities(0, 1),
		"kill 1 0 20; wipe 0; start 1 0 60; promote 1 0 20; measure; witness-wipe 0", 1, 16,
	},
	"witness rolled back while alone": {
		timedPair(), "kill 1 0 20; witness-roll-back 0 0 4; kill 0; start 1 0 60; measure; start 0", 0, 8,
	},
	"slave returns without the topics": {
		timedPair().withConfigSync(),
		"syncKill 1; kill 1 0 20; topic 0 0 20; start 1 0 30; kill 0 0 40; measure; start 0; syncStart 1", 0, 8,
	},
	"slave returns with the topics": {
		timedPair().withConfigSync(), "kill 1 0 20; topic 0 0 20; start 1 0 30; measure; kill 0", 1, 16,
	},
	"slave replaced at a new address": {
		timedPair(), "kill 1 0 20; burst 0 200; move 1; wipe 1; measure; restart 0", 0, 14,
	},
	"slave replaced by another node id": {
		timedPair().withMembers(0b101), "kill 1 0 20; burst 0 200; configure 2; measure; configure 0", 0, 14,
	},
	"master restarts before the new slave runs": {timedPair(), "kill 1 0 20; move 1; measure; restart 0", 0, 8},
	"slow witness, master killed":               {timedPair(), "witness-slow 0 5; kill 0", 1, 24},
	"very slow witness, master killed":          {timedPair(), "witness-slow 0 30; kill 0", 1, 60},
	"slow witness, slave killed":                {timedPair(), "witness-slow 0 5; kill 1", 0, 18},
	"slow witness, link down":                   {timedPair(), "witness-slow 0 12; isolate 0 0 60; heal 0", 0, 26},
	"witness replaced": {
		timedPair().withOtherWitness(), "stop 1; configure 1 0 20; demote 0 0 20; stop 0; configure 0 0 20; kill 1", 2, 16,
	},
}

func (c timedConfig) withFastSlave() timedConfig {
	c.drift[0], c.drift[1] = -20, 40
	return c
}

func TestPairScenes(t *testing.T) {
	t.Parallel()
	for name, s := range pairScenes {
		if v := s.check(allEnabled, min(sceneSeeds, 1+timedWalks()/100)); v != "" {
			t.Errorf("%s: %s", name, v)
		}
	}
}

// TestPairScenesFindMissingRules plays a scene of TestPairScenes without one rule.
func TestPairScenesFindMissingRules(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name          string
		rule          rule
		scene, breaks string
	}{
		{"CAUGHTUP", ruleCaughtUp, "master lost as the slave returns", "P2"},
		{"AGREEDPAIR", ruleAgreedPair, "old node cut off as the pair grows", "P2"},
		{"WITNESSWAITS", ruleWitnessWaits, "link down, slave's clock fast", "changes"},
		{"LEAVES", ruleSlaveStops, "slave stopped", "gap"},
	} {
		if v := pairScenes[tc.scene].check(disabledRules{tc.rule}, sceneSeeds); !strings.HasPrefix(v, tc.breaks) {
			t.Errorf("%q without %s does not break %s: %s", tc.scene, tc.name, tc.breaks, v)
		}
	}
}

// TestPairWalksFindMissingRules is TestTimedWalksFindMissingRules for the rules of a pair.
func TestPairWalksFindMissingRules(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		rule rule
		seed uint64
	}{
		{"SAVED", ruleSaved, 5},
		{"WAITFIRST", ruleWaitFirst, 161},
		{"EPOCH", ruleNewerEpoch, 175},
		{"NUMBER", ruleNumber, 1358},
		{"MEMBER", ruleMember, 2},
		{"COMPLETE", ruleComplete, 1646},
		{"SHRINK", ruleShrink, 27},
		{"FILEID", ruleRecordID, 342},
		{"EMPTY", ruleBothFirst, 1154},
		{"FLUSH", ruleFlushAlone, 72},
		{"OWNRECORD", ruleOwnRecord, 124},
		{"FRESHRECORD", ruleFreshRecord, 13486},
		{"BOTHKNOW", ruleBothKnow, 14034},
		{"BOTHNODES", ruleBothNodes, 96},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			for seed := tc.seed; seed < tc.seed+20_000; seed++ {
				c, trace := drawPairWalk(seed)
				if v := newWorld(disabledRules{tc.rule}, c).play(trace); losesData(v) {
					t.Logf("%s: seed %d: %s", tc.name, seed, v)
					return
				}
			}
			t.Error("no walk loses a message")
		})
	}
}

func losesData(violation string) bool {
	property, _, _ := strings.Cut(violation, ":")
	return slices.Contains([]string{"P2", "P3", "P6", "P7"}, property)
}
