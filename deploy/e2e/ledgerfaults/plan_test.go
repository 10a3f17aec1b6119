package ledgerfaults

import (
	"reflect"
	"testing"
)

func TestPlanIsReplayable(t *testing.T) {
	kinds := map[faultKind]int{}
	for round := range 200 {
		p := newPlan(7, round)
		if !reflect.DeepEqual(p, newPlan(7, round)) {
			t.Fatalf("round %d has two plans", round)
		}
		for _, f := range p.Faults {
			kinds[f.Kind]++
			if f.At < 0 || f.At >= p.Lasts || f.Lasts <= 0 || f.Role < 0 || f.Role >= copies {
				t.Errorf("round %d: %v", round, f)
			}
		}
	}
	if reflect.DeepEqual(newPlan(7, 1), newPlan(8, 1)) {
		t.Error("another seed makes the same plan")
	}
	if len(kinds) != 18 {
		t.Errorf("of 18 kinds of faults these came: %v", kinds)
	}
}
