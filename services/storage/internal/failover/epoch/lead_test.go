package epoch

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// startingMaster is node 0 of three, which was master of epoch 1.
func startingMaster(peers ...PeerState) LeadFacts {
	l := Lineage{Role: RoleSyncMaster, Epochs: epochs.History{entryOf(1, 0, 1)}, Promised: keyOf(1, 1), GroupAcks: RequiredAcks{1, 1, 0}}
	return LeadFacts{Lineage: l, End: 100, SyncMaster: true, NumNodes: 3, RequiredSlaves: 1, Peers: peers}
}

func TestAPromotionByMostNodesIsElected(t *testing.T) {
	for n, want := range map[int]bool{2: true, 3: true, 4: false, 5: false} {
		s := startingMaster(PeerState{GavePromise: true}, PeerState{})
		s.NumNodes, s.IsPromotion, s.Force, s.ProposedEpoch = n, true, true, keyOf(2, 2)
		if d := DecideLead(s); d.Action != LeadNow || d.HasMajority != want {
			t.Errorf("two of %d nodes: %+v", n, d)
		}
	}
}

func TestANodeThatHasLostItsHistoryCompletesNoQuorum(t *testing.T) {
	for _, groupHasEpochs := range []bool{true, false} { // A group without epochs has just left RocketMQ.
		s := startingMaster(PeerState{End: 100, Complete: true, GavePromise: true})
		s.IsPromotion, s.ProposedEpoch = true, keyOf(2, 2)
		want := ReasonNotEnoughNodes
		if !groupHasEpochs {
			s.Lineage.Epochs, want = nil, ""
		}
		if d := DecideLead(s); d.Reason != want {
			t.Errorf("the group has epochs: %t; the decision is %+v, want the reason %q", groupHasEpochs, d, want)
		}
	}
}

func TestAPromotionDoesNotRankTwoEpochsWithOneNumber(t *testing.T) {
	for _, tc := range []struct {
		nodes, required int
		peersEpochID    uint64
		force           bool
		reason          string
	}{{5, 3, 7, false, ReasonEpochConflict}, {5, 3, 7, true, ""}, {5, 3, 2, false, ""}, {2, 1, 7, false, ""}} {
		peers := epochs.History{entryOf(1, 0, 1), entryOf(2, 40, tc.peersEpochID)}
		s := startingMaster(PeerState{Epochs: peers, End: 70, Complete: true, GavePromise: true})
		s.Lineage.Epochs = epochs.History{entryOf(1, 0, 1), entryOf(2, 40, 2)}
		s.NumNodes, s.RequiredSlaves, s.Lineage.GroupAcks = tc.nodes, tc.required, RequiredAcks{tc.required, tc.required, 0}
		s.IsPromotion, s.Force, s.ProposedEpoch = true, tc.force, keyOf(3, 3)
		if d := DecideLead(s); d.Reason != tc.reason {
			t.Errorf("%+v: %+v", tc, d)
		}
	}
}

func TestWithFailoverADivergedMasterStepsDown(t *testing.T) {
	for failover, want := range map[bool]LeadAction{false: LeadWait, true: LeadStepDown} {
		s := startingMaster(PeerState{Epochs: epochs.History{entryOf(1, 0, 1), entryOf(2, 40, 2)}, End: 50, Complete: true})
		s.IsPromotion, s.HasFailover = true, failover
		if d := DecideLead(s); d.Action != want {
			t.Errorf("failover %t: %+v", failover, d)
		}
	}
}

