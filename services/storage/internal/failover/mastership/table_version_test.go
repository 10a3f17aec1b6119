package mastership_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

func TestANoteNeedsAsManySlavesAsAPut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		master := c.nodes[0].m
		own := master.State().Lineage.HighestEpoch().Number
		spread := func(what string, number int64, onlyAlone bool, want error) {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			if err := master.ReplicateTableVersion(ctx, number, onlyAlone); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", what, err, want)
			}
		}
		spread("another epoch", own+1, false, mastership.ErrVersionNotReplicated)
		spread("config sync takes the master for alone", own, true, mastership.ErrVersionNotReplicated)
		c.nodes[1].kill()
		spread("one slave", own, false, nil)
		c.nodes[2].kill()
		spread("no slave", own, false, mastership.ErrVersionNotReplicated)
	})
}
