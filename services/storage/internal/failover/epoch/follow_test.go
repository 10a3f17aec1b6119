package epoch

import (
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

const testSize = 100

// testUpstream is a writable master with (1, 0, #1)(2, 500, #2), its log [200, 1000).
func testUpstream() UpstreamState {
	l := epochs.History{entryOf(1, 0, 1), entryOf(2, 500, 2)}
	return UpstreamState{
		NodeID: 1, Lineage: Lineage{Role: RoleSyncMaster, Epochs: l, Promised: l.Last().Key(), WasWritable: true}, Writable: true,
		First: 200, End: 1000, FileSize: testSize, MaxFrame: 64, PathToMaster: []int64{1},
	}
}

func testRequest() FollowRequest {
	l := epochs.History{entryOf(1, 0, 1), entryOf(2, 500, 2)}
	return FollowRequest{NodeID: 2, Epochs: l, Promised: l.Last().Key(), First: 200, End: 800, FileSize: testSize, MaxFrame: 32, DownstreamIDs: []int64{2}}
}

func slaveOf(u *UpstreamState) {
	u.Lineage.Role, u.Lineage.WasWritable, u.Writable = RoleSlave, false, false
}

func TestDecideFollow(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(u *UpstreamState, r *FollowRequest)
		action FollowAction
		offset int64
		reason string
		down   bool
	}{
		{"behind", func(*UpstreamState, *FollowRequest) {}, ActionStream, 800, "", false},
		{"equal", func(_ *UpstreamState, r *FollowRequest) { r.End = 1000 }, ActionStream, 1000, "", false},
		{"ahead of the master", func(_ *UpstreamState, r *FollowRequest) { r.End = 1100 }, ActionTruncate, 1000, "", false},
		{"ahead of a slave", func(u *UpstreamState, r *FollowRequest) { slaveOf(u); r.End = 1100 }, ActionRefuse, 0, ReasonAhead, false},
		{"parted", func(_ *UpstreamState, r *FollowRequest) { r.Epochs, r.Promised = r.Epochs[:1], keyOf(1, 1) }, ActionTruncate, 500, "", false},
		{"parted from a slave's", func(u *UpstreamState, r *FollowRequest) {
			slaveOf(u)
			r.Epochs, r.Promised = r.Epochs[:1], keyOf(1, 1)
		}, ActionTruncate, 500, "", false},
		{"empty", func(_ *UpstreamState, r *FollowRequest) {
			*r = FollowRequest{NodeID: 2, MaxFrame: 32}
		}, ActionReset, 200, "", false},
		{"empty, all is there", func(u *UpstreamState, r *FollowRequest) {
			u.First = 0
			*r = FollowRequest{NodeID: 2, MaxFrame: 32}
		}, ActionStream, 0, "", false},
		{"before the first", func(_ *UpstreamState, r *FollowRequest) { r.First, r.End = 0, 150 }, ActionReset, 200, "", false},
		{"parted before the first", func(u *UpstreamState, r *FollowRequest) {
			u.First, u.Lineage.Epochs = 600, epochs.History{entryOf(1, 0, 1), entryOf(2, 500, 2)}
			r.Epochs, r.Promised, r.End = r.Epochs[:1], keyOf(1, 1), 900
		}, ActionReset, 600, "", false},
		{"parted before the slave's first", func(_ *UpstreamState, r *FollowRequest) {
			r.Epochs, r.Promised, r.First = r.Epochs[:1], keyOf(1, 1), 600
		}, ActionReset, 200, "", false},
		{"nothing common", func(_ *UpstreamState, r *FollowRequest) {
			r.Epochs, r.Promised = epochs.History{entryOf(1, 0, 9)}, keyOf(1, 9)
		}, ActionRefuse, 0, ReasonUnrelated, false},
		{"tail differs", func(u *UpstreamState, _ *FollowRequest) { u.TailComparison = TailDiffers }, ActionCompare, 800, "", false},
		{"tail differs, compared", func(u *UpstreamState, r *FollowRequest) { u.TailComparison, r.EqualUpTo = TailDiffers, 650 }, ActionTruncate, 650, "", false},
		{"tail differs, nothing equal", func(u *UpstreamState, r *FollowRequest) { u.TailComparison, r.EqualUpTo = TailDiffers, NothingEqual }, ActionReset, 200, "", false},
		{"tail equal", func(u *UpstreamState, _ *FollowRequest) { u.TailComparison = TailEqual }, ActionStream, 800, "", false},
		{"RocketMQ's history", func(u *UpstreamState, r *FollowRequest) {
			u.Lineage.Epochs = epochs.History{entryOf(1, 700, 1)}
			r.Epochs, r.Promised = nil, epochs.Key{}
		}, ActionCompare, 700, "", false},
		{"RocketMQ's, compared", func(u *UpstreamState, r *FollowRequest) {
			u.Lineage.Epochs = epochs.History{entryOf(1, 900, 1)}
			r.Epochs, r.Promised, r.EqualUpTo = nil, epochs.Key{}, 800
		}, ActionStream, 800, "", false},
		{"RocketMQ's, parted", func(u *UpstreamState, r *FollowRequest) {
			u.Lineage.Epochs = epochs.History{entryOf(1, 700, 1)}
			r.Epochs, r.Promised, r.EqualUpTo = nil, epochs.Key{}, 700
		}, ActionTruncate, 700, "", false},
		{"RocketMQ's, no bytes in both", func(u *UpstreamState, r *FollowRequest) {
			u.Lineage.Epochs = epochs.History{entryOf(1, 700, 1)}
			*r = FollowRequest{NodeID: 2, End: 150, FileSize: testSize}
		}, ActionReset, 200, "", false},
		{"other file size", func(_ *UpstreamState, r *FollowRequest) { r.FileSize = 1 }, ActionRefuse, 0, ReasonFileSize, false},
		{"other cluster", func(_ *UpstreamState, r *FollowRequest) { r.Cluster = "x" }, ActionRefuse, 0, ReasonWrongCluster, false},
		{"own id", func(_ *UpstreamState, r *FollowRequest) { r.NodeID = 1 }, ActionRefuse, 0, ReasonSameNode, false},
		{"cycle below", func(_ *UpstreamState, r *FollowRequest) { r.DownstreamIDs = []int64{1, 2} }, ActionRefuse, 0, ReasonCycle, false},
		{"cycle above", func(u *UpstreamState, _ *FollowRequest) { u.PathToMaster = []int64{1, 2, 5} }, ActionRefuse, 0, ReasonCycle, false},
		{"bad list", func(_ *UpstreamState, r *FollowRequest) {
			r.Epochs = epochs.History{entryOf(2, 0, 1), entryOf(1, 0, 1)}
		}, ActionRefuse, 0, ReasonBadRequest, false},
		{"not writable", func(u *UpstreamState, _ *FollowRequest) { u.Writable = false }, ActionRefuse, 0, ReasonNotWritable, false},
		{"the slave knows of a newer one", func(_ *UpstreamState, r *FollowRequest) { r.Promised = keyOf(3, 3) }, ActionRefuse, 0, ReasonStaleEpoch, true},
		{"the slave knows of its candidacy", func(u *UpstreamState, r *FollowRequest) {
			u.Writable, u.Lineage.CandidateEpoch, r.Promised = false, keyOf(3, 3), keyOf(3, 3)
		}, ActionRefuse, 0, ReasonStaleEpoch, false},
		{"a slave below the promise", func(u *UpstreamState, r *FollowRequest) { slaveOf(u); r.Promised = keyOf(3, 3) }, ActionRefuse, 0, ReasonStaleEpoch, false},
		{"equal promise, other id", func(_ *UpstreamState, r *FollowRequest) { r.Promised = keyOf(2, 9); r.Epochs = r.Epochs[:1] }, ActionRefuse, 0, ReasonEpochConflict, false},
	} {
		u, r := testUpstream(), testRequest()
		tc.change(&u, &r)
		a, down := DecideFollow(u, r)
		if a.Action != tc.action || a.Offset != tc.offset || a.Reason != tc.reason || down != tc.down {
			t.Errorf("%s: %+v, step down %t", tc.name, a, down)
			continue
		}
		if (a.Action == ActionRefuse) != (a.Remedy != "") {
			t.Errorf("%s: remedy %q", tc.name, a.Remedy)
		}
		agreeing(t, tc.name, u, r, a)
	}
}

