package judge

import (
	"slices"
	"testing"
	"time"
)

// wantChecks demands one finding of each given check, and no other.
func wantChecks(t *testing.T, name string, found []Finding, want ...Check) {
	t.Helper()
	var got []Check
	for _, f := range found {
		got = append(got, f.Check)
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("%s: the findings are %v, want %v", name, found, want)
	}
}

func TestFates(t *testing.T) {
	due := time.UnixMilli(1000)
	expect := func(name string, f Fate, want ...Check) { wantChecks(t, name, f.Judge("m"), want...) }
	expect("an unknown outcome", Fate{Due: due})
	expect("all is well", Fate{
		Promise: MustBeStored, Copies: 2, ExtraCopies: 1, Due: due, Appeared: due,
		Owed: true, Consumed: 2, MostConsumed: 2,
	})
	expect("lost", Fate{Promise: MustBeStored, Owed: true, Elsewhere: true}, Lost)
	expect("lost after its delivery", Fate{Promise: MustBeStored, Consumed: 1}, Lost)
	expect("refused", Fate{Promise: NotStored})
	expect("refused and stored", Fate{Promise: NotStored, Copies: 1}, Phantom)
	expect("rolled back", Fate{Promise: Withdrawn})
	expect("rolled back and stored", Fate{Promise: Withdrawn, Copies: 1}, Uncommitted)
	expect("rolled back and consumed", Fate{Promise: Withdrawn, Consumed: 1}, Uncommitted)
	expect("not consumed", Fate{Copies: 1, Owed: true}, Skipped)
	expect("two copies", Fate{Copies: 2}, StoredTwice)
	expect("at another offset", Fate{Promise: MustBeStored, Copies: 1, Elsewhere: true}, Misplaced)
	expect("no offset was confirmed", Fate{Copies: 1, Elsewhere: true})
	expect("early", Fate{Due: due, Appeared: due.Add(-1)}, Early)
	expect("consumed twice", Fate{Consumed: 2, MostConsumed: 1}, Repeated)
}

func TestCursor(t *testing.T) {
	var c Cursor
	wantChecks(t, "the first", c.Take("r", 0))
	wantChecks(t, "after a gap", c.Take("r", 2), Skipped)
	wantChecks(t, "an old one", c.Take("r", 0), Repeated)
	wantChecks(t, "the next", c.Take("r", 3))
}
