package epoch

import (
	"strings"
	"testing"
)

// TestScenesFindMissingRules plays a scene of TestScenes without one rule.
func TestScenesFindMissingRules(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name          string
		rule          rule
		scene, breaks string
	}{
		{"PREVOTE", rulePrevote, "two slaves split off", "changes gap"},
		{"STICKY", ruleSticky, "candidate with old votes", "gap"},
		{"PATIENCE", ruleOneVote, "master demoted", "changes gap"},
		{"YIELD", ruleYield, "two candidates at once", "gap"},
		{"AWAKE", ruleAwake, "all isolated", "changes"},
		{"ABLE", ruleCannotServe, "master's disk full", "changes"},
		{"FUTILE", ruleFutile, "most slaves' disks full", "changes"},
		{"ORDER", ruleOrder, "master and slave killed", "gap"},
		{"COPY", ruleCopy, "master killed, best log priority 0", "P2"},
		{"ADOPT", ruleAdopt, "only candidate has diverged", "changes gap"},
		{"SOURCE", ruleSource, "best log loses its tail", "changes"},
		{"COPYING", ruleCopying, "master killed, best log priority 0", "gap"},
		{"FIRST", ruleFirst, "master back at once", "changes gap"},
		{"ALLVOTE", ruleAllVote, "power lost everywhere", "gap"},
		{"AGREE", ruleAgree, "replaced node misses the change", "P2 P3"},
		{"AGREEDPEERS", ruleAgreedPeers, "replaced node misses the change", "P2 P3"},
		{"UNDECIDED", ruleUndecided, "voter wiped", "P2"},
		{"NEWEST", ruleNewest, "master paused, slave killed", "changes gap"},
		{"REFUSE", ruleRefuse, "master isolated", "P3"},
		{"QUORUM", ruleStartQuorum, "slave isolated", "P2"},
	} {
		v := scenes[tc.scene].check(disabledRules{tc.rule}, sceneSeeds)
		if broken, _, found := strings.Cut(v, ":"); !found || !strings.Contains(tc.breaks, broken) {
			t.Errorf("%q without %s breaks none of %q: %s", tc.scene, tc.name, tc.breaks, v)
		}
	}
}

// TestTimedWalksFindMissingRules walks without one rule, from a seed that has found it missing. After a change of the
// simulation the search takes longer, and logs the seed to write here.
func TestTimedWalksFindMissingRules(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		rules  disabledRules
		breaks string
		seed   uint64
	}{
		{"RELEASE", disabledRules{ruleRelease}, "P8", 110},
		{"SAMENUMBER", disabledRules{ruleElected}, "P5", 236},
		{"COMPLETE", disabledRules{ruleComplete}, "P2", 407},
		{"EMPTY", disabledRules{ruleEmpty}, "P2", 1712},
		{"REACHED", disabledRules{ruleReached}, "P2", 1172},
		{"LEAST", disabledRules{ruleMinAcks}, "P2", 559},
		{"PROMISE", disabledRules{rulePromise}, "P7", 3},
		{"PREVOTE and STICKY", disabledRules{rulePrevote, ruleSticky}, "P9", 2191},
	} {
		for seed := tc.seed; ; seed++ {
			if c, trace := drawWalk(seed); strings.HasPrefix(newWorld(tc.rules, c).play(trace), tc.breaks) {
				t.Logf("%s: seed %d", tc.name, seed)
				break
			}
			if seed == tc.seed+20_000 {
				t.Fatalf("no walk breaks %s without %s", tc.breaks, tc.name)
			}
		}
	}
}
