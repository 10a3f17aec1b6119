package epoch

import (
	"reflect"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestPart(t *testing.T) {
	a := epochs.History{entryOf(1, 0, 1), entryOf(2, 700, 2), entryOf(4, 900, 4)}
	for _, tc := range []struct {
		name       string
		a          epochs.History
		aEnd       int64
		b          epochs.History
		bEnd       int64
		at         int64
		common     int
		wantNoRank bool
	}{
		{"equal", a, 1000, a, 1000, 1000, 3, false},
		{"behind", a, 1000, a, 950, 950, 3, false},
		{"behind an epoch", a, 1000, a, 650, 650, 3, false},
		{"other last epoch", a, 1000, epochs.History{entryOf(1, 0, 1), entryOf(2, 700, 2), entryOf(3, 800, 3)}, 990, 800, 2, false},
		{"other id", a, 1000, epochs.History{entryOf(1, 0, 1), entryOf(2, 700, 9)}, 990, 700, 1, false},
		{"other start", a, 1000, epochs.History{entryOf(1, 0, 1), entryOf(2, 600, 2)}, 990, 600, 1, false},
		{"nothing common", a, 1000, epochs.History{entryOf(1, 0, 9)}, 990, 0, 0, false},
		{"RocketMQ's history", epochs.History{entryOf(1, 500, 1)}, 800, nil, 300, 300, 0, false},
		{"both RocketMQ's", nil, 800, nil, 300, 300, 0, false},
		{"one forked off", epochs.History{entryOf(1, 500, 1)}, 800, epochs.History{entryOf(1, 200, 2)}, 400, 200, 0, false},
	} {
		for range 2 {
			if at, common := epochs.Divergence(tc.a, tc.aEnd, tc.b, tc.bEnd); at != tc.at || common != tc.common {
				t.Errorf("%s: %d, %d, want %d, %d", tc.name, at, common, tc.at, tc.common)
			}
			tc.a, tc.aEnd, tc.b, tc.bEnd = tc.b, tc.bEnd, tc.a, tc.aEnd // it is the same from both sides
		}
	}
}

func TestRank(t *testing.T) {
	l := epochs.History{entryOf(1, 0, 1), entryOf(2, 700, 2), entryOf(4, 900, 4)}
	for end, want := range map[int64]Rank{0: {1, 0}, 699: {1, 699}, 700: {2, 700}, 899: {2, 899}, 900: {4, 900}, 5000: {4, 5000}} {
		if got := allEnabled.rankLog(l, end); got != want {
			t.Errorf("end %d: %v, want %v", end, got, want)
		}
	}
	if allEnabled.rankLog(nil, 50) != (Rank{0, 50}) || !RanksBelow(Rank{1, 900}, Rank{2, 0}) || !RanksBelow(Rank{2, 1}, Rank{2, 2}) || RanksBelow(Rank{2, 2}, Rank{2, 2}) {
		t.Error("ranks are not ordered by epoch, then end")
	}
}

func TestAppendEpoch(t *testing.T) {
	l := epochs.History{entryOf(1, 0, 1), entryOf(2, 700, 2), entryOf(3, 900, 3)}
	p := keyOf(5, 5)
	for end, want := range map[int64]epochs.History{
		0:    {entryOf(1, 0, 1), entryOf(5, 0, 5)},
		700:  {entryOf(1, 0, 1), entryOf(5, 700, 5)},
		701:  {entryOf(1, 0, 1), entryOf(2, 700, 2), entryOf(5, 701, 5)},
		1000: {entryOf(1, 0, 1), entryOf(2, 700, 2), entryOf(3, 900, 3), entryOf(5, 1000, 5)},
	} {
		if got := allEnabled.appendEpoch(l, end, p); !slices.Equal(got, want) || CheckHistory(got) != nil {
			t.Errorf("end %d: %v, want %v", end, got, want)
		}
	}
	if len(l) != 3 || l[2] != entryOf(3, 900, 3) {
		t.Errorf("the old list was changed: %v", l)
	}
}

func TestDecidePromise(t *testing.T) {
	slave := Lineage{Role: RoleSlave, Epochs: epochs.History{entryOf(3, 0, 3)}, Promised: keyOf(4, 4)}
	master := Lineage{Role: RoleSyncMaster, Epochs: epochs.History{entryOf(3, 0, 3)}, Promised: keyOf(3, 3), WasWritable: true}
	starting := Lineage{Role: RoleSyncMaster, Epochs: epochs.History{entryOf(3, 0, 3)}, Promised: keyOf(3, 3), CandidateEpoch: keyOf(5, 50)}
	for _, tc := range []struct {
		name           string
		l              Lineage
		p              epochs.Key
		promised, down bool
		links, changed bool
	}{
		{"only asks", slave, epochs.Key{}, false, false, false, false},
		{"newer", slave, keyOf(5, 5), true, false, true, true},
		{"the same again", slave, keyOf(4, 4), true, false, true, false},
		{"equal, other id", slave, keyOf(4, 9), false, false, false, false},
		{"older", slave, keyOf(3, 3), false, false, false, false},
		{"a master", master, keyOf(4, 4), true, true, true, true},
		{"a master's own", master, keyOf(3, 3), false, false, false, false},
		{"another candidate, lower", starting, keyOf(4, 4), false, false, false, false},
		{"another candidate, equal", starting, keyOf(5, 5), false, false, false, false},
		{"another candidate, higher", starting, keyOf(6, 6), true, true, true, true},
	} {
		d := DecidePromise(tc.l, PromiseRequest{Epoch: tc.p}, nil)
		if d.Accepted != tc.promised || d.StepDown != tc.down || d.DropLinks != tc.links || d.NeedsSave != tc.changed {
			t.Errorf("%s: %+v", tc.name, d)
		}
		switch {
		case d.NeedsSave && (d.NextLineage.Promised != tc.p || d.NextLineage.Role != RoleSlave || d.NextLineage.WasWritable || d.NextLineage.CandidateEpoch != epochs.Key{}):
			t.Errorf("%s: saves %+v", tc.name, d.NextLineage)
		case !d.NeedsSave && !reflect.DeepEqual(d.NextLineage, tc.l):
			t.Errorf("%s: changed to %+v", tc.name, d.NextLineage)
		}
	}
}

func TestDecideLead(t *testing.T) {
	list := epochs.History{entryOf(1, 0, 1)}
	peer := func(id int64, end int64, f func(h *PeerState)) PeerState {
		h := PeerState{NodeID: id, Epochs: list, Promised: list.Last().Key(), End: end, Complete: true}
		if f != nil {
			f(&h)
		}
		return h
	}
	promised := func(h *PeerState) { h.GavePromise, h.Promised = true, keyOf(2, 20) }
	base := LeadFacts{
		Lineage: Lineage{Role: RoleSyncMaster, Epochs: list, Promised: list.Last().Key()}, End: 100, SyncMaster: true, NumNodes: 3, RequiredSlaves: 1,
	}
	for _, tc := range []struct {
		name   string
		change func(s *LeadFacts)
		want   LeadAction
		reason string
		key    epochs.Key
	}{
		{"no response", func(*LeadFacts) {}, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"one complete peer", func(s *LeadFacts) { s.Peers = []PeerState{peer(1, 100, nil)} }, LeadAsk, "", keyOf(2, 0)},
		{"one peer, incomplete", func(s *LeadFacts) {
			s.Peers = []PeerState{peer(1, 100, func(h *PeerState) { h.Complete = false })}
		}, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"all, none complete", func(s *LeadFacts) {
			s.Lineage.Unclean = true
			f := func(h *PeerState) { h.Complete = false }
			s.Peers = []PeerState{peer(1, 100, f), peer(2, 100, f)}
		}, LeadAsk, "", keyOf(2, 0)},
		{"async, and a peer is silent", func(s *LeadFacts) {
			s.SyncMaster, s.StartWaitOver, s.ProposedEpoch = false, true, keyOf(2, 20)
			s.Lineage.CandidateEpoch = s.ProposedEpoch
			s.Peers = []PeerState{peer(1, 100, promised)}
		}, LeadNow, "", keyOf(2, 20)},
		{"async, and a peer is a candidate too", func(s *LeadFacts) {
			s.SyncMaster, s.StartWaitOver, s.ProposedEpoch = false, true, keyOf(2, 20)
			s.Lineage.CandidateEpoch = s.ProposedEpoch
			s.Peers = []PeerState{peer(1, 100, promised), peer(2, 100, nil)}
		}, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"incomplete itself", func(s *LeadFacts) { s.Lineage.Unclean = true; s.Peers = []PeerState{peer(1, 100, nil)} }, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"alone", func(s *LeadFacts) { s.NumNodes = 1 }, LeadAsk, "", keyOf(2, 0)},
		{"alone, bytes are gone", func(s *LeadFacts) { s.NumNodes, s.Lineage.DurableEnd = 1, 101 }, LeadWait, ReasonLogLost, epochs.Key{}},
		{"alone, bytes are gone, forced", func(s *LeadFacts) { s.NumNodes, s.Lineage.DurableEnd, s.Force = 1, 101, true }, LeadAsk, "", keyOf(2, 0)},
		{"async, bytes are gone, one response", func(s *LeadFacts) {
			s.SyncMaster, s.StartWaitOver, s.Lineage.DurableEnd = false, true, 101
			s.Peers = []PeerState{peer(1, 100, nil)}
		}, LeadWait, ReasonLogLost, epochs.Key{}},
		{"async, bytes are gone, all responses", func(s *LeadFacts) {
			s.SyncMaster, s.StartWaitOver, s.Lineage.DurableEnd, s.Peers = false, true, 101, []PeerState{peer(1, 100, nil), peer(2, 100, nil)}
		}, LeadAsk, "", keyOf(2, 0)},
		{"required 2: itself", func(s *LeadFacts) { s.RequiredSlaves = 2 }, LeadAsk, "", keyOf(2, 0)},
		{"required above n", func(s *LeadFacts) { s.RequiredSlaves = 9; s.Lineage.LacksHistory = true }, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"clean stop", func(s *LeadFacts) { s.CleanStop, s.Lineage.WasWritable = true, true }, LeadContinue, "", keyOf(1, 1)},
		{"clean stop, was not writable", func(s *LeadFacts) { s.CleanStop = true }, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"clean stop, incomplete", func(s *LeadFacts) { s.CleanStop, s.Lineage.WasWritable, s.Lineage.Unclean = true, true, true }, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"clean stop, newer promise", func(s *LeadFacts) {
			s.CleanStop, s.Lineage.WasWritable, s.Lineage.Promised = true, true, keyOf(7, 7)
		}, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"a newer epoch", func(s *LeadFacts) {
			s.Peers = []PeerState{peer(1, 100, func(h *PeerState) { h.Promised = keyOf(5, 5) })}
		}, LeadStepDown, "", keyOf(5, 5)},
		{"its own candidacy", func(s *LeadFacts) {
			s.Lineage.CandidateEpoch = keyOf(5, 5)
			s.Peers = []PeerState{peer(1, 100, func(h *PeerState) { h.Promised = keyOf(4, 5) })}
		}, LeadAsk, "", keyOf(6, 5)},
		{"another epoch of the number", func(s *LeadFacts) {
			s.Peers = []PeerState{peer(1, 100, func(h *PeerState) { h.Promised.ID, h.Epochs = 9, epochs.History{entryOf(1, 0, 9)} })}
		}, LeadWait, ReasonEpochConflict, epochs.Key{}},
		{"a longer log", func(s *LeadFacts) { s.Peers = []PeerState{peer(1, 101, nil)} }, LeadCopy, "", epochs.Key{}},
		{"a longer log, tried", func(s *LeadFacts) { s.Peers, s.Diverged = []PeerState{peer(1, 101, nil)}, true }, LeadWait, ReasonLogDiverges, epochs.Key{}},
		{"a longer log, tried, forced", func(s *LeadFacts) {
			s.Peers, s.Diverged, s.Force = []PeerState{peer(1, 101, nil)}, true, true
		}, LeadAsk, "", keyOf(2, 0)},
		{"a better log that parts", func(s *LeadFacts) {
			s.Lineage.Promised = keyOf(2, 2)
			s.Peers = []PeerState{peer(1, 50, func(h *PeerState) {
				h.Epochs = epochs.History{entryOf(1, 0, 1), entryOf(2, 40, 2)}
				h.Promised = keyOf(2, 2)
			})}
		}, LeadWait, ReasonLogDiverges, epochs.Key{}},
		{"promotion of a worse log", func(s *LeadFacts) {
			s.IsPromotion, s.Lineage.Role, s.Peers = true, RoleSlave, []PeerState{peer(1, 101, nil)}
		}, LeadWait, ReasonNotBest, epochs.Key{}},
		{"promotion that has begun, a longer log", func(s *LeadFacts) { s.IsPromotion, s.Peers = true, []PeerState{peer(1, 101, nil)} }, LeadCopy, "", epochs.Key{}},
		{"promotion that has asked, a longer log", func(s *LeadFacts) {
			s.IsPromotion, s.ProposedEpoch, s.Peers = true, keyOf(2, 20), []PeerState{peer(1, 101, promised)}
		}, LeadCopy, "", epochs.Key{}},
		{"promotion that has begun, a better log that parts", func(s *LeadFacts) {
			s.IsPromotion, s.Peers = true, []PeerState{peer(1, 50, func(h *PeerState) { h.Epochs = epochs.History{entryOf(1, 0, 1), entryOf(2, 40, 2)} })}
		}, LeadWait, ReasonLogDiverges, epochs.Key{}},
		{"promotion after a clean stop", func(s *LeadFacts) {
			s.IsPromotion, s.CleanStop, s.Lineage.WasWritable, s.Peers =
				true, true, true, []PeerState{peer(1, 100, nil)}
		}, LeadAsk, "", keyOf(2, 0)},
		{"promotion with too few", func(s *LeadFacts) { s.IsPromotion, s.Lineage.Role = true, RoleSlave }, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"forced promotion with too few", func(s *LeadFacts) { s.IsPromotion, s.Force, s.Lineage.Role = true, true, RoleSlave }, LeadAsk, "", keyOf(2, 0)},
		{"forced promotion that no node promises", func(s *LeadFacts) {
			s.IsPromotion, s.Force, s.ProposedEpoch, s.Peers = true, true, keyOf(2, 20), []PeerState{peer(1, 100, nil)}
		}, LeadNow, "", keyOf(2, 20)},
		{"promotion above a newer promise", func(s *LeadFacts) {
			s.IsPromotion, s.Peers = true, []PeerState{peer(1, 100, func(h *PeerState) { h.Promised = keyOf(5, 5) })}
		}, LeadAsk, "", keyOf(6, 0)},
		{"forced promotion", func(s *LeadFacts) { s.IsPromotion, s.Force, s.Peers = true, true, []PeerState{peer(1, 101, nil)} }, LeadAsk, "", keyOf(2, 0)},
		{"promised", func(s *LeadFacts) {
			s.ProposedEpoch, s.Peers = keyOf(2, 20), []PeerState{peer(1, 100, promised)}
			s.Lineage.CandidateEpoch = s.ProposedEpoch
		}, LeadNow, "", keyOf(2, 20)},
		{"not promised", func(s *LeadFacts) {
			s.ProposedEpoch, s.Peers = keyOf(2, 20), []PeerState{peer(1, 100, nil)}
			s.Lineage.CandidateEpoch = s.ProposedEpoch
		}, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"async, early", func(s *LeadFacts) { s.SyncMaster = false; s.Peers = []PeerState{peer(1, 100, nil)} }, LeadWait, ReasonNotEnoughNodes, epochs.Key{}},
		{"async, waited", func(s *LeadFacts) { s.SyncMaster, s.StartWaitOver = false, true }, LeadAsk, "", keyOf(2, 0)},
		{"async, a longer log", func(s *LeadFacts) {
			s.SyncMaster, s.StartWaitOver, s.Peers = false, true, []PeerState{peer(1, 101, nil)}
		}, LeadCopy, "", epochs.Key{}},
	} {
		s := base
		s.Lineage = base.Lineage.Clone()
		tc.change(&s)
		d := DecideLead(s)
		if d.Action != tc.want || d.Reason != tc.reason || d.Epoch != tc.key || d.Action == LeadWait && d.Remedy == "" {
			t.Errorf("%s: %+v", tc.name, d)
		}
	}
}

func TestDecideEmptyFollow(t *testing.T) {
	peers := []PeerState{{Promised: keyOf(3, 3)}, {Promised: keyOf(2, 2), Epochs: epochs.History{entryOf(5, 0, 5)}}}
	for _, tc := range []struct {
		promise     epochs.Key
		peers       []PeerState
		n, required int
		follow      bool
		want        epochs.Key
	}{
		{epochs.Key{}, peers[:1], 3, 1, false, epochs.Key{}},
		{epochs.Key{}, peers, 3, 1, true, keyOf(5, 5)},
		{keyOf(1, 1), nil, 3, 1, true, keyOf(1, 1)},
		{epochs.Key{}, peers[:1], 2, 1, true, keyOf(3, 3)},
		{epochs.Key{}, nil, 1, 0, true, epochs.Key{}},
		{epochs.Key{}, peers[:1], 5, 0, true, keyOf(3, 3)},
	} {
		d := DecideFollowWithoutPromise(Lineage{Role: RoleSlave, Promised: tc.promise}, tc.peers, tc.n, tc.required)
		if d.Granted != tc.follow || d.NextLineage.Promised != tc.want || d.Granted != (d.MissingPeerCount == 0) || d.NeedsSave != (tc.want != tc.promise) {
			t.Errorf("%+v: %+v", tc, d)
		}
	}
}

func TestReadable(t *testing.T) {
	base := MasterProgress{Written: 100, Flushed: 80, Acked: 60, InSyncSlaves: 1, RequiredSlaves: 1, EpochStart: 50, SyncMaster: true}
	for _, tc := range []struct {
		name   string
		change func(p *MasterProgress)
		want   int64
		by     LimitingWatermark
	}{
		{"acked", func(*MasterProgress) {}, 60, LimitAcked},
		{"async", func(p *MasterProgress) { p.SyncMaster = false }, 100, LimitWritten},
		{"async, sync flush", func(p *MasterProgress) { p.SyncMaster, p.SyncFlush = false, true }, 80, LimitFlushed},
		{"sync flush behind the acks", func(p *MasterProgress) { p.SyncFlush, p.Acked = true, 90 }, 80, LimitFlushed},
		{"acks of an older epoch", func(p *MasterProgress) { p.Acked = 49 }, 0, LimitAcked},
		{"too few in sync", func(p *MasterProgress) { p.InSyncSlaves = 0 }, 100, LimitWritten},
		{"too few, sync flush", func(p *MasterProgress) { p.InSyncSlaves, p.SyncFlush = 0, true }, 80, LimitFlushed},
		{"too few, refused", func(p *MasterProgress) { p.InSyncSlaves, p.NeedsReplicas = 0, true }, 0, LimitInSync},
	} {
		p := base
		tc.change(&p)
		if n, by := ReadableEnd(p); n != tc.want || by != tc.by {
			t.Errorf("%s: %d by %d", tc.name, n, by)
		}
	}
}

func TestBooted(t *testing.T) {
	l := Lineage{Role: RoleSyncMaster, Epochs: epochs.History{entryOf(1, 0, 1)}, Promised: keyOf(1, 1), WasWritable: true, BootID: "x", DurableEnd: 50}
	for _, tc := range []struct {
		name              string
		b                 StartupFacts
		sync              bool
		unclean, writable bool
		wantRole          Role
		wantForgetting    bool
	}{
		{"clean", StartupFacts{Role: RoleSyncMaster, CleanStop: true, BootID: "y", End: 50}, false, false, true, RoleSyncMaster, false},
		{"killed", StartupFacts{Role: RoleSyncMaster, BootID: "x", End: 50}, false, false, false, RoleSyncMaster, false},
		{"machine down", StartupFacts{Role: RoleSyncMaster, BootID: "y", End: 50}, false, true, false, RoleSyncMaster, false},
		{"machine down, sync flush", StartupFacts{Role: RoleSyncMaster, BootID: "y", End: 50}, true, false, false, RoleSyncMaster, false},
		{"the log is shorter", StartupFacts{Role: RoleSyncMaster, CleanStop: true, BootID: "x", End: 49}, true, true, false, RoleSyncMaster, false},
		{"the log has lost", StartupFacts{Role: RoleSyncMaster, CleanStop: true, BootID: "x", End: 60, LostData: true}, true, true, false, RoleSyncMaster, false},
		{"config says slave", StartupFacts{Role: RoleSlave, CleanStop: true, BootID: "x", End: 50}, false, false, true, RoleSyncMaster, false},
		{"config says async", StartupFacts{Role: RoleAsyncMaster, CleanStop: true, BootID: "x", End: 50}, false, false, true, RoleAsyncMaster, false},
		{"from the backup", StartupFacts{Role: RoleSyncMaster, CleanStop: true, BootID: "x", End: 50, LineageFromBackup: true}, false, false, false, RoleSyncMaster, true},
	} {
		l.SyncFlush = tc.sync
		got := AfterBoot(l, tc.b)
		if got.Unclean != tc.unclean || got.WasWritable != tc.writable || got.Role != tc.wantRole || got.BootID != tc.b.BootID || got.LacksHistory != tc.wantForgetting ||
			(got.Promised == epochs.Key{}) != tc.wantForgetting {
			t.Errorf("%s: %+v", tc.name, got)
		}
	}
	l.SyncFlush, l.BootID = false, ""
	if got := AfterBoot(l, StartupFacts{Role: RoleSyncMaster, End: 50}); !got.Unclean {
		t.Error("without boot ids a crash counts as one of the process alone")
	}
	slave := Lineage{Role: RoleSlave, Promised: keyOf(2, 2)}
	if got := AfterBoot(slave, StartupFacts{Role: RoleSyncMaster, CleanStop: true}); got.Role != RoleSlave {
		t.Errorf("the config made a slave %v", got.Role)
	}
	for _, tc := range []struct {
		b        StartupFacts
		complete bool
	}{{StartupFacts{CleanStop: true}, false}, {StartupFacts{CleanStop: true, End: 5}, true}, {StartupFacts{End: 5}, false}} {
		if got := NewLineage(tc.b); got.Complete() != tc.complete {
			t.Errorf("%+v: %+v", tc.b, got)
		}
	}
}

func TestOutrankedAndContested(t *testing.T) {
	l := Lineage{Epochs: epochs.History{entryOf(3, 0, 3)}, Promised: keyOf(3, 3)}
	same, newer, twin := PeerState{Promised: keyOf(3, 3)}, PeerState{Promised: keyOf(4, 4)}, PeerState{Promised: keyOf(3, 9)}
	writable := twin
	writable.WritableMaster = true
	if Outranked(l, []PeerState{same, twin}) || !Outranked(l, []PeerState{same, newer}) {
		t.Error("outranked by the wrong one")
	}
	if HasEpochConflict(l, []PeerState{same, newer, twin}) || !HasEpochConflict(l, []PeerState{writable}) {
		t.Error("contested by the wrong one")
	}
}

func TestDrainRefusal(t *testing.T) {
	l := Lineage{Role: RoleSyncMaster, Epochs: epochs.History{entryOf(1, 0, 1), entryOf(3, 70, 3)}}
	slave := l
	slave.Role = RoleSlave
	for name, tc := range map[string]struct {
		l        Lineage
		writable bool
		key      epochs.Key
		want     string
	}{
		"its slave":          {l, true, keyOf(3, 3), ""},
		"of an older epoch":  {l, true, keyOf(1, 1), ReasonOtherEpoch},
		"of another epoch 3": {l, true, keyOf(3, 4), ReasonOtherEpoch},
		"not writable":       {l, false, keyOf(3, 3), ReasonNotWritableMaster},
		"a slave":            {slave, true, keyOf(3, 3), ReasonNotWritableMaster},
	} {
		reason, remedy := DrainRefusal(tc.l, tc.writable, DrainRequest{Epoch: tc.key})
		if reason != tc.want || (reason == "") != (remedy == "") {
			t.Errorf("%s: %q, %q", name, reason, remedy)
		}
	}
}

// keyOf and entryOf keep the rows of tables short.
func keyOf(number int64, id uint64) epochs.Key { return epochs.Key{Number: number, ID: id} }

func entryOf(number, start int64, id uint64) epochs.Entry { return keyOf(number, id).EntryAt(start) }
