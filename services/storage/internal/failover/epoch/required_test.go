package epoch

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// TestLeadingWithAnotherRequired: N is 5, the group goes by 2, and each peer that answers is complete.
func TestLeadingWithAnotherRequired(t *testing.T) {
	list := epochs.History{entryOf(1, 0, 1)}
	for _, tc := range []struct {
		name     string
		required int // of the node
		peers    int
		change   func(s *LeadFacts)
		want     LeadAction
		reason   string
		says     string
	}{
		{"the same", 2, 2, nil, LeadAsk, "", ""},
		{"the same, one too few", 2, 1, nil, LeadWait, ReasonNotEnoughNodes, ""},
		{"raised", 3, 2, nil, LeadAsk, "", ""},
		{"raised, one too few by what was confirmed", 3, 1, nil, LeadWait, ReasonRequiredChanged, "ha.required was 2"},
		{"a peer knows of a lower one", 2, 2, func(s *LeadFacts) { s.Peers[1].GroupAcks.Min = 1 }, LeadWait, ReasonRequiredChanged, "ha.required was 1"},
		{"lowered", 1, 3, nil, LeadAsk, "", ""},
		{"lowered, one too few", 1, 2, nil, LeadWait, ReasonNotEnoughNodes, ""},
		{"lowered from 4, four know", 1, 3, func(s *LeadFacts) { s.Lineage.GroupAcks = RequiredAcks{4, 4, 0} }, LeadWait, ReasonRequiredChanged, "5 have to know"},
		{"lowered from 4, all know", 1, 4, func(s *LeadFacts) { s.Lineage.GroupAcks = RequiredAcks{4, 4, 0} }, LeadAsk, "", ""},
		{"lowered from more than there are", 1, 4, func(s *LeadFacts) { s.Peers[0].GroupAcks.Max = 1 << 30 }, LeadAsk, "", ""},
		{"lowered, and a new disk has nothing yet", 1, 4, func(s *LeadFacts) {
			s.Lineage.GroupAcks, s.Peers[0].GroupAcks, s.Peers[0].Complete = RequiredAcks{4, 4, 0}, RequiredAcks{}, false
		}, LeadAsk, "", ""},
		{"lowered by force", 1, 0, func(s *LeadFacts) { s.Force = true }, LeadAsk, "", ""},
		{"an async master", 1, 0, func(s *LeadFacts) { s.SyncMaster, s.StartWaitOver = false, true }, LeadAsk, "", ""},
		{"clean stop, the same", 2, 0, func(s *LeadFacts) { s.CleanStop = true }, LeadContinue, "", ""},
		{"clean stop, raised", 3, 0, func(s *LeadFacts) { s.CleanStop = true }, LeadContinue, "", ""},
		{"clean stop, lowered", 1, 3, func(s *LeadFacts) { s.CleanStop = true }, LeadAsk, "", ""},
		{"clean stop, lowered, async", 1, 0, func(s *LeadFacts) { s.CleanStop, s.SyncMaster = true, false }, LeadContinue, "", ""},
		{"clean stop, lowered, solo", 1, 0, func(s *LeadFacts) { s.CleanStop, s.NumNodes = true, 1 }, LeadContinue, "", ""},
	} {
		s := LeadFacts{
			Lineage: Lineage{Role: RoleSyncMaster, Epochs: list, Promised: list.Last().Key(), WasWritable: true, GroupAcks: RequiredAcks{2, 2, 0}},
			End:     100, SyncMaster: true, NumNodes: 5, RequiredSlaves: tc.required,
		}
		for i := range tc.peers {
			s.Peers = append(s.Peers, PeerState{
				NodeID: int64(i + 1), Epochs: list, Promised: list.Last().Key(), End: 100, Complete: true, RequiredSlaves: 2, GroupAcks: RequiredAcks{2, 2, 0},
			})
		}
		if tc.change != nil {
			tc.change(&s)
		}
		if d := DecideLead(s); d.Action != tc.want || d.Reason != tc.reason || !strings.Contains(d.Remedy, tc.says) {
			t.Errorf("%s: %+v", tc.name, d)
		}
	}
}

