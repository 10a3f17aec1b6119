package witness

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

func TestTheWitnessVotesAtOnceOnlyIfItSeesTheDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, record := withBoth(t)
		var resolves, located, gone bool
		r.opts.QueryNode = func(context.Context, string, epoch.PromiseRequest) (epoch.PeerState, error) {
			if located = resolves; !located {
				return epoch.PeerState{}, errors.New("no such host")
			}
			return epoch.PeerState{ProcessID: 7}, nil
		}
		r.opts.IsNodeGone = func(_ context.Context, address string, _ time.Duration) bool {
			return located && gone && address == "master:1"
		}
		master, slave := request(epoch.WitnessRead, record.ID, 0), request(epoch.WitnessRead, record.ID, 0)
		master.IsServingMaster, master.Address, master.ProcessID, master.Timeout = true, "master:1", 7, time.Minute
		slave.NodeID, slave.MasterDead, slave.Timeout = 1, true, time.Minute
		expectVote := func(want bool, when string) {
			<-time.After(masterProbeInterval)
			if a, err := r.Consult(t.Context(), slave); err != nil || a.GrantsVote != want {
				t.Errorf("%s, the vote is %t; error: %v", when, a.GrantsVote, err)
			}
		}
		r.ask(master)
		expectVote(false, "on the word of the slave alone")
		resolves, gone = true, true
		r.ask(master)
		expectVote(true, "when a master is gone whose name has resolved late")
		gone = false
		r.ask(master)
		expectVote(false, "after a further call of the master")
	})
}
