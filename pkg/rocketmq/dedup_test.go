package rocketmq

import "testing"

func TestAWindowIsStoredAsGoWritesIt(t *testing.T) {
	for text, want := range map[string]string{
		"2m": "2m", "90s": "90s", "2 m": "2m0s", "0d": "0s", "1d": "1d", "x": "x",
	} {
		if got := StoredDedupWindow(text); got != want {
			t.Errorf("%q is stored as %q", text, got)
		}
	}
	if got := DedupWindow("orders", "2 m"); got != 0 {
		t.Errorf("an imported value that had no effect now means %v", got)
	}
}
