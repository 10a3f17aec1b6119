package admin

import (
	"fmt"
	"testing"
	"time"
)

func TestAGroupThatHasJustStoppedIsNoticedFirst(t *testing.T) {
	now := time.Now()
	all := leftOvers{"stopped": {lag: 1, arrived: now, used: now.Add(-time.Minute)}}
	for i := range 2 * maxDescribed {
		all[fmt.Sprint("abandoned", i)] = &leftOver{lag: 1000, arrived: now, used: now.Add(-time.Hour)}
		all[fmt.Sprint("imported", i)] = &leftOver{lag: 1000, arrived: now}
		all[fmt.Sprint("running", i)] = &leftOver{lag: 1000, arrived: now, used: now, hasMembers: i%2 == 0}
	}
	if found := all.notices(now, all.growing(now)); len(found) != maxDescribed || found[0].Group != "stopped" {
		t.Errorf("%d notices, and the first is %+v", len(found), found[0])
	}
}
