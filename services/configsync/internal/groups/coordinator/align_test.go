package coordinator

import (
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestAStartAtAnUnknownTimeLeavesHistoryToItsPullers(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.Attributes = map[string]string{"consume.from": "latest"} })
		align := func() {
			req := &configsyncv1.AlignStartRequest{Group: "G", Topic: "T", StartTimestamp: new(int64(0))}
			_, err := r.c.AlignStart(r.ctx(), req)
			r.must(err)
			at := r.position(0, nil)
			r.check(at.Offset == nil && !at.GetStarted() && !at.GetBeginsAtFirst(), "a queue with history: %v", at)
		}
		r.put("T", 0, 10)
		r.verdict(stay, &report{Chosen: true}) // the group starts in another broker group
		r.handOver(0)
		align()
		r.put("T", 1, 5)
		align()
		at := r.position(1, nil)
		r.check(at.Offset != nil && at.GetOffset() == 0, "an added queue: %v", at)
	})
}
