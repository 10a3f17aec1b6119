package archive

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestAnAbandonedBranchIsNamedByAnEpochThatHasAHistory(t *testing.T) {
	shared, brief, uploader := epochs.Key{Number: 1, ID: 1}, epochs.Key{Number: 2, ID: 2}, epochs.Key{Number: 3, ID: 3}
	standby := epochs.Key{Number: epochs.GenerationFloor(1) + 1, ID: 4}
	h := epochs.History{shared.EntryAt(0), standby.EntryAt(100)}
	c := Contents{Names: []Name{
		{Kind: KindEpoch, Epoch: shared},
		{Kind: KindPoint, Epoch: shared, Range: Range{0, 100}},
		{Kind: KindIndex, Epoch: brief, Range: Range{100, 200}},
		{Kind: KindEpoch, Epoch: standby},
	}}
	for _, announced := range []epochs.Key{uploader, brief} {
		c.Names = append(c.Names, Name{Kind: KindEpoch, Epoch: announced})
		if got := c.Abandoned(h); len(got) != 1 || got[0].Epoch != announced {
			t.Errorf("the branches are %+v; want one of the epoch %v", got, announced)
		}
	}
}
