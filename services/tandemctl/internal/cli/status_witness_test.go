package cli

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func withWitness(w *storagev1.WitnessStatus) func(*client.NodeStatus) {
	w.Address, w.Remedy = "w:1", "mend the witness"
	return func(s *client.NodeStatus) { s.Failover.Witness = w }
}

func report(s *clienttest.Storage, status *client.NodeStatus) {
	s.OnStatus(func(st *storagev1.StatusResponse) { proto.Reset(st); proto.Merge(st, status) })
}

func TestStatusWithAWitness(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	pairs := []*storagev1.WitnessedPair{{BrokerName: "other", Epoch: 3, Nodes: []int64{1}}}
	type witness = storagev1.WitnessStatus
	for _, tc := range []struct {
		st    *client.NodeStatus
		code  int
		shown string
	}{
		{electing("", asMaster, withWitness(&witness{Nodes: []int64{0, 1}})), exitOK, "w:1: responds, complete nodes 0,1"},
		{electing("", asMaster, withWitness(&witness{SameMachine: true})), exitOK, "! its witness w:1 runs on the same"},
		{electing("ONE_COPY", asMaster, withWitness(&witness{Alone: true})), exitFailed, "have one copy\n  ! ONE_COPY"},
		{electing("", withWitness(&witness{Reason: "NO_WITNESS"})), exitFailed, "NO_WITNESS\n    -> mend the witness"},
		{electing("", asMaster, func(s *client.NodeStatus) { s.WitnessedPairs = pairs }), exitOK, "WITNESS OF"},
		{&client.NodeStatus{Role: storagev1.Role_ROLE_WITNESS, Version: "test", WitnessedPairs: pairs}, exitOK, "none since the start\n"},
	} {
		report(s, tc.st)
		if r := ctl(t, s.Addr(), "", "status"); r.code != tc.code || !strings.Contains(r.out, tc.shown) {
			t.Errorf("%q: %+v", tc.shown, r)
		}
		if r := ctl(t, s.Addr(), "", "status", "-o", "json"); r.code != tc.code || strings.Count(r.out, "\n") != 1 {
			t.Errorf("%q, JSON: %+v", tc.shown, r)
		}
	}
}

func TestAWitnessAmongTheAddressesIsNoBrokerGroup(t *testing.T) {
	master, witness := clienttest.Start(t, clienttest.Options{}), clienttest.Start(t, clienttest.Options{})
	report(witness, &client.NodeStatus{Role: storagev1.Role_ROLE_WITNESS, Version: "test"})
	both := witness.Addr() + "," + master.Addr()
	if r := ctl(t, both, "", "status"); r.code != exitOK || strings.Contains(r.out+r.err, witness.Addr()) {
		t.Errorf("%+v", r)
	}
	if r := ctl(t, both, "", "put", "--topic", "demo", "hello"); r.code != exitOK {
		t.Errorf("%+v", r)
	}
}

func TestHintsAboutAPair(t *testing.T) {
	type witness = storagev1.WitnessStatus
	leftOut := electing("ONE_COPY", withWitness(&witness{Nodes: []int64{1}}))
	blind := electing("NO_WITNESS", withWitness(&witness{Reason: "NO_WITNESS"}))
	alone := electing("ONE_COPY", asMaster, withWitness(&witness{Alone: true}))
	for want, got := range map[string]string{
		"has gone on alone.\nEvery message": promoteQuestion("a:1", leftOut, true),
		"The witness cannot say":            promoteQuestion("a:1", blind, true),
		"leave --acks out":                  pairOf(alone, 1).next,
		"without its witness w:1":           pairOf(blind, -1).what,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in %q", want, got)
		}
	}
	complete := electing("", withWitness(&witness{Nodes: []int64{0, 1}}))
	if got := promoteQuestion("a:1", complete, true); strings.Contains(got, "gone on alone") {
		t.Errorf("a slave with all messages: %q", got)
	}
}

func TestPlaygroundWithAWitnessUsage(t *testing.T) {
	for _, flag := range []string{"--slaves=2", "--async", "--no-failover", "--ledger"} {
		r := ctl(t, "", "", "playground", "--witness", flag)
		if r.code != exitUsage || !strings.Contains(r.err, "--witness is for a sync master with one slave") {
			t.Errorf("%s: %+v", flag, r)
		}
	}
}
