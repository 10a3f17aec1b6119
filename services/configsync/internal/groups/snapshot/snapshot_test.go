package snapshot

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

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

// example returns the snapshots of FORMAT.md: a base with a version, and the same with a change.
func example(version int64) (base, changed *Snapshot) {
	q, m := Queue{Queue: new(inflight.Queue), ID: 3}, &inflight.Member{ID: "m", SeenAt: 1}
	q.SetBounds(10, 13)
	q.Take(1, &inflight.Lease{DeliveryID: 9, Member: m, InvisibleMs: 5000, MaxAttempts: 17, MaxOpenPerQueue: 1000}, 3, false)
	q.MarkSent(1, 10, 9, true)
	q.Acknowledge(1, 11, 9)
	base = &Snapshot{
		Version: version, TakenAt: 1000, LastDeliveryID: 9, Epochs: epochs.History{{Epoch: 2, Start: 0, ID: 7}},
		UptimeMs: 1, LastTruncation: position.LastTruncation{ID: 7, LogOffset: 0, Time: 900},
		TruncationChain: position.TruncationChain{{PreviousID: 0, LogOffset: 0}},
	}
	// No names are known that have the short hashes of the example, so the notes are read from their bytes.
	var n groupmeta.Metadata
	n.Broadcasters.ReadAll(packed.NewReader([]byte{1, 6, 2, 1, 0, 16, 0}, false))
	n.StartTimes.ReadAll(packed.NewReader([]byte{1, 3, 100}, false))
	n.Losses.AddRemoved(groupmeta.Queue{Group: "G", Topic: "T", ID: 3}, 0, 10, func(_, _ int64) int64 { return 4 })
	x, w := Subscription{Group: "G", Topic: "T", Queues: []Queue{q}}, &inflight.Writer{Now: 1}
	base.EncodeAfter(new(Snapshot), Record{IsBase: true, Subscriptions: x.Append(nil, w), Meta: &n})

	changed = new(*base)
	changed.Version, changed.TakenAt, changed.UptimeMs, w.Now = version+1, 1100, 101, 101
	q.Acknowledge(101, 10, 9)
	changed.appendRecord(base, append(x.Append(nil, w), "\x00"+"\x00\x00\x00\x00\x00\x00"+"\x00\x01\x03"...)) // removes start 3
	return base, changed
}

// pageExamples returns the bytes in FORMAT.md: the base and the change of the example, and the base in the formats 3, 2
// and 1, as the writers of these formats have encoded it.
func pageExamples(t testing.TB) (examples [][]byte) {
	t.Helper()
	page, err := os.ReadFile("FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range strings.Split(string(page), "```hex")[1:] {
		text, _, _ := strings.Cut(block, "```")
		data, err := hex.DecodeString(strings.Join(strings.Fields(text), ""))
		if err != nil {
			t.Fatal(err)
		}
		examples = append(examples, data)
	}
	if len(examples) != Format+1 {
		t.Fatalf("the page has %d examples", len(examples))
	}
	return examples
}

func TestFormatPage(t *testing.T) {
	base, changed := example(5)
	for i, data := range [][]byte{base.Data, changed.Data[len(base.Data):]} {
		if !bytes.Equal(pageExamples(t)[i], data) {
			t.Errorf("the example is % x", data)
		}
	}
}

func TestEarlierFormatsAreRead(t *testing.T) {
	base, _ := example(5)
	for i, data := range pageExamples(t)[2:] {
		format := Format - 1 - i
		s, err := Parse(data)
		if err != nil || int(s.format()) != format {
			t.Fatalf("format %d: %+v, %v", format, s, err)
		}
		if s.Version != base.Version || s.TakenAt != base.TakenAt || !slices.Equal(s.Epochs, base.Epochs) ||
			format > 1 && s.LastDeliveryID != base.LastDeliveryID || format > 2 && s.LastTruncation != base.LastTruncation {
			t.Errorf("format %d: the head is %+v", format, s)
		}
		st, err := s.Decode(1, s.TakenAt, false)
		if err != nil || len(st.Subscriptions) != 1 || len(st.Subscriptions[0].Queues) != 1 {
			t.Fatalf("format %d: %+v, %v", format, st, err)
		}
		x, q := st.Subscriptions[0], st.Subscriptions[0].Queues[0]
		if x.Group != "G" || x.Topic != "T" || q.ID != 3 || q.FirstUnfinished() != 10 || q.OpenCount() != 2 ||
			q.NextNew() != 13 || q.Progress(1, 10).DueIn != 5000 {
			t.Errorf("format %d: %+v has the queue %+v", format, x, q.Queue)
		}
		if losses := st.Meta.Losses.AppendAll(nil); format > 1 && string(losses) != "\x01\x01G\x01T\x03\x00\x0a\x04" {
			t.Errorf("format %d: the losses are %x", format, losses)
		}
		if format > 1 && st.Members["G"]["m"] == nil {
			t.Errorf("format %d: the members are %v", format, st.Members)
		}
	}
}

