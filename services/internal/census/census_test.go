package census_test

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/census"
)

// TestActive: each one counts once however often it is noted, and a second longer after it has fallen silent.
func TestActive(t *testing.T) {
	var c census.Census
	at := time.Unix(1000, 0)
	last := make([]int, 64)
	for i, round := range []struct{ notes, active int }{{0, 1}, {1, 1}, {64, 64}, {64, 64}, {1, 64}, {1, 1}, {3, 3}} {
		for range 3 {
			for i := range round.notes {
				last[i] = c.Count(at, last[i])
			}
		}
		if got := c.Active(); got != round.active {
			t.Errorf("round %d: %d are active, want %d", i, got, round.active)
		}
		at = at.Add(time.Second)
	}
	c.Count(at.Add(time.Second), 0)
	if got := c.Active(); got != 1 {
		t.Errorf("%d are active after a pause of all", got)
	}
}