// agreeing lets the slave check the answer: what a sound upstream says it takes as it is.
func agreeing(t *testing.T, name string, u UpstreamState, r FollowRequest, a FollowAnswer) {
	t.Helper()
	own := SlaveState{
		Lineage: Lineage{Role: RoleSlave, Epochs: r.Epochs, Promised: r.Promised}, FirstOffset: r.First, End: r.End, FileSize: r.FileSize,
		EqualUpTo: r.EqualUpTo,
	}
	p := DecideFollowPlan(own, a)
	if a.Action == ActionRefuse {
		if !p.Refused || p.Reason != a.Reason {
			t.Errorf("%s: plan %+v", name, p)
		}
		return
	}
	if a.Action == ActionCompare {
		if !p.CompareLogs || p.CompareTo != a.Offset || p.CompareFrom != max(u.First, r.First) {
			t.Errorf("%s: plan %+v", name, p)
		}
		return
	}
	if p.Refused || p.CompareLogs || p.Truncate != (a.Action == ActionTruncate) || p.Reset != (a.Action == ActionReset) || (p.Truncate || p.Reset) && p.NewEnd != a.Offset {
		t.Errorf("%s: plan %+v", name, p)
	}
	if !slices.Equal(p.NextLineage.Epochs, u.Lineage.Epochs) || p.NextLineage.Promised.Number < u.Lineage.Epochs.Last().Epoch {
		t.Errorf("%s: saves %+v", name, p.NextLineage)
	}
	if p.SaveRollback && (p.RollbackFrom < r.First || p.RollbackFrom >= r.End) || !p.SaveRollback && p.Truncate {
		t.Errorf("%s: keeps %t from %d of [%d, %d)", name, p.SaveRollback, p.RollbackFrom, r.First, r.End)
	}
	if want := int64(-1); u.Writable && p.CatchUpEnd != u.End || !u.Writable && p.CatchUpEnd != want {
		t.Errorf("%s: wants %d", name, p.CatchUpEnd)
	}
}