// TestClockJumps: a wall clock that went back lengthens no lease. A member has at least 3 s to report.
func TestClockJumps(t *testing.T) {
	base, _ := example(1)
	for wall, left := range map[int64]int64{0: 5000, 1040: 4960, 1 << 40: inflight.GracePeriod} {
		st, err := base.Decode(1, wall, false)
		if err != nil {
			t.Fatal(err)
		}
		q := st.Subscriptions[0].Queues[0]
		q.ReturnUnsent(12, 9, false)
		if held := map[string]int32{}; q.Summarize(left, held).DueCount != 1 || q.Summarize(left+1, held).DueCount != 2 {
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
		data = binary.BigEndian.AppendUint32(data, crc32.Update(storedChecksum(data, size), castagnoli, data[size:]))
		size = len(data)
	}
	return data
}

func FuzzSnapshot(f *testing.F) {
	base, changed := example(1)
	first, _ := nextRecord(base.Data, 0)
	second, _ := nextRecord(changed.Data, len(base.Data))
	f.Add(byte(Format), first, second)
	for _, data := range pageExamples(f)[2:] {
		record, _ := nextRecord(data, 0)
		f.Add(data[len(magic)], record, changed.Data)
	}
	base.IsFinal, base.Locks = true, &Locks{RecoveryLeftMs: 5, Held: []Lock{{Group: "G", Topic: "T", ClientID: "a", SinceRenewalMs: 7}}}
	f.Add(byte(Format), first, base.appendHead(nil))
	f.Fuzz(func(t *testing.T, format byte, first, second []byte) {
		if s, err := Parse(second); err == nil && !bytes.HasPrefix(second, s.Data) {
			t.Fatalf("%x is read as %x", second, s.Data)
		}
		head, err := Parse(framed(format, first, second))
		if err != nil {
			return
		}
		st, _ := head.Decode(1, 1000, len(first)%2 == 0)
		for _, s := range st.Subscriptions {
			s.Append(nil, &inflight.Writer{Now: 1})
			for _, q := range s.Queues {
				if q.FirstUnfinished() < 0 || q.FirstUnfinished()+int64(q.OpenCount()) > q.NextNew() {
					t.Fatalf("%+v", q)
				}
				q.SetBounds(0, q.NextNew())
				for _, now := range []int64{1, 1 << 50} {
					q.TakeSuspect(now, &inflight.Lease{MaxOpenPerQueue: 1000})
					q.Take(now, &inflight.Lease{MaxOpenPerQueue: 1000}, 3, true)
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

func crashAtEveryPoint(t *testing.T, old, next *Snapshot) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	for i, failure := range []memfs.Action{
		memfs.FailBefore(vfs.ErrNoSpace), memfs.FailBefore(nil), memfs.FailAfter(nil),
	} {
		for step, hit := 1, true; hit; step++ {
			fs := memfs.New()
			f := OpenFile(fs, "/", log)
			crash := func(allowed ...*Snapshot) {
				for _, keep := range []memfs.Keep{memfs.OnlySynced, memfs.All, memfs.Torn(1), memfs.Torn(2)} {
					got := OpenFile(fs.CrashClone(keep), "/", log).Latest()
					if !slices.ContainsFunc(allowed, func(s *Snapshot) bool { return bytes.Equal(s.Data, got.Data) }) {
						t.Errorf("failure %d at step %d: version %d, %x", i, step, got.Version, got.Data)
					}
				}
			}
			if err := f.Save(old); err != nil {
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
			err := f.Save(next)
			fs.SetHook(nil)
			if hit = fs.Ops() >= at; (err != nil) != (hit && i > 0) {
				t.Fatalf("failure %d at step %d: %v", i, step, err)
			}
			crash(old, next)
			if err == nil && f.RetrySave() == nil {
				crash(next)
			}
		}
	}
}

func TestADamagedChangeLeavesTheSnapshotBeforeIt(t *testing.T) {
	base, changed := example(1)
	for at := len(base.Data); at < len(changed.Data); at++ {
		flipped := bytes.Clone(changed.Data)
		flipped[at] ^= 1
		for _, data := range [][]byte{changed.Data[:at], flipped, append(flipped[:at:at], make([]byte, 4096)...)} {
			if got, err := Parse(data); err != nil || !bytes.Equal(got.Data, base.Data) || got.Version != 1 {
				t.Fatalf("damage at byte %d: %+v, %v", at, got, err)
			}
		}
	}
}

func FuzzProgress(f *testing.F) {
	f.Add([]byte{progressFormat, 9, 1, 0, 2, 7, 0, 0, 1, 'G', 1, 'T', 0, 0, 3, 13, 0, 1, 10, 1, 0, 100})
	f.Fuzz(func(t *testing.T, data []byte) {
		if left, err := newfolder.ParseConsumers(data); err == nil && string(left.Encode()) != string(data) {
			t.Errorf("the file is read as %v", left)
		}
		parsed, _ := ParseProgress(data, 1, func(groupmeta.Queue) uint32 { return 0 })
		all := parsed.Subscriptions
		for _, x := range all {
			var q inflight.Queue
			if q.Merge(1, x.Queues[0].Queue); q.FirstUnfinished() < 0 ||
				q.FirstUnfinished()+int64(q.OpenCount()) > q.NextNew() {
				t.Errorf("%d messages are open between %d and %d", q.OpenCount(), q.FirstUnfinished(), q.NextNew())
			}
		}
	})
}