// TestWhatANewMasterGoesBy: the lowest of all that its peers report; by force, no other node counts.
func TestWhatANewMasterGoesBy(t *testing.T) {
	peer := PeerState{NodeID: 1, Complete: true, GavePromise: true, GroupAcks: RequiredAcks{2, 4, 0}}
	for _, tc := range []struct {
		s    LeadFacts
		want RequiredAcks
	}{
		{LeadFacts{NumNodes: 3, RequiredSlaves: 3, Lineage: Lineage{GroupAcks: RequiredAcks{3, 3, 0}}}, RequiredAcks{2, 4, 0}},
		{LeadFacts{NumNodes: 3, RequiredSlaves: 1, Lineage: Lineage{GroupAcks: RequiredAcks{3, 3, 0}}, Force: true}, RequiredAcks{1, 1, 0}},
		{LeadFacts{NumNodes: 3, RequiredSlaves: 3, Force: true}, RequiredAcks{2, 3, 0}},
	} {
		tc.s.ProposedEpoch, tc.s.SyncMaster = keyOf(2, 2), true
		tc.s.Peers = []PeerState{peer, {NodeID: 2, Complete: true, GavePromise: true}}
		tc.s.Peers[1].GroupAcks = RequiredAcks{4, 4, 0}
		d := DecideLead(tc.s)
		if l := AfterEpochStart(tc.s.Lineage, 0, 0, d, RoleSyncMaster); d.Action != LeadNow || l.GroupAcks != tc.want {
			t.Errorf("%+v: %+v saves %v", tc.s, d, l.GroupAcks)
		}
	}
}

// TestWatched: a master of three nodes tells of another ha.required step by step.
func TestWatched(t *testing.T) {
	last := keyOf(3, 3)
	for _, tc := range []struct {
		name       string
		required   int
		own        RequiredAcks
		a, b       RequiredAcks
		everywhere bool
		want       RequiredAcks
	}{
		{"the same", 1, RequiredAcks{1, 1, 0}, RequiredAcks{1, 1, 0}, RequiredAcks{1, 1, 0}, true, RequiredAcks{1, 1, 0}},
		{"raised: all learn it first", 2, RequiredAcks{1, 1, 0}, RequiredAcks{1, 1, 0}, RequiredAcks{1, 1, 0}, true, RequiredAcks{1, 2, 0}},
		{"raised: one has not learned it", 2, RequiredAcks{1, 2, 0}, RequiredAcks{1, 2, 0}, RequiredAcks{1, 1, 0}, true, RequiredAcks{1, 2, 0}},
		{"raised: one lacks something", 2, RequiredAcks{1, 2, 0}, RequiredAcks{1, 2, 0}, RequiredAcks{1, 2, 0}, false, RequiredAcks{1, 2, 0}},
		{"raised: it holds", 2, RequiredAcks{1, 2, 0}, RequiredAcks{1, 2, 0}, RequiredAcks{1, 2, 0}, true, RequiredAcks{2, 2, 0}},
		{"lowered: one goes by the old one", 1, RequiredAcks{1, 2, 0}, RequiredAcks{1, 2, 0}, RequiredAcks{2, 2, 0}, true, RequiredAcks{1, 2, 0}},
		{"lowered: it holds", 1, RequiredAcks{1, 2, 0}, RequiredAcks{1, 2, 0}, RequiredAcks{1, 2, 0}, false, RequiredAcks{1, 1, 0}},
		{"one knows no range", 2, RequiredAcks{1, 2, 0}, RequiredAcks{1, 2, 0}, RequiredAcks{}, true, RequiredAcks{1, 2, 0}},
	} {
		l := Lineage{Role: RoleSyncMaster, Epochs: epochs.History{entryOf(3, 0, 3)}, Promised: last, GroupAcks: tc.own}
		peers := []PeerState{
			{NodeID: 1, Epochs: l.Epochs, Promised: last, GroupAcks: tc.a}, {NodeID: 2, Epochs: l.Epochs, Promised: last, GroupAcks: tc.b},
		}
		if got := AfterPeerPoll(l, tc.required, 3, peers, tc.everywhere); got.GroupAcks != tc.want ||
			!got.EpochHasMajority {
			t.Errorf("%s: %+v", tc.name, got)
		}
		peers[1].Promised = keyOf(4, 4)
		if got := AfterPeerPoll(l, tc.required, 3, peers, true); got.GroupAcks != tc.own {
			t.Errorf("%s, one has promised another: %+v", tc.name, got)
		}
		peers[0].Promised = keyOf(3, 9)
		if got := AfterPeerPoll(l, tc.required, 3, peers, true); got.EpochHasMajority {
			t.Errorf("%s: elected by itself", tc.name)
		}
	}
}

