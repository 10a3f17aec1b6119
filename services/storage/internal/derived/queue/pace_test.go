package queue

import "testing"

func TestCostlyFlushesAreRarer(t *testing.T) {
	for _, c := range []struct {
		work   flushWork
		growth int64 // of the log in each interval
		want   int   // flushes in 60 intervals
	}{
		{flushWork{files: 99, liteTopics: 100}, 1, 60},
		{flushWork{files: 100}, 1, 30},
		{flushWork{files: 50_000}, 1, 10},
		{flushWork{files: 50_000, mustReach: 12}, 1, 12 + 8},
		{flushWork{files: 50_000}, maxUnflushed, 60},
		{flushWork{files: 100, liteTopics: 100_000}, 1, 10},
		{flushWork{liteTopics: 100_000}, maxUnflushed, 60},
		{flushWork{liteTopics: 3_000_000}, 1, 1},
	} {
		var p flushPace
		flushes := 0
		for i := range int64(60) {
			if !p.skips(c.work, (i+1)*c.growth) {
				flushes++
			}
		}
		if flushes != c.want {
			t.Errorf("%+v: %d flushes", c, flushes)
		}
	}
}
