package registry

import (
	"testing"
	"time"
)

func TestAWriteThatDoesNotEndIsStalled(t *testing.T) {
	now := time.Now()
	for name, tc := range map[string]struct {
		state KindState
		want  bool
	}{
		"idle":             {KindState{}, false},
		"a slow change":    {KindState{Recording: now.Add(-time.Second)}, false},
		"a hanging change": {KindState{Recording: now.Add(-20 * time.Second)}, true},
		"a large file":     {KindState{Flushing: now.Add(-20 * time.Second)}, false},
		"a hanging file":   {KindState{Flushing: now.Add(-2 * time.Minute)}, true},
	} {
		if got := tc.state.Stalled(now); got != tc.want {
			t.Errorf("%s: stalled is %v", name, got)
		}
	}
}
