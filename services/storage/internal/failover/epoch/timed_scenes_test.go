package epoch

import (
	"fmt"
	"strings"
	"testing"
)

// sceneSeeds is the most runs of a scene.
const sceneSeeds = 500

// eitherMaster stands for the changes of a scene whose timing decides whether the slave may take over.
const eitherMaster = -1

// scene is one disturbance of a healthy group whose master is node 0.
type scene struct {
	c     timedConfig
	trace string
	// changes of the master, and the most ticks between two confirmed puts. The timeout is 8 ticks.
	changes, gap int
}

func (c timedConfig) withPriorities(p ...int) timedConfig {
	copy(c.priority[:], p)
	return c
}

func (c timedConfig) withMembers(after nodeSet) timedConfig {
	c.after.members = after
	return c
}

// instant has messages arrive at once: after the event "await" a candidate has its promises and has not decided yet.
func (c timedConfig) instant() timedConfig {
	c.delay = 0
	return c
}

var three, five = timedGroup(3, 1), timedGroup(5, 2)

func flaps(event string) string { return strings.Repeat(event+" 12; heal 9 0 12;", 5) }

var scenes = map[string]scene{
	"nothing":                           {three, "", 0, 3},
	"master killed":                     {three, "kill 0", 1, 16},
	"master killed, first slave behind": {three, "full 1; burst 0 20 7; kill 0; free 1", 1, 22},
	"master killed, best log priority 0": {
		five.withPriorities(1, 1, 1, 0, 0), "full 1; full 2; burst 0 70 35; kill 0; free 9", 1, 50,
	},
	"master and slave killed": {five, "kill 0; kill 2", 1, 16},
	"master back at once":     {three, "kill 0 0 4; start 0", 0, 12},
	"master back late":        {three, "kill 0 0 30; start 0", 1, 16},
	"master stopped":          {three, "stop 0", 1, 6},
	"master demoted":          {three, "demote 0", 1, 6},
	"master paused briefly":   {three, "pause 0 0 5; resume 0", 0, 8},
	"master paused":           {three, "pause 0 0 60; resume 0", 1, 16},
	"master paused, slave killed": {
		five.withPriorities(1, 1, 1, 0), "part 4 14; pause 0 0 20; heal 4 0 20; kill 3", 1, 16,
	},
	"master suspended":           {three, "suspend 0 0 60; resume 0", 1, 16},
	"master isolated briefly":    {three, "isolate 0 0 4; heal 0", 0, 10},
	"master isolated":            {three, "isolate 0 0 60; heal 0", 1, 16},
	"master cannot send":         {three, "mute 0 7", 1, 16},
	"master cannot receive":      {three, "deafen 0 7", 1, 16},
	"master reaches too few":     {five, "kill 4; part 0 12", 1, 36},
	"master's disk full":         {three, "full 0", 1, 25},
	"master's disk full briefly": {three, "full 0 0 6; free 0", 0, 9},
	"master's disk stalls":       {three, "stall 0", 1, 25},
	"master's links flap":        {three, flaps("isolate 0 0"), 1, 16},
	"slave killed":               {three, "kill 1 0 60; start 1", 0, 3},
	"slave wiped":                {three, "wipe 1", 0, 3},
	"slave paused":               {three, "pause 1 0 60; resume 1", 0, 3},
	"slave suspended":            {three, "suspend 1 0 60; resume 1", 0, 3},
	"slave isolated":             {three, "isolate 1 0 60; heal 1", 0, 3},
	"slave parted from master":   {three, "part 1 1", 0, 3},
	"slaves' disks full":         {three, "full 1; full 2 0 30; free 9", 0, 36},
	"most slaves' disks full":    {five, "full 1; full 2; full 3 0 60; free 9", 0, 70},
	"one link flaps":             {three, flaps("part 1 1"), 0, 3},
	"all links flap":             {three, flaps("isolate 9 0"), 0, 18},
	"all isolated":               {three, "isolate 9 0 30; heal 9", 0, 36},
	"all killed":                 {three, "kill 9 0 20; start 9", 0, 28},
	"power lost everywhere":      {three, "power 9 0 20; start 9", 0, 28},
	"two slaves split off":       {five, "split 0 24 30; heal 9", 0, 4},
	"two candidates at once":     {five, "kill 0; kill 4; pause 3 0 30; measure; resume 3", 1, 23},

	"candidate with old votes": {
		three.withPriorities(1, 1, 0), "part 2 1 12; part 1 1 6; suspend 1; heal 2 0 20; deafen 1 7; measure; resume 1", 0, 4,
	},
	"voter wiped":                 {three.instant(), "isolate 0; await; stall 1; wipe 2; part 0 2 6; free 1", 1, 36},
	"only candidate has diverged": {three.withPriorities(1, 1, 0), "isolate 0; burst 0 3 20; kill 1; heal 0", 2, 24},
	"best log loses its tail": {
		three.withPriorities(0, 1, 0).instant(), "full 1 0 6; kill 0; free 1; await; shorten 2; start 9", 1, 28,
	},
	"replaced node misses the change": {
		three.withMembers(0b1011).instant(), "configure 3 0 5; part 2 9; configure 0; await; part 1 9 30", 0, 6,
	},
}

// play returns what is wrong with one run of the scene.
func (s scene) play(w *world, checks ...func(*world)) string {
	w.run(10)
	w.gap = 0
	for _, a := range parseTrace(s.trace) {
		w.apply(a)
	}
	w.run(s.gap + 24)
	if changes := w.count["change"]; changes != s.changes && (s.changes != eitherMaster || changes > 1) {
		w.fail("changes: %d, want %d", changes, s.changes)
	}
	if w.gap > s.gap*tickSteps {
		w.fail("gap: no put is confirmed for %.1f ticks, want at most %d", float64(w.gap)/tickSteps, s.gap)
	}
	for _, check := range checks {
		check(w)
	}
	w.settle()
	return w.violation
}

// check plays the scene with some seeds and returns the first violation, with what has led to it.
func (s scene) check(rules disabledRules, seeds uint64, checks ...func(*world)) string {
	for s.c.seed = range seeds {
		if s.play(newWorld(rules, s.c), checks...) != "" {
			w := newWorld(rules, s.c)
			w.trace = &strings.Builder{}
			return fmt.Sprintf("%s\nseed %d\n%s", s.play(w, checks...), s.c.seed, w.trace)
		}
	}
	return ""
}

func TestScenes(t *testing.T) {
	t.Parallel()
	for name, s := range scenes {
		if v := s.check(allEnabled, min(sceneSeeds, 1+timedWalks()/100)); v != "" {
			t.Errorf("%s: %s", name, v)
		}
	}
}
