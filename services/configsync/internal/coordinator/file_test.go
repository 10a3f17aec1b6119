package coordinator

import (
	"bytes"
	"encoding/hex"
	"log/slog"
	"os"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/lineage"
	"github.com/tandemlog/tandem/services/internal/position"
)

// example is that of FORMAT.md, with a version.
func example(version int64) *snapshot {
	q, m := &queue{id: 3}, &inflight.Member{ID: "m", Seen: 1}
	q.SetBounds(10, 13)
	q.Take(1, &inflight.Lease{Delivery: 9, Member: m, Invisible: 5000, MaxAttempts: 17, MaxOpen: maxOpen}, 3, false)
	q.Sent(1, 10, 9, true)
	q.Acknowledge(1, 11, 9)
	s := &snapshot{version: version, taken: 1000, delivery: 9, lineage: lineage.List{{Epoch: 2, Start: 0, ID: 7}}}
	s.history = position.History{ID: 7, At: 0, Time: 900}
	s.chain = position.Chain{{From: 0, At: 0, Time: 900}}
	s.readers = (&readers{all: map[uint64]reader{6: {position.Reader{Accepted: true, RewoundFrom: 8}, 1}}}).encode()
	s.startTimes = (&startTimes{all: map[uint64]int64{3: 50}}).encode()
	removed := losses{all: map[groupQueue]loss{{"G", "T", 3}: {upTo: 10, count: 4}}}
	s.data = seal(removed.append(saved{"G", "T", nil, []*queue{q}}.append(s.appendHead(nil, format), 1, format)))
	return s
}

func TestFormatPage(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	rest := string(page)
	for _, data := range [][]byte{
		example(5).data, example(5).inFormat(3), example(5).inFormat(2), example(5).inFormat(1),
	} {
		var text string
		_, rest, _ = strings.Cut(rest, "```hex")
		text, rest, _ = strings.Cut(rest, "```")
		if err != nil || strings.Join(strings.Fields(text), "") != hex.EncodeToString(data) {
			t.Errorf("the example is % x (%v)", data, err)
		}
	}
}

// TestClockJumps: a wall clock that went back lengthens no lease. A member has at least 3 s to report.
func TestClockJumps(t *testing.T) {
	for wall, left := range map[int64]int64{0: 5000, 1040: 4960, 1 << 40: inflight.Grace} {
		st, err := decode(example(1).data, wall, false)
		if err != nil {
			t.Fatal(err)
		}
		q := st.subscriptions[0].queues[0]
		q.Return(12, 9, false)
		if held := map[string]int32{}; q.Summarize(left, held).Due != 1 || q.Summarize(left+1, held).Due != 2 {
			t.Errorf("at %d the lease has not %d ms left", wall, left)
		}
	}
}

func FuzzSnapshot(f *testing.F) {
	last := example(1)
	last.last, last.locks = true, &savedLocks{doubt: 5, byGroup: []groupLock{
		{"G", &configsyncv1.QueueLock{ClientId: "a", Queue: firstQueue, Age: duration(7)}},
	}}
	for _, data := range [][]byte{example(1).data, example(1).inFormat(1), seal(last.appendHead(nil, format))} {
		f.Add(data[:len(data)-4])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if head, _, err := parseSnapshot(seal(bytes.Clone(data))); err == nil {
			var times startTimes
			if times.join(head.startTimes) == nil && new(startTimes).join(times.encode()) != nil {
				t.Fatalf("the start times %x are not written as they are read", head.startTimes)
			}
			var all readers
			if all.restore(head.readers) == nil && new(readers).restore(all.encode()) != nil {
				t.Fatalf("the readers %x are not written as they are read", head.readers)
			}
		}
		st, _ := decode(seal(bytes.Clone(data)), 1000, len(data)%2 == 0)
		for _, s := range st.subscriptions {
			s.append(nil, 1, 1)
			s.append(nil, 1, format)
			for _, q := range s.queues {
				if q.Floor() < 0 || q.Floor()+int64(q.Open()) > q.Next() {
					t.Fatalf("%+v", q)
				}
				q.SetBounds(0, q.Next())
				for _, now := range []int64{1, 1 << 50} {
					q.TakeAlone(now, &inflight.Lease{MaxOpen: maxOpen})
					q.Take(now, &inflight.Lease{MaxOpen: maxOpen}, 3, true)
				}
				q.Truncate(0)
			}
		}
	})
}

// TestEveryCrashPoint: whatever fails in a save, the file is the old or the new snapshot, and the new one once saved.
func TestEveryCrashPoint(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for i, failure := range []memfs.Action{
		memfs.FailBefore(vfs.ErrNoSpace), memfs.FailBefore(nil), memfs.FailAfter(nil),
	} {
		for step, hit := 1, true; hit; step++ {
			fs := memfs.New()
			f := openFile(fs, "/", log)
			crash := func(least int64) {
				for _, keep := range []memfs.Keep{memfs.OnlySynced, memfs.All, memfs.Torn(1), memfs.Torn(2)} {
					if got := openFile(fs.CrashClone(keep), "/", log).latest().version; got < least {
						t.Errorf("failure %d at step %d: version %d, want %d", i, step, got, least)
					}
				}
			}
			if err := f.keep(example(1)); err != nil {
				t.Fatal(err)
			}
			at := fs.Ops() + step
			fs.SetHook(func(op memfs.Op) memfs.Action {
				crash(1)
				if op.Seq == at {
					return failure
				}
				return memfs.Proceed
			})
			err := f.keep(example(2))
			fs.SetHook(nil)
			if hit = fs.Ops() >= at; (err != nil) != (hit && i > 0) {
				t.Fatalf("failure %d at step %d: %v", i, step, err)
			}
			crash(1)
			if err == nil && f.retry() == nil {
				crash(2)
			}
		}
	}
}
