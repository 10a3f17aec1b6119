package app

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/retention"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

// stillStore is log and queues without a goroutine, so that every run has the same steps.
type stillStore struct {
	retained
	t *testing.T
}

const stillFile = 4 << 10

func (stillStore) PeerNeeds() (_, _ int64) { return retention.None, 0 }
func (stillStore) FirstUndelivered(context.Context, int64, int64) (int64, error) {
	return retention.None, nil
}

func (s stillStore) must(err error) {
	s.t.Helper()
	testkit.Must(s.t, err)
}

func openStill(t *testing.T, fsys *memfs.FS) stillStore {
	t.Helper()
	s := stillStore{retained{&app{}}, t}
	var err error
	s.log, s.recovery, err = commitlog.Open(fsys, "/s", commitlog.Options{FileSize: stillFile})
	s.must(err)
	s.queues, err = queue.Open(fsys, "/s", queue.Options{FileSize: 60, Clean: s.recovery.Clean})
	s.must(err)
	s.dispatch, err = derived.New(derived.Options{}, s.log, s.queues)
	s.must(err)
	s.damage, err = check.NewDamageList(nil)
	s.must(err)
	s.dedup, err = dedup.Open(fsys, "/s", s.log, dedup.Options{})
	s.must(err)
	o := retention.Options{Policy: retention.Policy{MaxSize: 2 * stillFile}, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}}
	s.cleaner, err = retention.New(o, s.log, s, s)
	s.must(err)
	s.put("", 0)
	return s
}

// put appends messages to a new queue, three to a file. The log is durable then, the queues are not.
func (s stillStore) put(topic string, count int) {
	cursor := commitlog.NewCursor(0)
	for range count {
		rec := record.Append(nil, &record.Draft{Topic: topic, Body: make([]byte, 1000)}, true)
		_, err := s.log.Append(&commitlog.Batch{Records: [][]byte{rec}, Cursor: cursor})
		s.must(err)
	}
	end, err := s.log.FlushNow(s.t.Context())
	s.log.SetReadable(end)
	s.must(errors.Join(err, s.dispatch.CatchUp(s.t.Context(), end)))
}

func (s stillStore) has(topic string, lo, hi int64) {
	s.t.Helper()
	q := s.queues.Lookup(topic, 0)
	if q == nil {
		s.t.Fatalf("%s is gone", topic)
	}
	if n, err := q.Read(lo, make([]queue.Unit, hi)); err != nil || q.Min() != lo || int64(n) != hi-lo {
		s.t.Fatalf("%s has [%d, %d), want [%d, %d): %v", topic, q.Min(), q.Max(), lo, hi, err)
	}
}

// everyCrash lets each step of work fail, undone and done, and crashes there and after the failure. finish gets what is
// left; want has to hold after it, and again after a power loss and the loss of all queues. A sample is every fifth step.
func everyCrash(t *testing.T, sample bool, work, finish, want func(stillStore)) {
	t.Helper()
	stride := 1
	if sample {
		stride = 5
	}
	for step, reached := 1, true; reached; step += stride {
		for _, failure := range []memfs.Action{memfs.FailBefore(nil), memfs.FailAfter(nil)} {
			fsys := memfs.New()
			s := openStill(t, fsys)
			s.put("Quiet", 5)
			s.put("Busy", 10)
			var left []*memfs.FS
			at := fsys.Ops() + step
			fsys.SetHook(func(op memfs.Op) memfs.Action {
				if op.Seq != at {
					return memfs.Proceed
				}
				t.Logf("step %d: %v %s", step, op.Kind, op.Name)
				left = append(left, fsys.CrashClone(memfs.OnlySynced), fsys.CrashClone(memfs.Torn(uint32(step))))
				return failure
			})
			work(s)
			reached = len(left) > 0
			for _, disk := range append(left, fsys.CrashClone(memfs.All), fsys.CrashClone(memfs.OnlySynced)) {
				s := openStill(t, disk)
				finish(s)
				want(s)
				disk = disk.CrashClone(memfs.OnlySynced)
				for _, name := range []string{"consumequeue", "tandem/queues", "tandem/queues.bak"} {
					s.must(disk.RemoveAll("/s/" + name))
				}
				want(openStill(t, disk))
			}
		}
	}
}

func TestCrashPointsOfARemoval(t *testing.T) {
	t.Parallel()
	round := func(s stillStore) { s.cleaner.RunRound(t.Context()) }
	everyCrash(t, testing.Short(), round, round, func(s stillStore) {
		if s.log.FirstOffset() != 3*stillFile || s.recovery.Lost > 0 {
			t.Fatalf("the log begins at %d: %+v, %+v", s.log.FirstOffset(), s.recovery, s.cleaner.State())
		}
		s.has("Quiet", 5, 5)
		s.has("Busy", 4, 10)
	})
}

func TestCrashPointsOfANewStart(t *testing.T) {
	t.Parallel()
	const first = 100 * stillFile
	link := func(s stillStore) error {
		if s.log.FirstOffset() != first {
			log := roleLog{commitlog.Intact{Log: s.log}, s.dispatch, s.damage, s.dedup, s.queues}
			if err := log.Reset(first); err != nil {
				return err
			}
		}
		return s.queues.Seed(first, []queue.Start{{Topic: "Quiet", Offset: 5}, {Topic: "Busy", Offset: 290}, {Topic: "New", Offset: 5}})
	}
	everyCrash(t, testing.Short(), func(s stillStore) {
		s.cleaner.RunRound(t.Context())
		_ = link(s) // one of its steps fails
	}, func(s stillStore) { s.must(link(s)) }, func(s stillStore) {
		s.has("Quiet", 5, 5)
		s.has("Busy", 290, 290)
		s.has("New", 5, 5)
	})
}
