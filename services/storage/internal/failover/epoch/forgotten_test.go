package epoch

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// The nodes 1, 2 and 4 have elected a master in epoch 2, unknown to the old master 0 and its slave 3. Then 1 and 2 lose
// their folders. If they followed node 0, it would confirm puts again beside the only copy of epoch 2.
func TestEmptiedNodesDoNotVouchForEachOther(t *testing.T) {
	stale := PeerState{Epochs: epochs.History{entryOf(1, 0, 1)}, Promised: keyOf(1, 1), Complete: true}
	current := PeerState{Epochs: epochs.History{entryOf(1, 0, 1), entryOf(2, 50, 2)}, Promised: keyOf(2, 2), Complete: true}
	emptied, restored := PeerState{LacksHistory: true}, PeerState{LacksHistory: true, Epochs: stale.Epochs}
	informed := PeerState{LacksHistory: true, Promised: current.Promised}
	for name, tc := range map[string]struct {
		peers []PeerState
		want  epochs.Key // zero: it waits for one more peer
	}{
		"the current node is away":              {[]PeerState{stale, emptied, stale}, epochs.Key{}},
		"a peer has an older copy of its file":  {[]PeerState{stale, restored, stale}, epochs.Key{}},
		"a stale node is away":                  {[]PeerState{stale, emptied, current}, epochs.Key{}},
		"the other empty node is away":          {[]PeerState{stale, stale, current}, current.Promised},
		"the other empty node has learned it":   {[]PeerState{stale, informed, stale}, current.Promised},
		"all respond":                           {[]PeerState{stale, emptied, stale, current}, current.Promised},
		"all respond, and all but one are new":  {[]PeerState{emptied, emptied, emptied, current}, current.Promised},
		"all but one respond, and most are new": {[]PeerState{emptied, emptied, current}, epochs.Key{}},
	} {
		d := DecideFollowWithoutPromise(Lineage{Role: RoleSlave, LacksHistory: true}, tc.peers, 5, 2)
		waits := tc.want == epochs.Key{}
		if d.Granted == waits || d.NextLineage.Promised != tc.want || waits && d.MissingPeerCount != 1 {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
