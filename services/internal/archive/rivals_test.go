package archive

import (
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

var promoted = epochs.Key{Number: epochs.GenerationFloor(1) + 1, ID: 33}

// takenOver is an archive in which an epoch begins at offset 15 and time 100, and has points at 110 and 200.
func takenOver(by epochs.Key, more ...Name) (Contents, epochs.History) {
	return Contents{Names: append([]Name{
		named(KindEpoch, one, 0, 0, 1), named(KindTail, one, 0, 20, 50), named(KindPoint, one, 0, 10, 50),
		named(KindEpoch, by, 0, 0, 100), named(KindPoint, by, 0, 15, 110), named(KindPoint, by, 0, 15, 200),
	}, more...)}, epochs.History{one.EntryAt(0), by.EntryAt(15)}
}

func TestRivals(t *testing.T) {
	for name, tc := range map[string]struct {
		by   epochs.Key
		late Name
		want []epochs.Key
	}{
		"the old site was lost before":         {promoted, named(KindTail, one, 20, 30, 99), nil},
		"it takes messages afterwards":         {promoted, named(KindTail, one, 20, 30, 101), []epochs.Key{one}},
		"it changes only its tables":           {promoted, named(KindPoint, one, 0, 15, 150), []epochs.Key{one}},
		"it returns and elects a master":       {promoted, named(KindPoint, two, 0, 20, 150), []epochs.Key{two}},
		"a planned switch leaves a last point": {promoted, named(KindPoint, one, 0, 15, 105), nil},
		"the standby packs the shared bytes":   {promoted, named(KindIndex, one, 0, 15, 300), nil},
		"a deposed master uploads late":        {two, named(KindTail, one, 20, 30, 150), nil},
		"a deposed master takes a point":       {two, named(KindPoint, one, 0, 15, 300), nil},
		"the master outlives a copy":           {two, named(KindTail, one, 20, 30, 300), []epochs.Key{one}},
	} {
		c, h := takenOver(tc.by, tc.late)
		if got := c.Rivals(h); !slices.Equal(got, tc.want) {
			t.Errorf("%s: the rivals are %v, want %v", name, got, tc.want)
		}
		c.Names = slices.DeleteFunc(c.Names, func(n Name) bool { return n.Kind == KindPoint && n.Epoch != tc.by })
		if got := c.Rivals(h); len(got) > 0 {
			t.Errorf("%s: %v is a rival after its points have expired", name, got)
		}
	}
}

func TestAGenerationBeginsByTheClockOfTheOtherSite(t *testing.T) {
	c := bucket(alone, named(KindTail, one, 0, 20, hour))
	if got := c.Beginning(promoted, day, day+1); got != hour+copyMargin {
		t.Errorf("a new generation begins at %d", got)
	}
	if got := c.Beginning(two, day, day+1); got != day+1 {
		t.Errorf("an epoch of the same generation begins at %d", got)
	}
}

func TestADismissalHoldsUntilItsEpochWritesAgain(t *testing.T) {
	c, _ := takenOver(promoted)
	if c.Names = append(c.Names, c.Dismissal(named(KindEpoch, promoted, 0, 0, 100))); !c.Leads(one) {
		t.Errorf("after the dismissal, the newest epochs are %v", c.Newest())
	}
	if c.Names = append(c.Names, named(KindTail, promoted, 15, 20, 201)); !c.Leads(promoted) {
		t.Errorf("after a further write, the newest epochs are %v", c.Newest())
	}
}
