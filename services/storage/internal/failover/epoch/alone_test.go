package epoch

import (
	"testing"
	"time"
)

// pairView is node 1 of a pair whose record has both nodes. Node 0 does not respond.
func pairView(writable bool) *view {
	v := newView()
	v.master, v.slave, v.Writable, v.UpstreamID = nil, nil, writable, None
	v.Lineage.Membership.Members, v.Lineage.GroupAcks.WitnessRecordID = []int64{0, 1}, 7
	f := v.e.ElectorConfig
	f.Peers, f.WitnessAddress, f.StallTimeout = f.Peers[:1], "witness", 2*f.Timeout
	v.e = NewElector(f, v.LocalState)
	return v
}

// passWithWitness lets a timeout pass in which only the witness responds.
func (v *view) passWithWitness() {
	v.pass(int(v.e.Timeout / time.Second))
	record := WitnessRecord{ID: 7, Epoch: v.Lineage.Epochs.Last().Key(), InSync: []int64{0, 1}}
	v.e.ObserveWitness(v.LocalState, v.Now, WitnessAnswer{Record: record, GrantsVote: true})
}

func TestANodeThatCannotGoOnDoesNotAskToBeTheOnlyCopy(t *testing.T) {
	for name, tc := range map[string]struct {
		fail func(*view)
		asks bool
	}{
		"it is healthy":             {func(*view) {}, true},
		"it stops":                  {func(v *view) { v.Stopping = true }, false},
		"its disk has just filled":  {func(v *view) { v.disk.Full = true }, false},
		"its disk has just stalled": {func(v *view) { v.disk.Busy = true }, false},
	} {
		master, early, candidate := pairView(true), pairView(true), pairView(false)
		early.passWithWitness()
		if !early.e.UpdateSoloMode(early.LocalState) {
			t.Fatal("a healthy master does not ask to go on alone")
		}
		for _, v := range []*view{master, early, candidate} {
			tc.fail(v)
			v.passWithWitness()
		}
		if asks := master.e.UpdateSoloMode(master.LocalState); asks != tc.asks {
			t.Errorf("%s: the master asks: %t", name, asks)
		}
		if r := early.e.WitnessRequest(early.LocalState); (r.Action == WitnessSave) != tc.asks {
			t.Errorf("%s: the master that has asked before sends %+v", name, r)
		}
		if _, asks := candidate.e.WitnessElectRequest(candidate.LocalState, keyOf(2, 2)); asks != tc.asks {
			t.Errorf("%s: the candidate asks: %t", name, asks)
		}
	}
}

func TestABallotFromBeforeALoneChangeDoesNotBringTheSlaveBack(t *testing.T) {
	v := pairView(true)
	if v.e.TryConfirmTablesAlone(v.LocalState) {
		t.Error("a master that is not alone confirms tables alone")
	}
	v.passWithWitness()
	v.e.UpdateSoloMode(v.LocalState)
	v.e.ObserveWitness(v.LocalState, v.Now, WitnessAnswer{Record: v.e.solo.requestedRecord})
	v.e.UpdateSoloMode(v.LocalState)
	if !v.e.TryConfirmTablesAlone(v.LocalState) {
		t.Fatal("a master that is alone does not confirm tables")
	}
	slave := agreedPeer(0)
	slave.Ballot.ConfigSync = SyncSteady
	changed := v.Now
	v.Now = changed.Add(time.Millisecond)
	for _, asked := range []time.Time{changed.Add(-time.Millisecond), v.Now} {
		v.e.ObservePeerAnswer(v.LocalState, 0, asked, *slave)
		if waits := v.e.awaitsSlaveTables(v.LocalState); waits != asked.Before(changed) {
			t.Errorf("with a ballot from %v after the change, the master waits: %t", asked.Sub(changed), waits)
		}
	}
}
