package position

import (
	"testing"
	"time"
)

func TestEachLookupExplainsTheStartOfOneBroadcaster(t *testing.T) {
	var lookup OffsetLookup
	for _, end := range []int64{70, 70, 72} {
		lookup.ObserveMaxOffset(end)
	}
	for i, offset := range []int64{70, 72, 70, 70} {
		p := New()
		p.ObservePull(Client{Kind: Push, BroadcasterID: "a"}, offset, lookup, time.Time{})
		if report, _ := p.Report(); report.FromLookup != (i < 3) {
			t.Errorf("pull %d at %d: %+v", i, offset, report)
		}
		lookup = lookup.RemainderAfterJump(offset)
	}
	if lookup != (OffsetLookup{}) {
		t.Errorf("%+v is left", lookup)
	}
}
