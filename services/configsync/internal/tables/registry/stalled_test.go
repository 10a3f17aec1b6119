package registry

import (
	"testing"
	"time"
)

func TestAWriteThatDoesNotEndIsStalled(t *testing.T) {
	now := time.Now()
	for name, tc := range map[string]struct {
		state TableState
		want  bool
	}{
		"idle":             {TableState{}, false},
		"a slow change":    {TableState{JournalingSince: now.Add(-time.Second)}, false},
		"a hanging change": {TableState{JournalingSince: now.Add(-20 * time.Second)}, true},
		"a large file":     {TableState{FlushingSince: now.Add(-20 * time.Second)}, false},
		"a hanging file":   {TableState{FlushingSince: now.Add(-2 * time.Minute)}, true},
	} {
		if got := tc.state.Stalled(now); got != tc.want {
			t.Errorf("%s: stalled is %v", name, got)
		}
	}
}
