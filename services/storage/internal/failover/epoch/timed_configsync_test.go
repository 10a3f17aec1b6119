package epoch

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// With timedConfig.configSync each node has a config sync node beside it, which fails on its own.
//
//	P10  a master hands over for lack of one only when its own has not led for the timeout
//	P11  and only to a node whose tables have all changes that had time to reach it
//	P12  when the storages are well, a config sync node leads soon if one can, and then the master stays

const (
	syncTimeoutTicks = 24
	syncTimeout      = syncTimeoutTicks * tickSteps * stepTime
	// syncOpenTicks pass before a config sync node leads: it polls its peers.
	syncOpenTicks = 8
	// syncSettleTicks are more than a change needs to count as settled, with all clocks.
	syncSettleTicks = 16
)

// timedSync is a config sync node.
type timedSync struct {
	down    bool
	stuck   bool // it answers, and never leads
	process int64
	changes []int // the steps at which its tables were changed
	opening int   // step since which it could lead
	led     int   // the last step at which it led
}

func (c timedConfig) withConfigSync() timedConfig {
	c.configSync = true
	return c
}

func (s *timedSync) tables() TablesDigest {
	t := TablesDigest{ChangeCount: 1 + int64(len(s.changes))} // all nodes begin with the tables of a first leader
	for _, step := range s.changes {
		t.Checksum += uint64(step) * 0x9E3779B97F4A7C15
	}
	return t
}

func (n *timedNode) takesPuts() bool {
	return n.runs() && n.writable && n.clock >= n.drainEnd && n.e.CannotServeReason(n.self()) == ""
}

func (n *timedNode) syncLeads() bool {
	return n.takesPuts() && !n.sync.down && !n.sync.stuck && n.w.step-n.sync.opening >= syncOpenTicks*tickSteps
}

// runConfigSync is one tick of the config sync node, and a probe of it.
func (n *timedNode) runConfigSync() {
	s, w := &n.sync, n.w
	if !n.takesPuts() || s.down {
		s.opening = w.step
	}
	p := ConfigSyncProbe{Answered: true, ProcessID: s.process, CanLead: true, ServesConsumers: n.syncLeads()}
	if m := w.nodes[w.master]; p.ServesConsumers {
		s.led = w.step
	} else if p.FollowsLeader = !s.down && m.syncLeads() && n.reaches(m); p.FollowsLeader {
		s.changes = slices.Clone(m.sync.changes)
	}
	p.Tables = s.tables()
	if s.down {
		p = ConfigSyncProbe{}
	}
	if n.watch == nil {
		return
	}
	epoch := int64(0)
	if n.takesPuts() {
		epoch = n.lin.Epochs.Last().Epoch
	}
	n.watch.Observe(n.now(), epoch, p)
	if peers := n.e.DecideConfigSyncHandover(n.self()); n.failover && len(peers) > 0 {
		n.e.OnHandoverAttempt(n.self())
		n.relieve(peers)
	}
}

func (n *timedNode) relieve(peers []int) {
	w := n.w
	if s := n.sync; s.led > 0 && w.step-s.led < syncTimeoutTicks*tickSteps*3/4 { // its clock may run fast
		w.fail("P10: node %d hands over, and its config sync node has led %d steps ago", n.id, w.step-s.led)
	}
	for _, step := range n.sync.changes {
		settled := n.sync.led-step > syncSettleTicks*tickSteps && n.probedSince < step
		for _, i := range peers {
			if p := n.peers[i].sync; settled && len(p.changes) < len(n.sync.changes) && !slices.Contains(p.changes, step) {
				w.fail("P11: node %d hands over to node %d, whose tables lack a change", n.id, n.peers[i].id)
			}
		}
	}
	if n.askSuccessors(peers) {
		n.note("relieved")
	}
}