// TestDecideAnswer: what no sound upstream says is not done.
func TestDecideAnswer(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(o *SlaveState, a *FollowAnswer)
		reason string
	}{
		{"a truncation that is too deep", func(_ *SlaveState, a *FollowAnswer) { a.Action, a.Offset = ActionTruncate, 300 }, ReasonBadAnswer},
		{"a reset for nothing", func(_ *SlaveState, a *FollowAnswer) { a.Action, a.Offset = ActionReset, 200 }, ReasonBadAnswer},
		{"from elsewhere", func(_ *SlaveState, a *FollowAnswer) { a.Offset = 799 }, ReasonBadAnswer},
		{"no decision", func(_ *SlaveState, a *FollowAnswer) { a.Action = ActionProgress }, ReasonBadAnswer},
		{"bad list", func(_ *SlaveState, a *FollowAnswer) { a.Epochs = epochs.History{entryOf(0, 0, 1)} }, ReasonBadAnswer},
		{"no file size", func(_ *SlaveState, a *FollowAnswer) { a.FileSize = 0 }, ReasonFileSize},
		{"below the promise", func(o *SlaveState, _ *FollowAnswer) { o.Lineage.Promised = keyOf(9, 9) }, ReasonStaleEpoch},
		{"equal to the promise, other id", func(o *SlaveState, _ *FollowAnswer) {
			o.Lineage.Promised, o.Lineage.Epochs = keyOf(2, 9), o.Lineage.Epochs[:1]
		}, ReasonStaleEpoch},
		{"compare again", func(o *SlaveState, a *FollowAnswer) { o.EqualUpTo, a.Action, a.Offset = 700, ActionCompare, 800 }, ReasonBadAnswer},
		{"compare beyond", func(_ *SlaveState, a *FollowAnswer) { a.Action, a.Offset = ActionCompare, 900 }, ReasonBadAnswer},
		{"a slave truncates one ahead", func(o *SlaveState, a *FollowAnswer) {
			o.End, a.WritableMaster, a.Action, a.Offset = 1100, false, ActionTruncate, 1000
		}, ReasonAhead},
		{"a copy that truncates", func(o *SlaveState, a *FollowAnswer) {
			o.CopiesToLead, o.End, a.Action, a.Offset = true, 1100, ActionTruncate, 1000
		}, ReasonLogDiverges},
		{"revoked at once", func(_ *SlaveState, a *FollowAnswer) { *a = FollowAnswer{Action: ActionRevoke, Reason: "STOPPED"} }, "STOPPED"},
	} {
		u, r := testUpstream(), testRequest()
		a, _ := DecideFollow(u, r)
		o := SlaveState{Lineage: Lineage{Role: RoleSlave, Epochs: r.Epochs, Promised: r.Promised}, FirstOffset: r.First, End: r.End, FileSize: r.FileSize}
		tc.change(&o, &a)
		if p := DecideFollowPlan(o, a); !p.Refused || p.Reason != tc.reason || p.Truncate || p.Reset {
			t.Errorf("%s: %+v", tc.name, p)
		}
	}
}

