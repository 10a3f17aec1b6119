package queue

import (
	"slices"
	"testing"
)

// The log does not explain the queue, whose only record goes before the start or after it.
func TestAnEmptiedLightQueueHasAStart(t *testing.T) {
	for _, first := range []int64{1000, 0} {
		fsys := newFS(t)
		s := open(t, fsys, Options{FileSize: 100})
		check(t, s.Append([]byte("%LMQ%a"), 0, 0, Unit{Offset: 100, Size: 100}))
		check(t, s.Close())
		s = open(t, fsys, Options{Clean: true})
		_, err := s.Resume(first, 2000)
		check(t, err)
		check(t, s.Commit(2000, 0))
		check(t, s.Settle(true))
		if first == 0 {
			check(t, s.DropBefore(func() int64 { return 1000 }))
		}
		if got, err := s.Starts(1000, false); err != nil || !slices.Equal(got, []Start{{"%LMQ%a", 0, 1}}) {
			t.Errorf("opened at %d: %v, %v", first, got, err)
		}
		check(t, s.Close())
	}
}