var syncEvents = map[string]func(n *timedNode, arg int){
	"syncKill":  func(n *timedNode, _ int) { n.sync.down = true }, // or it is frozen
	"syncThaw":  func(n *timedNode, _ int) { n.sync.down = false },
	"syncStick": func(n *timedNode, _ int) { n.sync.stuck = true },
	"syncStart": func(n *timedNode, _ int) {
		n.sync.down, n.sync.stuck, n.sync.opening = false, false, n.w.step
		n.sync.process++
	},
	"syncCrash": func(n *timedNode, _ int) { n.sync.process, n.sync.opening = n.sync.process+1, n.w.step },
	"topic": func(n *timedNode, _ int) {
		if n.syncLeads() {
			n.sync.changes = append(n.sync.changes, n.w.step)
		}
	},
}

// syncScene is a scene with config sync nodes, and the node that is master at its end.
type syncScene struct {
	scene
	master int
}

var syncThree = three.withConfigSync()

var syncScenes = map[string]syncScene{
	"master's dies":                 {scene{syncThree.withPriorities(1, 2), "wait 0 0 30; syncKill 0 0 30", 1, 6}, 1},
	"master's and a slave's die":    {scene{syncThree, "wait 0 0 30; syncKill 1; syncKill 0 0 30", 1, 6}, 2},
	"master's never leads":          {scene{syncThree, "wait 0 0 30; syncKill 2; syncStick 0 0 60", 1, 6}, 1},
	"master's crashes all the time": {scene{syncThree, strings.Repeat("syncKill 2; syncCrash 0 0 5;", 16), 1, 6}, 1},
	"master's restarts":             {scene{syncThree, "wait 0 0 30; syncKill 0 0 20; syncStart 0 0 60", 0, 3}, 0},
	"a slave's dies":                {scene{syncThree, "wait 0 0 30; syncKill 1 0 100", 0, 3}, 0},
	"all die":                       {scene{syncThree, "wait 0 0 30; syncKill 9 0 300", 0, 3}, 0},
	"all die, one is back":          {scene{syncThree, "wait 0 0 30; syncKill 9 0 60; syncStart 2 0 30", 1, 6}, 2},
	"all restart, the master's last": {
		scene{syncThree, "wait 0 0 30; syncKill 9 0 60; syncStart 1; syncStart 2 0 12; syncStart 0 0 60", 0, 3}, 0,
	},
	"none ever leads": {scene{syncThree.withPriorities(3, 2, 1), "wait 0 0 30; syncStick 9 0 600", 2, 6}, 2},
	"only an old table is back": {
		scene{syncThree, "wait 0 0 30; syncKill 1; topic 0 0 20; syncKill 9 0 30; syncStart 1 0 100", 0, 3}, 0,
	},
	"the only one has priority 0": {
		scene{syncThree.withPriorities(1, 1, 0), "wait 0 0 30; syncKill 1; syncKill 0 0 100", 0, 3}, 0,
	},
	"master killed":  {scene{syncThree.withPriorities(1, 9, 1), "syncKill 1 0 4; kill 0", 1, 16}, 2},
	"master stopped": {scene{syncThree.withPriorities(1, 9, 1), "syncKill 1 0 4; stop 0", 1, 6}, 2},
	"master demoted": {scene{syncThree.withPriorities(1, 9, 1), "syncKill 1 0 4; demote 0", 1, 6}, 2},
}

func (s syncScene) check(rules disabledRules, seeds uint64) string {
	return s.scene.check(rules, seeds, func(w *world) {
		if w.master != s.master {
			w.fail("master: node %d, want %d", w.master, s.master)
		}
	})
}

func TestConfigSyncScenes(t *testing.T) {
	t.Parallel()
	for name, s := range syncScenes {
		if v := s.check(allEnabled, min(sceneSeeds, 1+timedWalks()/200)); v != "" {
			t.Errorf("%s: %s", name, v)
		}
	}
}

func TestConfigSyncScenesFindMissingRules(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		rule          rule
		scene, breaks string
	}{
		{ruleSyncFirst, "master killed", "master changes"},
		{ruleSyncFirst, "master stopped", "master changes"},
		{ruleSyncSteady, "all restart, the master's last", "changes"},
		{ruleSyncFutile, "none ever leads", "changes"},
		{ruleSyncTables, "only an old table is back", "P11"},
	} {
		v := syncScenes[tc.scene].check(disabledRules{tc.rule}, 1)
		if broken, _, found := strings.Cut(v, ":"); !found || !strings.Contains(tc.breaks, broken) {
			t.Errorf("%q without rule %x breaks none of %q: %s", tc.scene, tc.rule, tc.breaks, v)
		}
	}
}

