package witness

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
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
			<-time.After(probeInterval)
			synctest.Wait()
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

func TestAFarWitnessSeesACrashAndACopy(t *testing.T) {
	const roundTrip, timeout = 150 * time.Millisecond, 3 * time.Second
	for name, queryTime := range map[string]time.Duration{
		"plain text": 3 * roundTrip, "TLS": 4 * roundTrip, "TLS after a slow lookup": 6*time.Second + 4*roundTrip,
	} {
		synctest.Test(t, func(t *testing.T) {
			r, record := withBoth(t)
			defer r.Close()
			var located atomic.Bool
			r.opts.QueryNode = func(ctx context.Context, _ string, _ epoch.PromiseRequest) (epoch.PeerState, error) {
				if !backoff.Sleep(ctx, queryTime) {
					return epoch.PeerState{}, ctx.Err()
				}
				located.Store(true)
				return epoch.PeerState{ProcessID: 7}, nil
			}
			r.opts.IsNodeGone = func(context.Context, string, time.Duration) bool { return located.Load() }
			master, slave := request(epoch.WitnessRead, record.ID, 0), request(epoch.WitnessRead, record.ID, 0)
			master.IsServingMaster, master.Address, master.ProcessID, master.Timeout = true, "master:1", 7, timeout
			slave.NodeID, slave.MasterDead, slave.Timeout = 1, true, timeout
			for range 10 {
				began := time.Now()
				if r.ask(master); time.Since(began) > timeout/4 {
					t.Errorf("%s: the master's heartbeat has waited for %v", name, time.Since(began))
				}
				<-time.After(time.Second)
			}
			if a, err := r.Consult(t.Context(), slave); err != nil || !a.GrantsVote {
				t.Errorf("%s: the witness does not vote after the crash; error: %v", name, err)
			}
			master.ProcessID++
			r.Consult(t.Context(), master)
			<-time.After(probeInterval)
			if _, err := r.Consult(t.Context(), master); errdefs.ReasonOf(err) != epoch.ReasonSameNode {
				t.Errorf("%s: a copy of the master gets %v", name, err)
			}
		})
	}
}
