package queue

import "testing"

func TestALargeLiteTableIsSavedLessOften(t *testing.T) {
	for _, c := range []struct {
		queues int
		growth int64 // of the log in each interval
		want   int   // flushes in 60 intervals
	}{{100, 1, 60}, {100_000, 1, 10}, {100_000, maxUnflushed, 60}, {3_000_000, 1, 1}} {
		var p flushPace
		flushes := 0
		for i := range int64(60) {
			if !p.skips(c.queues, (i+1)*c.growth) {
				flushes++
			}
		}
		if flushes != c.want {
			t.Errorf("%+v: %d flushes", c, flushes)
		}
	}
}