// drawSyncWalk mixes faults of config sync nodes into a walk.
func drawSyncWalk(seed uint64) (c timedConfig, trace []simAct) {
	c, walk := drawWalk(seed)
	r := rand.New(rand.NewPCG(seed, 0x5c))
	c = c.withConfigSync()
	events := strings.Fields("syncKill syncKill syncKill syncStick syncCrash syncStart syncThaw topic topic")
	for _, a := range walk {
		trace = append(trace, a)
		if a.what != "await" && r.IntN(2) == 0 {
			node := pick(r, r.IntN(3), theMaster, theMaster, everyNode)
			trace = append(trace, simAct{what: pick(r, events...), a: node, c: pick(r, 0, 3, 20, 40)})
		}
	}
	return c, trace
}

// keepConfigSync checks P12 in a group that has settled.
func (w *world) keepConfigSync() {
	if w.violation != "" {
		return
	}
	w.run(10 * syncTimeoutTicks) // each of five nodes may try to lead
	m, changes := w.nodes[w.master], w.count["change"]
	can := func(n *timedNode) bool {
		s := n.sync
		return n.watch != nil && n.watch.leaderlessEpochCount < 2 && !n.watch.failedToLead && !s.down && !s.stuck &&
			w.priority[n.id] > 0 && len(s.changes) >= len(m.sync.changes) &&
			s.tables().covers(m.watch.Status().SettledTables)
	}
	switch {
	case m.syncLeads():
		w.count["config sync leads"]++
		w.run(3 * syncTimeoutTicks)
		if w.count["change"] != changes {
			w.fail("P12: the master changes while its config sync node leads")
		}
	case m.watch != nil && m.watch.Status().LeaderlessEpoch > 0 && slices.ContainsFunc(m.peers, can):
		w.run(4)
		if w.count["change"] == changes {
			w.fail("P12: no config sync node leads, and that of a slave could")
		}
	}
}

func TestConfigSyncWalks(t *testing.T) {
	t.Parallel()
	walks, count := timedWalks()/5, map[string]int{}
	for seed := *seedFlag; seed < *seedFlag+walks; seed++ {
		c, trace := drawSyncWalk(seed)
		w := newWorld(allEnabled, c)
		if w.play(trace) != "" {
			t.Fatalf("seed %d: %s", seed, explain(allEnabled, c, trace))
		}
		for _, what := range []string{"relieved", "config sync leads"} {
			count[what] += w.count[what]
		}
	}
	for what, n := range count {
		if n < int(walks/10) {
			t.Errorf("%q happened only %d times", what, n)
		}
	}
	t.Logf("%d walks: %v", walks, count)
}

// Config sync nodes that crash whenever they begin to lead look well as slaves.
func TestSyncWatchWaitsLongerAfterEachFailure(t *testing.T) {
	t.Parallel()
	w, now := NewConfigSyncWatch(10*time.Second), time.Now()
	until := func(epoch int64, p ConfigSyncProbe, done func(ConfigSyncStatus) bool) time.Duration {
		began := now
		for w.Observe(now, epoch, p); !done(w.Status()); w.Observe(now, epoch, p) {
			now = now.Add(time.Second)
		}
		return now.Sub(began)
	}
	steady := func(s ConfigSyncStatus) bool { return s.State == SyncSteady }
	for i, want := range []time.Duration{10, 20, 40, 80} {
		epoch := int64(i + 1)
		until(epoch, ConfigSyncProbe{}, func(s ConfigSyncStatus) bool { return s.LeaderlessEpoch == epoch })
		restarted := ConfigSyncProbe{Answered: true, CanLead: true, ProcessID: epoch}
		if got := until(0, restarted, steady); got != want*time.Second {
			t.Errorf("steady %v after failure %d, want %v", got, epoch, want*time.Second)
		}
	}
	following := ConfigSyncProbe{Answered: true, CanLead: true, FollowsLeader: true}
	if got := until(0, following, steady); got != 10*time.Second {
		t.Errorf("steady after %v with a leader to follow", got)
	}
}
