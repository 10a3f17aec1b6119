package epoch

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestSucceeds(t *testing.T) {
	last := epochs.Key{Number: 3, ID: 33}
	intact := Lineage{Epochs: epochs.History{{Epoch: 3, ID: 33}}}
	unclean, wiped := intact, intact
	unclean.Unclean, wiped.LacksHistory = true, true
	for name, c := range map[string]struct {
		Takeover
		complete, sameNode bool
	}{
		"the master was killed":       {Takeover{Lineage: intact, LastLedEpoch: last}, true, true},
		"its machine went down":       {Takeover{Lineage: unclean, LastLedEpoch: last}, false, true},
		"it has copied a slave's log": {Takeover{Lineage: wiped, LastLedEpoch: last}, false, false},
		"it led an earlier epoch":     {Takeover{Lineage: intact, LastLedEpoch: epochs.Key{Number: 2, ID: 22}}, false, false},
		"a slave without its master":  {Takeover{Lineage: intact}, false, false},
		"a slave that all have seen":  {Takeover{Lineage: intact, AllComplete: true}, true, false},
		"a planned change":            {Takeover{Lineage: intact, HandedOver: true}, true, false},
		"an election":                 {Takeover{Lineage: intact, Failover: true, HasAllConfirmed: true}, true, false},
		"all have lost power":         {Takeover{Lineage: unclean, LastLedEpoch: last, Failover: true}, false, true},
		"the master is forced":        {Takeover{Lineage: intact, LastLedEpoch: last, Forced: true}, false, true},
		"an old copy hands over":      {Takeover{Lineage: intact, HandedOver: true, OldCopyFrom: new(int64(7))}, false, false},
		"a promotion by force":        {Takeover{Lineage: intact, Failover: true, HasAllConfirmed: true, Forced: true}, false, false},
	} {
		if got, want := SuccessionOf(c.Takeover), (Succession{3, c.complete, c.sameNode, c.OldCopyFrom}); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
	if got := SuccessionOf(Takeover{AllComplete: true}); got != (Succession{}) {
		t.Errorf("a restored log: %+v", got)
	}
}

func TestAllComplete(t *testing.T) {
	for want, peers := range map[bool][][]PeerState{
		true:  {{{Complete: true}, {Complete: true}}},
		false: {{{Complete: true}}, {{Complete: true}, {}}},
	} {
		for _, p := range peers {
			if got := AllComplete(LeadFacts{NumNodes: 3, Peers: p}); got != want {
				t.Errorf("%+v: %v", p, got)
			}
		}
	}
}
