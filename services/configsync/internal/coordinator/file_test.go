package coordinator

import (
	"bytes"
	"encoding/hex"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/lineage"
)

// example is that of FORMAT.md, with a version.
func example(version int64) *snapshot {
	q := &queue{id: 3}
	q.SetBounds(10, 13)
	q.Take(1, &inflight.Lease{Delivery: 9, Invisible: 100, MaxOpen: maxOpen}, 3, false)
	q.Sent(1, 10, 9)
	q.Acknowledge(11, 9)
	s := &snapshot{version: version, taken: 1000, lineage: lineage.List{{Epoch: 2, Start: 0, ID: 7}}}
	s.data = seal(saved{"G", "T", []*queue{q}}.append(s.appendHead(nil), 1))
	return s
}

func TestFormatPage(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	_, text, _ := strings.Cut(string(page), "```hex")
	text, _, _ = strings.Cut(text, "```")
	if data := example(5).data; err != nil || strings.Join(strings.Fields(text), "") != hex.EncodeToString(data) {
		t.Errorf("the example is % x (%v)", data, err)
	}
}

// TestClockJumps: a wall clock that went back lengthens no lease.
func TestClockJumps(t *testing.T) {
	for wall, left := range map[int64]int64{0: 100, 1040: 60, 1 << 40: 0} {
		all, err := decode(example(1).data, 1, wall)
		if err != nil {
			t.Fatal(err)
		}
		if q := all[0].queues[0]; q.Summarize(left, nil).Due != 0 || q.Summarize(left+1, nil).Due != 1 {
			t.Errorf("at %d the lease has not %d ms left", wall, left)
		}
	}
}

func FuzzSnapshot(f *testing.F) {
	data := example(1).data
	f.Add(data[:len(data)-4])
	f.Fuzz(func(t *testing.T, data []byte) {
		all, _ := decode(seal(bytes.Clone(data)), 1, 1000)
		for _, s := range all {
			for _, q := range s.queues {
				if q.Floor() < 0 || q.Floor()+int64(q.Open()) > q.Next() {
					t.Fatalf("%+v", q)
				}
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
				if crash(1); op.Seq == at {
					return failure
				}
				return memfs.Proceed
			})
			err := f.keep(example(2))
			fs.SetHook(nil)
			if hit = fs.Ops() >= at; (err != nil) != (hit && i > 0) {
				t.Fatalf("failure %d at step %d: %v", i, step, err)
			}
			if crash(1); err == nil && f.retry() == nil {
				crash(2)
			}
		}
	}
}
