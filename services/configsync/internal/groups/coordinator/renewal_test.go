package coordinator

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestTheLongerOfTwoConsumeTimeoutsCounts(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		for minutes, want := range map[int32]time.Duration{1: 5 * time.Minute, 7: 7 * time.Minute} {
			simulate(t, func(r *rig) {
				r.setGroup(func(g *entry.GroupConfig) { g.ConsumeTimeoutMinutes = minutes })
				r.put("T", 0, 1)
				req := push("a")
				req.Ordered, req.MinConsumeTimeout = ordered, seconds(300)
				r.expect(req, 0)
				r.alive("a", 2*time.Minute)
				r.handOver(time.Second)
				r.alive("a", want-2*time.Minute-10*time.Second)
				r.expectAfter(9*time.Second, push("b"), 0)
			})
		}
	}
}
