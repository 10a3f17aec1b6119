package epoch

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestAnEpochTooFar(t *testing.T) {
	slave := Lineage{Role: RoleSlave, Epochs: epochs.History{entryOf(3, 0, 3)}, Promised: keyOf(4, 4)}
	starting := Lineage{Role: RoleSyncMaster, Epochs: epochs.History{entryOf(3, 0, 3)}, Promised: keyOf(3, 3), CandidateEpoch: keyOf(5, 50)}
	knows := []PeerState{{NodeID: 1, Promised: keyOf(4+MaxEpochJump, 9)}}
	for _, tc := range []struct {
		name  string
		l     Lineage
		peers []PeerState
		epoch int64
		far   bool
	}{
		{"the farthest", slave, nil, 4 + MaxEpochJump, false},
		{"one more", slave, nil, 5 + MaxEpochJump, true},
		{"one more, which a peer makes likely", slave, knows, 5 + MaxEpochJump, false},
		{"a candidate's farthest", starting, nil, 5 + MaxEpochJump, false},
		{"a candidate's, one more", starting, nil, 6 + MaxEpochJump, true},
		{"nothing is known", Lineage{Role: RoleSlave}, nil, 1 << 62, true},
		{"the last number there is", slave, nil, math.MaxInt64, true},
		{"the last one, which a peer makes likely", slave, []PeerState{{NodeID: 1, Promised: keyOf(math.MaxInt64-1, 9)}}, math.MaxInt64, true},
	} {
		d := DecidePromise(tc.l, PromiseRequest{Epoch: keyOf(tc.epoch, 7)}, tc.peers)
		if d.EpochTooFar != tc.far || d.Accepted == tc.far || d.NeedsSave == tc.far || d.StepDown && tc.far || d.DropLinks && tc.far {
			t.Errorf("%s: %+v", tc.name, d)
		}
	}
}

// TestNoCallerMovesAMasterTooFar: the epochs of a Follow are held to the same bound.
func TestNoCallerMovesAMasterTooFar(t *testing.T) {
	for far, want := range map[int64]string{MaxEpochJump: ReasonStaleEpoch, MaxEpochJump + 1: ReasonEpochTooFar, 1<<62 - 2: ReasonEpochTooFar} {
		u, r := testUpstream(), testRequest()
		r.Promised = keyOf(u.Lineage.HighestEpoch().Number+far, 7)
		if a, down := DecideFollow(u, r); a.Action != ActionRefuse || a.Reason != want || down != (want == ReasonStaleEpoch) {
			t.Errorf("%d above: %s %s, down %t", far, a.Action, a.Reason, down)
		}
	}
}

// TestNoNumberIsTheLast: what is taken over from another node leaves room for a candidate.
func TestNoNumberIsTheLast(t *testing.T) {
	for _, h := range []PeerState{
		{Promised: keyOf(math.MaxInt64, 1)},
		{Promised: keyOf(-1, 1)},
		{Epochs: epochs.History{entryOf(math.MaxInt64, 0, 1)}},
	} {
		if err := h.ValidateEpochs(); !errors.Is(err, ErrBadHistory) {
			t.Errorf("%+v: %v", h, err)
		}
	}
	h := PeerState{NodeID: 1, Epochs: epochs.History{entryOf(maxEpoch, 0, 1)}, Promised: keyOf(maxEpoch, 1), Complete: true}
	if err := h.ValidateEpochs(); err != nil {
		t.Fatal(err)
	}
	d := DecideLead(LeadFacts{Lineage: Lineage{Role: RoleSlave}, IsPromotion: true, Force: true, SyncMaster: true, NumNodes: 2, Peers: []PeerState{h}})
	if d.Action != LeadAsk || d.Epoch.Number <= maxEpoch {
		t.Errorf("%+v", d)
	}
}

// TestThePromotionAfterAJump: unknown callers take nodes as far as they can, again and again. Whoever is promoted afterwards is
// believed by every node that asks its peers, as OnPromise does.
func TestThePromotionAfterAJump(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		nodes := make([]Lineage, 2+rng.IntN(4))
		peers := func(except int) (hs []PeerState) {
			for i, l := range nodes {
				if i != except {
					hs = append(hs, PeerState{NodeID: int64(i), Epochs: l.Epochs, Promised: l.Promised, Complete: true})
				}
			}
			return hs
		}
		for i := range nodes {
			nodes[i] = Lineage{Role: RoleSlave, Epochs: epochs.History{entryOf(1, 0, 1)}, Promised: keyOf(1, 1)}
		}
		for range rng.IntN(20) {
			i := rng.IntN(len(nodes))
			d := DecidePromise(nodes[i], PromiseRequest{Epoch: keyOf(nodes[i].HighestEpoch().Number+1+rng.Int64N(MaxEpochJump), rng.Uint64()|1)}, nil)
			if !d.Accepted {
				t.Fatalf("seed %d: %+v", seed, d)
			}
			nodes[i] = d.NextLineage
		}
		c := rng.IntN(len(nodes))
		d := DecideLead(LeadFacts{Lineage: nodes[c], IsPromotion: true, SyncMaster: true, NumNodes: len(nodes), RequiredSlaves: 1, Peers: peers(c)})
		if d.Action != LeadAsk {
			t.Fatalf("seed %d: %+v", seed, d)
		}
		for i, l := range nodes {
			if i == c {
				continue
			}
			if p := DecidePromise(l, PromiseRequest{Epoch: keyOf(d.Epoch.Number, 7)}, peers(i)); !p.Accepted {
				t.Errorf("seed %d: node %d at %d does not believe %d", seed, i, l.HighestEpoch().Number, d.Epoch.Number)
			}
		}
	}
}