func TestPlanOfANewHistory(t *testing.T) {
	u, r := testUpstream(), testRequest()
	a, _ := DecideFollow(u, r)
	o := SlaveState{Lineage: Lineage{Role: RoleSlave, Epochs: r.Epochs, Promised: r.Promised}, FirstOffset: r.First, End: r.End, FileSize: r.FileSize, PathToMaster: []int64{1}}
	if p := DecideFollowPlan(o, a); p.DropSlaveLinks {
		t.Error("links below are dropped though nothing changes")
	}
	o.PathToMaster = []int64{1, 7}
	if p := DecideFollowPlan(o, a); !p.DropSlaveLinks {
		t.Error("another path keeps the links below")
	}
	o.PathToMaster, o.FileSize = []int64{1}, 0
	if p := DecideFollowPlan(o, a); p.NewFileSize != testSize {
		t.Errorf("adopts the file size %d", p.NewFileSize)
	}
}

// TestCopyIgnoresEmptyEpochs: a starting master that has lost the bytes of its last epoch can copy who has fewer epochs.
func TestCopyIgnoresEmptyEpochs(t *testing.T) {
	u := testUpstream()
	slaveOf(&u)
	own := Lineage{Role: RoleSyncMaster, Epochs: append(slices.Clone(u.Lineage.Epochs), entryOf(3, 900, 3)), Promised: keyOf(3, 3), CandidateEpoch: keyOf(4, 4)}
	l := LineageForCopying(own, 800)
	a, down := DecideFollow(u, FollowRequest{NodeID: 2, Epochs: l.Epochs, Promised: l.Promised, First: 200, End: 800, FileSize: testSize})
	if a.Action != ActionStream || down {
		t.Fatalf("%+v", a)
	}
	p := DecideFollowPlan(SlaveState{Lineage: own, FirstOffset: 200, End: 800, FileSize: testSize, CopiesToLead: true}, a)
	if p.Refused || p.NextLineage.Promised != keyOf(3, 3) || p.NextLineage.CandidateEpoch != keyOf(4, 4) || p.NextLineage.Role != RoleSyncMaster ||
		!slices.Equal(p.NextLineage.Epochs, u.Lineage.Epochs) {
		t.Errorf("%+v", p)
	}
}

func TestRefusalOfAnotherClusterNamesBothAndTheKeys(t *testing.T) {
	u, r := testUpstream(), testRequest()
	u.Cluster, u.BrokerName, r.Cluster, r.BrokerName = "east", "a", "west", "b"
	a, _ := DecideFollow(u, r)
	for _, part := range []string{"upstream, node 1, has brokerClusterName east and brokerName a", "slave west and b"} {
		if !strings.Contains(a.Remedy, part) {
			t.Errorf("%q does not say %q", a.Remedy, part)
		}
	}
}
