package coordinator

import (
	"testing"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestALatePullerIsStillNewToAQueueWithHistory(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.Attributes = map[string]string{"consume.from": "latest"} })
		r.put("T", 0, 10)
		r.put("T", 1, 10)
		r.verdict(stay, &report{Committed: 10, Next: 10, Chosen: true}) // after a seek to the end
		r.commit(10)
		r.put("T", 2, 5)
		at := r.position(1, nil)
		r.check(at.Offset == nil && !at.GetStarted() && !at.GetBeginsAtFirst(), "a queue with history: %v", at)
		at = r.position(2, nil)
		r.check(at.Offset == nil && at.GetStarted() && at.GetBeginsAtFirst(), "an added queue: %v", at)
	})
}
