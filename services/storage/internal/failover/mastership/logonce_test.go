package mastership

import (
	"testing"
	"time"
)

func TestLogOnce(t *testing.T) {
	var once repeatLogLimiter
	began := time.Unix(1_700_000_000, 0)
	for i, c := range []struct {
		text  string
		after time.Duration
		want  bool
	}{
		{"disk full", 0, true},
		{"disk full", time.Second, false},
		{"disk full", logAgainAfter - 1, false},
		{"disk full", logAgainAfter, true},
		{"disk full", logAgainAfter + time.Second, false},
		{"no answer", logAgainAfter + time.Second, true},
		{"disk full", logAgainAfter + time.Second, true},
	} {
		if got := once.ShouldLog(c.text, began.Add(c.after)); got != c.want {
			t.Errorf("line %d, %q after %v: %v", i, c.text, c.after, got)
		}
	}
}
