package epoch

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestWhoMayReplaceANodeThatWasGivenUp(t *testing.T) {
	forced, later := keyOf(2, 2), keyOf(3, 3)
	master := func(survivors ...int64) PeerState {
		return PeerState{Promised: forced, WritableMaster: true, PromotionSurvivors: survivors}
	}
	candidate := PeerState{NodeID: 1, Promised: forced, Ballot: Ballot{CandidateEpoch: 3}}
	for name, tc := range map[string]struct {
		peers []PeerState
		want  epochs.Key // The zero value means that node 4 waits.
	}{
		"the only survivor responds":     {[]PeerState{master(0)}, forced},
		"both survivors respond":         {[]PeerState{master(0, 1), {NodeID: 1, Promised: forced}}, forced},
		"another replacement responds":   {[]PeerState{master(0), {NodeID: 3, LacksHistory: true}}, forced},
		"a survivor knows a later epoch": {[]PeerState{master(0, 1), {NodeID: 1, Promised: later}}, later},
		"the master was not forced":      {[]PeerState{master()}, epochs.Key{}},
		"the node has joined before":     {[]PeerState{master(0, 4)}, epochs.Key{}},
		"a survivor is silent":           {[]PeerState{master(0, 1)}, epochs.Key{}},
		"a survivor is empty":            {[]PeerState{master(0, 1), {NodeID: 1, LacksHistory: true}}, epochs.Key{}},
		"a survivor is a candidate":      {[]PeerState{master(0, 1), candidate}, epochs.Key{}},
	} {
		d := DecideReplacementFollow(Lineage{Role: RoleSlave, LacksHistory: true}, 4, tc.peers)
		if d.Granted != (tc.want != epochs.Key{}) || d.NextLineage.Promised != tc.want {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
