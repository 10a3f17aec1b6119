package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestAScanAfterAResetLooksOnlyAtWhatHasChanged(t *testing.T) {
	simulate(t, func(r *rig) {
		var sc changedOffsetScanner
		var all []table.Reset
		for i := range 100 {
			all = append(all, table.Reset{Topic: inT(fmt.Sprint(i)), Group: "G"})
		}
		for step, c := range []struct {
			resets []table.Reset
			pause  time.Duration
			want   int
		}{{all, 0, 100}, {all[:2], time.Second, 2}, {all[5:6], time.Second, 1}, {all[:1], rescanInterval, 100}} {
			epoch, err := r.tables.ResetOffsets(r.ctx(), c.resets)
			r.must(err)
			pass(c.pause)
			entries, seen := sc.next(r.tables.Snapshot(entry.ConsumerOffsets), time.Now())
			got := len(slices.Collect(entries))
			r.check(got == c.want && seen == epoch-1, "step %d: %d entries after the reset epoch %d", step, got, seen)
		}
	})
}
