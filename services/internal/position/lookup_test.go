package position

import (
	"testing"
	"time"
)

func TestEachLookupExplainsTheStartOfOneBroadcaster(t *testing.T) {
	var lookup Lookup
	for _, end := range []int64{70, 70, 72} {
		lookup.NoteEnd(end)
	}
	for i, offset := range []int64{70, 72, 70, 70} {
		p := New()
		p.NotePull(Client{Kind: Push, Broadcaster: "a"}, offset, lookup, time.Time{})
		if claim, _ := p.Claim(); claim.Chosen != (i < 3) {
			t.Errorf("pull %d at %d: %+v", i, offset, claim)
		}
		lookup = lookup.After(offset)
	}
	if lookup != (Lookup{}) {
		t.Errorf("%+v is left", lookup)
	}
}
