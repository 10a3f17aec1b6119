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
		"a slow change":    {TableState{JournalWriteBegan: now.Add(-time.Second)}, false},
		"a hanging change": {TableState{JournalWriteBegan: now.Add(-20 * time.Second)}, true},
		"a large file":     {TableState{FileWriteBegan: now.Add(-20 * time.Second)}, false},
		"a hanging file":   {TableState{FileWriteBegan: now.Add(-2 * time.Minute)}, true},
	} {
		if got := tc.state.IsWriteStalled(now); got != tc.want {
			t.Errorf("%s: stalled is %v", name, got)
		}
	}
}
