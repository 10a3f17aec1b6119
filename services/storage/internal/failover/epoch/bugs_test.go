package epoch

import (
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// settledAfter plays a trace and settles; the logs and lists of all nodes must be equal then.
func settledAfter(t *testing.T, c simConfig, trace string) *simState {
	t.Helper()
	s := newSim(allEnabled, c)
	for _, a := range parseTrace(trace) {
		if !s.apply(a) {
			t.Fatalf("%s could not happen", a)
		}
		s.check()
	}
	s.settle()
	s.check()
	if s.viol != "" {
		t.Fatalf("%s\n%s", s.viol, describe(allEnabled, c, parseTrace(trace)))
	}
	for i := range s.n[1:] {
		if !slices.Equal(s.n[0].lin.Epochs, s.n[i+1].lin.Epochs) {
			t.Errorf("lists differ: %v %v", s.n[0].lin.Epochs, s.n[i+1].lin.Epochs)
		}
		if !slices.Equal(s.n[0].log[:s.n[0].end], s.n[i+1].log[:s.n[i+1].end]) {
			t.Errorf("logs differ: %v %v", s.n[0].log[:s.n[0].end], s.n[i+1].log[:s.n[i+1].end])
		}
	}
	return s
}

// TestSwitchesWithoutWrites: three masters in a row write nothing; the first one rejoins, the lists are equal.
func TestSwitchesWithoutWrites(t *testing.T) {
	s := settledAfter(t, conf(1, false, 0), "put 0; catchup 1; catchup 2; promote 1 7; follow 2 1; promote 2 7; follow 0 2; promote 0 7; crash 0")
	if n := len(s.n[0].lin.Epochs); n != 2 {
		t.Errorf("%d epochs: empty ones stay in the list", n)
	}
}

// TestFastLeaderChanges: three masters in a row write a record that no other node gets.
func TestFastLeaderChanges(t *testing.T) {
	settledAfter(t, conf(2, false, 0),
		"put 0; catchup 1; catchup 2; put 0; cut 0 1; cut 0 2; promote 1 6; put 1; cut 1 2; promote 2 4; put 2")
}

// TestNoTruncationToReadable: a slave that acked a record whose Readable it never learned keeps it through its restart.
func TestNoTruncationToReadable(t *testing.T) {
	s := settledAfter(t, conf(1, false, 0), "put 0; deliver 1; ack 1; crash 1; restart 1; power 0; promote 1 6")
	if s.rec[0].stat != simOK || !s.n[0].has(0) {
		t.Errorf("the acked record is gone: %v %v", s.rec[0].stat, s.n[0].log[:s.n[0].end])
	}
}

// TestANewEpochOnTheSameMaster: its links begin anew and carry the new list.
func TestANewEpochOnTheSameMaster(t *testing.T) {
	settledAfter(t, conf(1, false, 0), "put 0; catchup 1; promote 0 7; put 0; follow 1 0; catchup 1 1; promote 0 3; put 0")
}

// TestACopiedEpochIsNotContinued: a master that had stopped cleanly copies the log of another one and takes over its list. That it
// was writable itself must not make it go on with the other's epoch.
func TestACopiedEpochIsNotContinued(t *testing.T) {
	l := Lineage{
		Role: RoleSyncMaster, Epochs: epochs.History{entryOf(1, 0, 1)}, Promised: keyOf(1, 1), WasWritable: true,
	}
	p := DecideFollowPlan(SlaveState{Lineage: l, End: 10, FileSize: 1 << 20, CopiesToLead: true}, FollowAnswer{
		Action: ActionStream, Offset: 10, Epochs: epochs.History{entryOf(1, 0, 1), entryOf(2, 10, 2)}, FileSize: 1 << 20, End: 20, WritableMaster: true,
	})
	if p.Refused || p.NextLineage.Promised != p.NextLineage.Epochs.Last().Key() {
		t.Fatalf("plan %+v", p)
	}
	d := DecideLead(LeadFacts{Lineage: p.NextLineage, End: 20, SyncMaster: true, NumNodes: 3, RequiredSlaves: 1, CleanStop: true})
	if d.Action == LeadContinue {
		t.Error("goes on with an epoch that another node holds")
	}
	tr := parseTrace("promote 1 2 0; clean 0; restart 0; promote 0 7 1; half 0 1; put 1; put 0")
	if v, _ := replay(allEnabled, conf(2, false, 0), tr); v != "" {
		t.Errorf("%s\n%s", v, describe(allEnabled, conf(2, false, 0), tr))
	}
}

// TestRequiredIsRaised: a record that was confirmed by one slave outlives the loss of the master and that slave's absence after
// ha.required was raised on every node.
func TestRequiredIsRaised(t *testing.T) {
	c := group(5, 1)
	tr := parseTrace("put 0; catchup 1; required 4 1; required 3 1; required 2 1; required 1 1; required 0 1; crash 0; crash 1; promote 2 28")
	if v, _ := replay(allEnabled, c, tr); v != "" {
		t.Errorf("%s\n%s", v, describe(allEnabled, c, tr))
	}
}

// TestRequiredIsLowered: a master that restarts with a lower ha.required confirms nothing that the others do not know of.
func TestRequiredIsLowered(t *testing.T) {
	c := group(5, 2)
	tr := parseTrace("cut 0 2; cut 0 3; cut 0 4; required 0 0; follow 1 0; ack 1; put 0; catchup 1; crash 0; crash 1; promote 2 28")
	if v, _ := replay(allEnabled, c, tr); v != "" {
		t.Errorf("%s\n%s", v, describe(allEnabled, c, tr))
	}
}

// TestTwoCandidatesOfOneNumber: a node that promised the one that did not become master follows the other.
func TestTwoCandidatesOfOneNumber(t *testing.T) {
	s := newSim(allEnabled, group(5, 2))
	for _, a := range parseTrace("promote 1 11 2; crash 1; promote 2 28; follow 0 2") {
		if !s.apply(a) {
			t.Errorf("%s could not happen: %v", a, s.n[0].lin)
		}
	}
	if s.n[0].link != 2 || s.n[0].lin.Promised != s.n[2].lin.Promised {
		t.Errorf("the node that promised the other candidate follows %d and has promised %v", s.n[0].link, s.n[0].lin.Promised)
	}
}

// TestACrashAfterATruncationIsNoLostLog: the node goes on following a demoted master, and can then be promoted.
func TestACrashAfterATruncationIsNoLostLog(t *testing.T) {
	c := conf(1, false, 0)
	c.force = true
	settledAfter(t, c, "put 0; sync 0 1; power 0 2; boot 0 1 1; force 1 3 2; power 2; demote 1 1; "+
		"follow 0 1 3; boot 0; follow 0 1")
}
