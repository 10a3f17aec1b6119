package sim

import (
	"slices"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

func TestATranscriptHasOnlyTheHistoryThatPrevails(t *testing.T) {
	old := []*storagev1.Epoch{{Id: 1}}
	forced := []*storagev1.Epoch{{Id: 1}, {Id: 2, StartOffset: 10}}
	returned := []*storagev1.Epoch{{Id: 1}, {Id: 3, StartOffset: 30}}
	shared, early, late := entry{id: "shared"}, entry{id: "early", offset: 10}, entry{id: "late", offset: 20}
	a := transcript{aside: map[place]entry{}}
	a.follow(0, old, []entry{shared, early})
	a.follow(0, forced, []entry{shared, {id: "of the loser", offset: 15}})
	a.aside[placeOf(20, old)], a.aside[placeOf(30, old)] = late, entry{id: "truncated", offset: 30}
	a.follow(40, returned, nil)
	shared.wasGone = true
	if want := []entry{shared, early, late}; !slices.Equal(a.entries, want) {
		t.Errorf("the transcript has %v, want %v", a.entries, want)
	}
}

func TestATranscriptRemembersWhenTheFirstMasterRemovedAMessage(t *testing.T) {
	var a transcript
	for second, first := range []int64{0, 0, 10, 0, 0} {
		var present []entry
		if first == 0 {
			present = []entry{{id: "m", seen: time.Unix(int64(second), 0)}}
		}
		a.follow(first, nil, present)
	}
	if len(a.entries) != 1 || a.entries[0].seen.Unix() != 1 {
		t.Errorf("the transcript has %v", a.entries)
	}
}
