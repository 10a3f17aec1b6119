package pulls

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/position"
)

func TestWhichChecksEndASlowRead(t *testing.T) {
	const offset, firstSession, nextSession = 10, 1, 2
	check := func(c *cursor, session uint64, verdict position.Verdict) {
		c.position.Invalidate()
		_, id := c.position.Report()
		c.position.ApplyAnswer(position.CheckAnswer{Verdict: verdict}, id)
		c.checkedBy = &coordinator.Serving{Session: session}
	}
	for name, tc := range map[string]struct {
		change func(*cursor)
		goesOn bool
	}{
		"no check":            {func(*cursor) {}, true},
		"a check that is due": {func(c *cursor) { c.position.Invalidate() }, true},
		"the verdict Stay":    {func(c *cursor) { check(c, firstSession, position.Stay) }, true},
		"the verdict Move":    {func(c *cursor) { check(c, firstSession, position.Move) }, false},
		"the verdict Rewind":  {func(c *cursor) { check(c, firstSession, position.Rewind) }, false},
		"the verdict Wait":    {func(c *cursor) { check(c, firstSession, position.Wait) }, false},
		"a deleted topic":     {func(c *cursor) { c.firstOffset = offset + 1 }, false},
		"another coordinator": {func(c *cursor) { check(c, nextSession, position.Stay) }, false},
		"a check that waits for the consumer's next step": {func(c *cursor) {
			c.position.ObserveUnlock()
			c.position.Invalidate()
		}, false},
		"a check that is due after the verdict Move": {func(c *cursor) {
			check(c, firstSession, position.Move)
			c.position.Invalidate()
		}, false},
		"a check that is due at another coordinator": {func(c *cursor) {
			c.broker.SetCoordinator(&coordinator.Serving{Session: nextSession})
			c.position.Invalidate()
		}, false},
	} {
		c := &cursor{groupQueue: groupQueue{broker: serverOfGroups(1).brokers[0]}, position: position.New()}
		c.broker.SetCoordinator(&coordinator.Serving{Session: firstSession})
		c.position.ObservePull(position.Client{}, offset, position.OffsetLookup{}, time.Now())
		check(c, firstSession, position.Stay)
		by := c.checkedBy
		tc.change(c)
		if got := c.stillWantsRead(by, offset); got != tc.goesOn {
			t.Errorf("after %s, the read goes on: %v, want %v", name, got, tc.goesOn)
		}
	}
}
