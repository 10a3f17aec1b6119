package epoch

import (
	"slices"
	"strings"
	"testing"
)

// In these scenes and walks the nodes see the end of a process. In the others they do not, as behind a TCP proxy.

func (c timedConfig) seeing() timedConfig {
	c.seesDeaths = true
	return c
}

// showEnd lets the peers see that the process ends. A clean stop is announced.
func (n *timedNode) showEnd(clean bool) {
	r := n.request()
	r.Stopping = true
	for _, p := range n.peers {
		if clean && n.reaches(p) {
			p.answer(r)
		}
		if !n.w.blocked[n.id][p.id] {
			p.seeDeath(n)
		}
	}
}

func (n *timedNode) seeDeath(of *timedNode) {
	if i := slices.Index(n.peers, of); i >= 0 && n.runs() && n.e.ShouldProbeForDeath(n.self(), i, n.now()) {
		n.e.ObserveDeath(i, n.now().Add(1)) // It comes after the heartbeats of this step.
		n.hurriesUntil = n.clock + 5*stepTime
		n.note("sees death")
	}
}

// reject is a firewall between a living node and some others, which then take each other for dead.
func (n *timedNode) reject(others int) {
	n.block(nodeSet(others), nodeSet(others))
	n.w.exempt = n.w.step
	for _, p := range n.peers {
		if !nodeSet(others).has(p.id) {
			continue
		}
		for _, ends := range [][2]*timedNode{{n, p}, {p, n}} {
			if ends[0].link == ends[1].id {
				ends[0].unlink()
			}
			ends[0].seeDeath(ends[1])
		}
	}
}

// look takes a master for dead that has ended, or that is cut off from the witness.
func (t *timedWitness) look(r WitnessRequest) {
	if t.AddressToProbe(t.now(), r) != "" && (!t.w.nodes[t.masterID].up || t.w.nodes[t.masterID].cutOff) {
		t.ObserveDeath(t.now())
	}
}

func TestScenesWithDeaths(t *testing.T) {
	t.Parallel()
	three, five, pair := three.seeing().instant(), five.seeing().instant(), timedPair().seeing().instant()
	crashLoop := strings.Repeat("kill 0 0 2; start 0 0 12;", 5)
	for name, s := range map[string]scene{
		"master killed":                 {three, "kill 0", 1, 5},
		"master and first slave killed": {five, "kill 0; kill 1", 1, 5},
		"master killed, a slave paused": {five, "pause 4; kill 0", 1, 7},
		"master killed in a pair":       {pair, "kill 0", 1, 5},
		"slave killed in a pair":        {pair, "kill 1", 0, 4},
		"master back before a vote":     {three, "restart 0", 0, 8},
		"master crashes in a loop":      {three.withPriorities(2, 1, 1), crashLoop, 1, 5},
		"a pair's master does so":       {pair.withPriorities(2, 1), crashLoop, 1, 5},
		"a voter has just started":      {three, "restart 2 0 1; kill 0 0 3; start 0", 0, 12},
		"master announces its stop":     {three, "quit 0 0 4; start 0", 0, 12},
		"a pair's master announces it":  {pair, "quit 0 0 4; start 0", 0, 12},
		"one slave rejected":            {three, "reject 0 2 60", 0, 3},
		"a pair's slave rejected":       {pair, "reject 0 2 60", 0, 4},
		"living master rejects all":     {three, "reject 0 6 60", 1, 5},
		"and its witness too":           {pair, "cut 0; reject 0 2 60", 1, 5},
		"all killed in turn":            {three, "kill 0 0 1; kill 1 0 1; kill 2 0 20; measure; start 9", eitherMaster, 20},
	} {
		if v := s.check(allEnabled, min(sceneSeeds, 5+timedWalks()/100)); v != "" {
			t.Errorf("%s: %s", name, v)
		}
	}
}

// TestWalksWithDeaths repeats walks of groups and of pairs, with true signs of death and with false ones.
func TestWalksWithDeaths(t *testing.T) {
	t.Parallel()
	signs := 0
	for seed := *seedFlag; seed < *seedFlag+timedWalks()/4; seed++ {
		for _, draw := range []func(uint64) (timedConfig, []simAct){drawWalk, drawPairWalk} {
			c, trace := draw(seed)
			for i, a := range trace {
				if a.what == "part" || a.what == "mute" {
					trace[i].what = "reject"
				}
			}
			w := newWorld(allEnabled, c.seeing())
			if w.play(trace) != "" {
				t.Fatalf("seed %d: %s", seed, explain(allEnabled, c.seeing(), trace))
			}
			signs += w.count["sees death"]
		}
	}
	if signs == 0 {
		t.Error("no node has seen a death")
	}
}
