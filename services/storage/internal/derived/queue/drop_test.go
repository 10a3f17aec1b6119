package queue

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// The log does not explain the queue, whose only record goes before the start or after it.
func TestAnEmptiedLightQueueHasAStart(t *testing.T) {
	for _, first := range []int64{1000, 0} {
		fsys := newFS(t)
		s := open(t, fsys, Options{FileSize: 100})
		testkit.Must(t, s.Append([]byte("%LMQ%a"), 0, 0, Unit{LogOffset: 100, Size: 100}))
		testkit.Must(t, s.Close())
		s = open(t, fsys, Options{Clean: true})
		_, err := s.Resume(first, 2000)
		testkit.Must(t, err)
		testkit.Must(t, s.Commit(2000, 0))
		testkit.Must(t, s.Settle(true))
		if first == 0 {
			testkit.Must(t, s.DropBefore(func() int64 { return 1000 }))
		}
		if got, err := s.Starts(1000, false); err != nil || !slices.Equal(got, []Start{{"%LMQ%a", 0, 1}}) {
			t.Errorf("opened at %d: %v, %v", first, got, err)
		}
		testkit.Must(t, s.Close())
	}
}

// TestUnitsAreTakenWhileADropReads: after the log has lost a file each queue is searched, on a disk that may be cold.
func TestUnitsAreTakenWhileADropReads(t *testing.T) {
	fsys := newFS(t)
	s := open(t, fsys, Options{FileSize: 100})
	add := func(topic string, i, offset int64) error {
		_, err := s.Gather([]byte(topic), 0, i, offset, 100, 0)
		return errors.Join(err, s.Commit(offset+100, 0))
	}
	for i := range int64(12) {
		testkit.Must(t, add("T", i, 100*i))
	}
	testkit.Must(t, s.Flush())
	hang := testkit.HangOn(t, fsys, func(op memfs.Op) bool { return op.Kind == memfs.KindRead })
	dropped := make(chan error)
	go func() { dropped <- s.DropBefore(func() int64 { return 550 }) }()
	hang.Await()
	hang.Meanwhile("the dispatcher", func() error { return errors.Join(add("T", 12, 1200), add("New", 0, 1300)) })
	hang.End()
	testkit.Must(t, <-dropped)
	if q, n := s.Lookup("T", 0), s.Lookup("New", 0); q.Min() != 6 || q.Max() != 13 || n.Min() != 0 || n.Max() != 1 {
		t.Errorf("the queues have %d to %d, and %d to %d", q.Min(), q.Max(), n.Min(), n.Max())
	}
	testkit.Must(t, s.Close())
}

func TestLaterStartsAreThoseAfterADrop(t *testing.T) {
	s := open(t, newFS(t), Options{FileSize: 100})
	_, err := s.Resume(0, 0)
	testkit.Must(t, err)
	next := map[string]int64{}
	for i, topic := range []string{"emptied", "both", "middle", "both", "both", "new"} {
		testkit.Must(t, s.Append([]byte(topic), 0, next[topic], Unit{LogOffset: int64(100 * i), Size: 100}))
		next[topic]++
	}
	testkit.Must(t, s.Commit(600, 0))
	testkit.Must(t, s.Settle(true))
	testkit.Must(t, s.DropBefore(func() int64 { return 200 }))
	present, err := s.Starts(200, false)
	testkit.Must(t, err)
	got, err := s.LaterStarts(present, 400)
	slices.SortFunc(got, func(a, b Start) int { return strings.Compare(a.Topic, b.Topic) })
	if want := []Start{{"both", 0, 2}, {"emptied", 0, 1}, {"middle", 0, 1}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("the starts are %v, %v", got, err)
	}
	testkit.Must(t, s.Close())
}
