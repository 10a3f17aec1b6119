package coordinator

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/internal/lineage"
	"github.com/tandemlog/tandem/services/internal/position"
)

// example returns the snapshots of FORMAT.md: a base with a version, and the same with a change.
func example(version int64) (base, changed *snapshot) {
	q, m := &queue{id: 3}, &inflight.Member{ID: "m", Seen: 1}
	q.SetBounds(10, 13)
	q.Take(1, &inflight.Lease{Delivery: 9, Member: m, Invisible: 5000, MaxAttempts: 17, MaxOpen: maxOpen}, 3, false)
	q.Sent(1, 10, 9, true)
	q.Acknowledge(1, 11, 9)
	base = &snapshot{
		version: version, taken: 1000, delivery: 9, lineage: lineage.List{{Epoch: 2, Start: 0, ID: 7}}, clock: 1,
		history: position.History{ID: 7, At: 0, Time: 900}, chain: position.Chain{{From: 0, At: 0}},
	}
	var n allNotes
	n.broadcasters.put(6, reader{position.Reader{Accepted: true, RewoundFrom: 8}, 1})
	n.startTimes.put(3, 50)
	n.losses.put(groupQueue{"G", "T", 3}, loss{upTo: 10, count: 4})
	x, w := saved{group: "G", topic: "T", queues: []*queue{q}}, &inflight.Writer{Now: 1}
	base.write(new(snapshot), n.appendNotes(x.append(nil, w, format), true))

	changed = new(*base)
	changed.version, changed.taken, changed.clock, w.Now = version+1, 1100, 101, 101
	q.Acknowledge(101, 10, 9)
	n.startTimes.remove(3)
	changed.write(base, n.appendNotes(x.append(nil, w, format), false))
	return base, changed
}

func TestFormatPage(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	rest := string(page)
	base, changed := example(5)
	for _, data := range [][]byte{
		base.data, changed.data[len(base.data):], base.inFormat(3), base.inFormat(2), base.inFormat(1),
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
	base, _ := example(1)
	for wall, left := range map[int64]int64{0: 5000, 1040: 4960, 1 << 40: inflight.Grace} {
		st, err := base.decode(1, wall, false)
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

// framed returns a snapshot with right checksums around the bytes of one record, or in format 4 of two.
func framed(format byte, records ...[]byte) []byte {
	data, size := append([]byte(magic), format), 0
	if format < 4 {
		records = records[:1]
	}
	for _, record := range records {
		if format == 4 {
			data = binary.BigEndian.AppendUint32(data, uint32(len(record)))
		}
		data = append(data, record...)
		data = binary.BigEndian.AppendUint32(data, crc32.Update(checksum(data, size), castagnoli, data[size:]))
		size = len(data)
	}
	return data
}

func FuzzSnapshot(f *testing.F) {
	base, changed := example(1)
	first, _ := nextRecord(base.data, 0)
	second, _ := nextRecord(changed.data, len(base.data))
	f.Add(byte(format), first, second)
	for older := range byte(format - 1) {
		record, _ := nextRecord(changed.inFormat(int32(older+1)), 0)
		f.Add(older+1, record, changed.data)
	}
	base.last, base.locks = true, &savedLocks{doubt: 5, byGroup: []groupLock{
		{"G", &configsyncv1.QueueLock{ClientId: "a", Queue: firstQueue, Age: duration(7)}},
	}}
	f.Add(byte(format), first, base.appendHead(nil, format))
	f.Fuzz(func(t *testing.T, format byte, first, second []byte) {
		if s, err := parseSnapshot(second); err == nil && !bytes.HasPrefix(second, s.data) {
			t.Fatalf("%x is read as %x", second, s.data)
		}
		head, err := parseSnapshot(framed(format, first, second))
		if err != nil {
			return
		}
		for older := range int32(3) {
			if _, err := parseSnapshot(head.inFormat(older + 1)); err != nil {
				t.Fatalf("in format %d: %v", older+1, err)
			}
		}
		st, _ := head.decode(1, 1000, len(first)%2 == 0)
		for _, s := range st.subscriptions {
			s.append(nil, &inflight.Writer{Now: 1}, 4)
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
	old, changed := example(1)
	base, _ := example(2)
	t.Run("a change", func(t *testing.T) { crashAtEveryPoint(t, old, changed) })
	t.Run("a base", func(t *testing.T) { crashAtEveryPoint(t, old, base) })
}

func crashAtEveryPoint(t *testing.T, old, next *snapshot) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	for i, failure := range []memfs.Action{
		memfs.FailBefore(vfs.ErrNoSpace), memfs.FailBefore(nil), memfs.FailAfter(nil),
	} {
		for step, hit := 1, true; hit; step++ {
			fs := memfs.New()
			f := openFile(fs, "/", log)
			crash := func(allowed ...*snapshot) {
				for _, keep := range []memfs.Keep{memfs.OnlySynced, memfs.All, memfs.Torn(1), memfs.Torn(2)} {
					got := openFile(fs.CrashClone(keep), "/", log).latest()
					if !slices.ContainsFunc(allowed, func(s *snapshot) bool { return bytes.Equal(s.data, got.data) }) {
						t.Errorf("failure %d at step %d: version %d, %x", i, step, got.version, got.data)
					}
				}
			}
			if err := f.keep(old); err != nil {
				t.Fatal(err)
			}
			at := fs.Ops() + step
			fs.SetHook(func(op memfs.Op) memfs.Action {
				crash(old, next)
				if op.Seq == at {
					return failure
				}
				return memfs.Proceed
			})
			err := f.keep(next)
			fs.SetHook(nil)
			if hit = fs.Ops() >= at; (err != nil) != (hit && i > 0) {
				t.Fatalf("failure %d at step %d: %v", i, step, err)
			}
			crash(old, next)
			if err == nil && f.retry() == nil {
				crash(next)
			}
		}
	}
}

func TestADamagedChangeLeavesTheSnapshotBeforeIt(t *testing.T) {
	base, changed := example(1)
	for at := len(base.data); at < len(changed.data); at++ {
		flipped := bytes.Clone(changed.data)
		flipped[at] ^= 1
		for _, data := range [][]byte{changed.data[:at], flipped, append(flipped[:at:at], make([]byte, 4096)...)} {
			if got, err := parseSnapshot(data); err != nil || !bytes.Equal(got.data, base.data) || got.version != 1 {
				t.Fatalf("damage at byte %d: %+v, %v", at, got, err)
			}
		}
	}
}