func TestOnlyAgreedPeersMakeAQuorum(t *testing.T) {
	members := []int64{0, 1, 2}
	for name, tc := range map[string]struct {
		ballot Ballot
		reason string
	}{
		"agreed":           {Ballot{HasFailover: true, MembersAgreed: true, Members: members}, ""},
		"no longer agreed": {Ballot{HasFailover: true, Members: members}, ReasonNotAgreed},
		"other members":    {Ballot{HasFailover: true, MembersAgreed: true, Members: []int64{0, 1, 3}}, ReasonNotAgreed},
		"no failover":      {Ballot{}, ReasonNotAgreed},
	} {
		s := startingMaster(PeerState{GavePromise: true, Complete: true, Ballot: tc.ballot})
		s.HasFailover, s.MembersAgreed, s.Lineage.Membership.Members, s.ProposedEpoch = true, true, members, keyOf(2, 2)
		if d := DecideCandidateStep(s); d.Reason != tc.reason {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestAnElectionOvertakesAPromotion(t *testing.T) {
	list := epochs.History{entryOf(1, 0, 1), entryOf(3, 50, 3)}
	for _, tc := range []struct {
		candidate, masterEnd int64
		want                 LeadAction
	}{{2, 100, LeadStepDown}, {3, 100, LeadStepDown}, {4, 100, LeadAsk}, {4, 101, LeadStepDown}} {
		s := startingMaster(PeerState{Epochs: list, End: tc.masterEnd, Complete: true, WritableMaster: true})
		s.IsPromotion, s.HasFailover, s.Lineage.Epochs, s.Lineage.CandidateEpoch = true, true, list, keyOf(tc.candidate, 9)
		if d := DecideLead(s); d.Action != tc.want {
			t.Errorf("%+v: %+v", tc, d)
		}
	}
}

func TestResumes(t *testing.T) {
	same := PeerState{Epochs: epochs.History{entryOf(1, 0, 1)}, Promised: keyOf(1, 1), End: 100, Complete: true}
	peer := func(h PeerState) func(*LeadFacts) { return func(s *LeadFacts) { s.Peers = []PeerState{same, h} } }
	for name, tc := range map[string]struct {
		change func(*LeadFacts)
		want   LeadAction
	}{
		"no peer responds":       {func(s *LeadFacts) { s.Peers = nil }, LeadContinue},
		"peers of its epoch":     {peer(same), LeadContinue},
		"an empty peer":          {peer(PeerState{LacksHistory: true}), LeadContinue},
		"a promise to a loser":   {peer(PeerState{Promised: keyOf(1, 9)}), LeadContinue},
		"a newer promise":        {peer(PeerState{Promised: keyOf(2, 2)}), LeadStepDown},
		"a master of its number": {peer(PeerState{Epochs: epochs.History{entryOf(1, 0, 9)}, WritableMaster: true}), LeadWait},
		"a crash":                {func(s *LeadFacts) { s.CleanStop = false }, LeadAsk},
		"a lower ha.required":    {func(s *LeadFacts) { s.Lineage.GroupAcks = RequiredAcks{2, 2, 0} }, LeadWait},
		"failover is new":        {func(s *LeadFacts) { s.HasFailover = true }, LeadWait},
		"and all respond":        {func(s *LeadFacts) { s.HasFailover, s.Peers = true, []PeerState{same, same} }, LeadAsk},
		"and it is promoted":     {func(s *LeadFacts) { s.HasFailover, s.IsPromotion = true, true }, LeadAsk},
		"failover is agreed":     {func(s *LeadFacts) { s.HasFailover, s.MembersAgreed = true, true }, LeadStepDown},
	} {
		s := startingMaster(same)
		s.CleanStop, s.Lineage.WasWritable = true, true
		tc.change(&s)
		if d := DecideLead(s); d.Action != tc.want {
			t.Errorf("%s: %+v, want action %d", name, d, tc.want)
		}
	}
}

func TestAMasterThatNeverResumesNeedsOnlyTheSlavesThatConfirm(t *testing.T) {
	unclean := PeerState{Epochs: epochs.History{entryOf(1, 0, 1)}, Promised: keyOf(1, 1), End: 100, GavePromise: true}
	for name, tc := range map[string]struct {
		change func(*LeadFacts)
		leads  bool
	}{
		"one is down, one has lost power": {func(*LeadFacts) {}, true},
		"three of five are down":          {func(s *LeadFacts) { s.NumNodes, s.Peers[0].Complete = 5, true }, true},
		"both slaves are down":            {func(s *LeadFacts) { s.Peers = nil }, false},
		"the slave has lost its folder":   {func(s *LeadFacts) { s.Peers[0] = PeerState{GavePromise: true} }, false},
		"the slave does not promise":      {func(s *LeadFacts) { s.Peers[0].GavePromise = false }, false},
		"a crash":                         {func(s *LeadFacts) { s.CleanStop = false }, false},
	} {
		s := startingMaster(unclean)
		s.CleanStop, s.Lineage.WasWritable, s.AlwaysNewEpoch = true, true, true
		tc.change(&s)
		d := DecideLead(s)
		if d.Action == LeadAsk {
			s.ProposedEpoch = keyOf(d.Epoch.Number, 2)
			d = DecideLead(s)
		}
		if tc.leads && (d.Action != LeadNow || d.Epoch.Number != 2) || !tc.leads && d.Action != LeadWait {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
