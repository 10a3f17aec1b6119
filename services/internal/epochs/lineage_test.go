package epochs

import (
	"math"
	"testing"
)

func TestShared(t *testing.T) {
	l := History{{1, 50, 7}, {3, 200, 7}, {6, 300, 7}}
	for name, c := range map[string]struct {
		epoch int64
		known History
		want  int64
	}{
		"the present epoch":      {6, l, math.MaxInt64},
		"the same, by number":    {6, nil, math.MaxInt64},
		"an earlier epoch":       {1, l[:1], 200},
		"earlier, by number":     {1, nil, 200},
		"RocketMQ's":             {0, nil, 50},
		"an empty epoch":         {4, History{l[1], {4, 300, 7}}, 300},
		"empty, by number":       {4, nil, 300},
		"a branch":               {5, History{l[0], {2, 100, 7}, {5, 400, 7}}, 100},
		"a longer branch":        {5, History{l[0], {5, 400, 7}}, 200},
		"the number, another id": {6, History{l[1], {6, 300, 8}}, 300},
		"no common epoch":        {2, History{{2, 30, 7}}, 30},
	} {
		if got := l.SharedPrefixEnd(c.epoch, []History{c.known}); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestMayFollow(t *testing.T) {
	previous := Entry{Epoch: 2, Start: 100, ID: 7}
	for e, want := range map[Entry]bool{
		{3, 100, 7}: true, {9, 200, 8}: true, {2, 200, 8}: false, {3, 99, 8}: false, {3, 200, 0}: false,
	} {
		if got := e.MayFollow(previous); got != want {
			t.Errorf("%v may follow %v: %t, want %t", e, previous, got, want)
		}
	}
}
