package epoch

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Node 0 of a pair without ha.failover returns with an empty log, which was durable up to 100.
func TestAMasterWaitsForTheLogThatOnlyItHad(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(s *LeadFacts)
		want   LeadAction
	}{
		"its slave has all":   {func(*LeadFacts) {}, LeadCopy},
		"its slave is behind": {func(s *LeadFacts) { s.Peers[0].End = 99 }, LeadWait},
		"and lost its log":    {func(s *LeadFacts) { s.Peers[0] = PeerState{NodeID: 1, LacksHistory: true} }, LeadWait},
		"it is forced":        {func(s *LeadFacts) { s.Peers[0].End, s.IsPromotion, s.Force = 99, true, true }, LeadAsk},
		"its last epoch is empty": {
			func(s *LeadFacts) { s.Lineage.Epochs = epochs.History{entryOf(1, 0, 1), entryOf(2, 100, 2)} }, LeadCopy,
		},
		"its slave has another tail": {
			func(s *LeadFacts) { s.Lineage.Epochs = epochs.History{entryOf(1, 0, 1), entryOf(2, 50, 2)} }, LeadWait,
		},
		"async, its slave has all":   {func(s *LeadFacts) { s.SyncMaster, s.CleanStop = false, true }, LeadCopy},
		"async, its slave is behind": {func(s *LeadFacts) { s.SyncMaster, s.CleanStop, s.Peers[0].End = false, true, 99 }, LeadWait},
		"async, killed":              {func(s *LeadFacts) { s.SyncMaster = false }, LeadWait},
	} {
		s := startingMaster(PeerState{NodeID: 1, Epochs: epochs.History{entryOf(1, 0, 1)}, End: 100, Complete: true})
		s.NumNodes, s.End, s.StartWaitOver, s.Lineage.DurableEnd, s.Lineage.Unclean = 2, 0, true, 100, true
		tc.change(&s)
		if d := DecideLead(s); d.Action != tc.want || (d.Action == LeadWait) != (d.Reason == ReasonLogLost) {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestOnlyAnUnfinishedRecordIsNotMissed(t *testing.T) {
	for held, missed := range map[int64]bool{100: false, 149: false, 150: true} {
		l := AfterBoot(Lineage{Epochs: epochs.History{entryOf(1, 0, 1)}, DurableEnd: held}, StartupFacts{CleanStop: true, End: 100, PartialRecordEnd: 150})
		if l.asPeerState(100).hasLostBytes() != missed || l.Complete() != (held == 100) {
			t.Errorf("a log that was durable up to %d: %+v", held, l)
		}
	}
}
