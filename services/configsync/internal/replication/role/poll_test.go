package role

import (
	"testing"

	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestAStandbyIgnoresTheTablesOfTheNodesThatItHasReplaced(t *testing.T) {
	for name, tc := range map[string]struct {
		own, peers     int64
		listed, ignore bool
	}{
		"an earlier generation":           {epochs.GenerationFloor(1) + 1, 5, false, true},
		"a standby promoted by release 5": {3, 5, false, true},
		"a peer that lists this node":     {epochs.GenerationFloor(1) + 1, 5, true, false},
		"a peer that has yet to restart":  {5, 4, false, false},
	} {
		log := make(epochs.History, 1)
		a := syncer.PeerStatus{Epoch: tc.peers, ListsUsAsPeer: tc.listed, Histories: []epochs.History{log}}
		if got := isReplacedPeer(a, storageclient.Role{IsWritableMaster: true, Epoch: tc.own, HistoryIfMaster: log}); got != tc.ignore {
			t.Errorf("%s: ignored: %t", name, got)
		}
	}
}
