package epoch

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestUnrelated(t *testing.T) {
	one, later := epochs.History{entryOf(1, 0, 1)}, epochs.History{entryOf(1, 0, 7), entryOf(3, 50, 8)}
	for name, tc := range map[string]struct {
		a, b       epochs.History
		aEnd, bEnd int64
		want       bool
	}{
		"one group":                    {one, epochs.History{entryOf(1, 0, 1), entryOf(2, 0, 2)}, 9, 9, false},
		"two groups":                   {one, later, 9, 60, true},
		"the newer one is empty":       {one, later, 9, 0, true},
		"the older one is empty":       {one, later, 0, 60, false},
		"no epochs":                    {nil, later, 9, 60, false},
		"a backup and its group":       {epochs.History{entryOf(1, 40, 2)}, later, 40, 60, true},
		"two backups":                  {epochs.History{entryOf(1, 40, 2)}, epochs.History{entryOf(1, 30, 3)}, 40, 30, true},
		"promoted within what it kept": {epochs.History{entryOf(1, 40, 2)}, epochs.History{entryOf(2, 30, 3)}, 45, 35, false},
	} {
		if AreLogsUnrelated(tc.a, tc.aEnd, tc.b, tc.bEnd) != tc.want ||
			AreLogsUnrelated(tc.b, tc.bEnd, tc.a, tc.aEnd) != tc.want {
			t.Errorf("%s: want %t", name, tc.want)
		}
	}
}

func TestASlaveDoesNotTruncateForAnotherGroup(t *testing.T) {
	own := SlaveState{Lineage: Lineage{Epochs: epochs.History{entryOf(1, 0, 1)}}, End: 9, FileSize: 100}
	a := FollowAnswer{Action: ActionTruncate, Epochs: epochs.History{entryOf(2, 0, 7)}, End: 60, FileSize: 100, WritableMaster: true}
	if p := DecideFollowPlan(own, a); p.Reason != ReasonUnrelated {
		t.Errorf("%+v", p)
	}
	own.End, a.Action = 0, ActionStream
	if p := DecideFollowPlan(own, a); p.Refused || p.NextLineage.Complete() {
		t.Errorf("without a message it follows, and is not complete: %+v", p)
	}
}
