package epoch

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestMasterLossNamesTheCause(t *testing.T) {
	at := func(second int64) LocalState { return LocalState{Now: time.Unix(second, 0)} }
	serving := PeerState{NodeID: 7, WritableMaster: true, Promised: epochs.Key{Number: 4}}
	stalled, slave := serving, serving
	stalled.Ballot.CannotServeReason, slave.WritableMaster = ReasonDiskStalled, false
	answers := func(h PeerState) func(*Elector) {
		return func(e *Elector) { e.ObservePeerAnswer(at(2), 1, at(2).Now, h) }
	}
	stops := func(e *Elector) {
		e.ObservePeerHeartbeat(at(2), PromiseRequest{NodeID: 7, Stopping: true})
		e.ObserveDeath(1, at(3).Now)
	}
	for _, c := range []struct {
		then        func(*Elector)
		cause       string
		servedUntil int64
	}{
		{func(*Elector) {}, CauseMasterSilent, 1},
		{func(e *Elector) { e.ObserveDeath(1, at(2).Now) }, CauseMasterCrashed, 2},
		{stops, CauseMasterStopped, 1},
		{answers(stalled), ReasonDiskStalled, 1},
		{answers(slave), CauseMasterSteppedDown, 1},
	} {
		e := NewElector(ElectorConfig{
			Peers: []string{"a", "b"}, Timeout: time.Second, Jitter: func(time.Duration) time.Duration { return 0 },
		}, at(0))
		if got := e.MasterLoss(); got != (MasterLoss{Peer: None}) {
			t.Fatalf("a node that has seen no master reports %+v", got)
		}
		e.ObservePeerAnswer(at(1), 1, at(1).Now, serving)
		c.then(e)
		if got, want := e.MasterLoss(), (MasterLoss{c.cause, 1, 4, at(c.servedUntil).Now}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
