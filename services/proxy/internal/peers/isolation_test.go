package peers

import (
	"slices"
	"testing"
	"time"
)

func TestWhenAnIsolatedProxyMakesItsClientsReconnect(t *testing.T) {
	for name, tc := range map[string]struct {
		isolatedFor, deliversFor int64 // All times are in seconds.
		want                     []int64
	}{
		"a short silence":    {7, 0, nil},
		"no backlog":         {70, 0, []int64{8, 38, 68}},
		"a backlog":          {170, 100, []int64{8, 130, 160}},
		"an endless backlog": {400, 400, []int64{8, 308}},
	} {
		var i isolationTracker
		var rounds []int64
		for second := range int64(500) {
			now := time.Unix(second, 0)
			if i.observe(second < tc.isolatedFor, min(second, tc.deliversFor), now); i.beginReconnectRound(now) {
				rounds = append(rounds, second)
			}
		}
		if !slices.Equal(rounds, tc.want) {
			t.Errorf("%s: the rounds begin at %v, want %v", name, rounds, tc.want)
		}
	}
}

func TestOneRoundOutlastsAnApplicationsPauseAfterAnError(t *testing.T) {
	const pause = 5 * time.Second
	var i isolationTracker
	var outlasts []bool
	for second := range int64(100) {
		now := time.Unix(second, 0)
		if i.observe(true, 0, now); i.beginReconnectRound(now) {
			outlasts = append(outlasts, i.reconnectRoundDuration() > pause)
		}
	}
	if want := []bool{false, true, false, false}; !slices.Equal(outlasts, want) {
		t.Errorf("the rounds outlast the pause: %v, want %v", outlasts, want)
	}
}