// TestWhatASlaveLearns: the master decides, another slave may know less.
func TestWhatASlaveLearns(t *testing.T) {
	for _, tc := range []struct {
		own, reported RequiredAcks
		master        bool
		want          RequiredAcks
	}{
		{RequiredAcks{1, 2, 0}, RequiredAcks{2, 2, 0}, true, RequiredAcks{2, 2, 0}},
		{RequiredAcks{1, 2, 0}, RequiredAcks{2, 2, 0}, false, RequiredAcks{1, 2, 0}},
		{RequiredAcks{2, 2, 0}, RequiredAcks{1, 3, 0}, false, RequiredAcks{1, 3, 0}},
		{RequiredAcks{}, RequiredAcks{1, 3, 0}, false, RequiredAcks{1, 3, 0}},
		{RequiredAcks{1, 2, 0}, RequiredAcks{}, true, RequiredAcks{1, 2, 0}},
	} {
		if got := tc.own.WithUpstream(tc.reported, tc.master); got != tc.want {
			t.Errorf("%+v: %v", tc, got)
		}
	}
	l := Lineage{Role: RoleSlave, Epochs: epochs.History{entryOf(1, 0, 1)}, Promised: keyOf(1, 1), GroupAcks: RequiredAcks{3, 3, 0}}
	for required, want := range map[int]RequiredAcks{0: {3, 3, 0}, 2: {2, 3, 0}, 4: {3, 3, 0}} {
		if d := DecidePromise(l, PromiseRequest{Epoch: keyOf(2, 2), RequiredSlaves: required}, nil); d.NextLineage.GroupAcks != want {
			t.Errorf("promised a master that requires %d: %v", required, d.NextLineage.GroupAcks)
		}
	}
}

// TestRequiredOfAnOlderLineage is what the config says, from the first start on.
func TestRequiredOfAnOlderLineage(t *testing.T) {
	old := Lineage{Role: RoleSlave, Epochs: epochs.History{entryOf(1, 0, 1)}}
	l := AfterBoot(old, StartupFacts{CleanStop: true, RequiredSlaves: 1})
	if l = AfterBoot(l, StartupFacts{CleanStop: true, RequiredSlaves: 2}); l.GroupAcks != (RequiredAcks{1, 1, 0}) {
		t.Errorf("after a change: %v", l.GroupAcks)
	}
	if !CanSkipSave(old, AfterBoot(old, StartupFacts{CleanStop: true, RequiredSlaves: 1})) {
		t.Error("a full disk keeps an older lineage from starting")
	}
	if l = AfterBoot(l, StartupFacts{CleanStop: true, LineageFromBackup: true, RequiredSlaves: 2}); l.GroupAcks != (RequiredAcks{}) {
		t.Errorf("an older copy of the lineage: %v", l.GroupAcks)
	}
	if l = AfterCatchUp(l, 0, 2); l.GroupAcks != (RequiredAcks{2, 2, 0}) {
		t.Errorf("after following a master that knows no range: %v", l.GroupAcks)
	}
}
