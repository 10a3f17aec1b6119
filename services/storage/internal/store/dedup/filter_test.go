package dedup

import (
	"bytes"
	"encoding/hex"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

func windowedRig(t *testing.T) *rig {
	t.Helper()
	t.Parallel()
	return newRig(t, memfs.New(), "data", 4<<20, map[string]time.Duration{"T": time.Hour})
}

// fill writes messages past the filter, one each millisecond.
func (r *rig) fill(from, to int) {
	for n := from; n < to; n++ {
		r.now = r.now.Add(time.Millisecond)
		r.write(numbered(n).draft())
	}
}

// countingLog counts the bytes that are looked at.
type countingLog struct {
	Log
	bytes int
}

func (c *countingLog) View(offset int64, limit int) ([]byte, func(), error) {
	b, release, err := c.Log.View(offset, limit)
	c.bytes += len(b)
	return b, release, err
}

func TestAStartReadsTheFilesAndNotTheLog(t *testing.T) {
	r := windowedRig(t)
	r.fill(0, 20_000)
	r.stop()
	log := &countingLog{Log: r.log}
	r.tune = func(f *Filter) { f.windowIndex.log.Log = log }
	r.windows = &Windows{TopicTableUnknown: true} // the topic table comes later
	r.open()
	if r.stores(numbered(0)) || r.stores(numbered(19_999)) || !r.stores(numbered(20_000)) || log.bytes > 2000 {
		t.Errorf("a repeat was stored, or %d bytes of the log were read", log.bytes)
	}
	r.windows = &Windows{}
	r.stop()
	if _, err := r.fs.Stat("data/" + Dir); !os.IsNotExist(err) || r.Status() != (Status{}) {
		t.Errorf("without a window: %v, %+v", err, r.Status())
	}
}

func TestTheListOfWindowsOutlastsALossOfPower(t *testing.T) {
	t.Parallel()
	disk := memfs.New()
	r := newRig(t, disk, "data", 1<<20, nil)
	for _, windows := range []map[string]time.Duration{{"T": time.Minute}, {"T": time.Hour}, nil} {
		r.windows = &Windows{ByTopic: windows}
		r.fill(0, 1)
		for r.followLog(false) {
		}
		restarted, err := Open(disk.CrashClone(memfs.OnlySynced), r.root, r.log, Options{
			Windows: func() *Windows { return &Windows{TopicTableUnknown: true} }, MaxMemory: MinMemory,
		})
		r.must(err)
		if got := restarted.WindowLength("T"); got != windows["T"] {
			t.Errorf("without the topic table the window is %v, want %v", got, windows["T"])
		}
		restarted.Close()
	}
}

func TestTheBoundOnMemoryShortensTheWindow(t *testing.T) {
	testmark.Sequential(t)
	r := windowedRig(t)
	r.memory = MinMemory
	r.open()
	const n = 80_000
	for _, part := range [][2]int{{0, 10_000}, {10_000, n - 100}, {n - 100, n}} { // one file has more than fits
		r.fill(part[0], part[1])
		r.stop()
	}
	for range 2 {
		r.followLog(false)
		s := r.Status()
		kept := int(s.WindowShortenedTo / time.Millisecond)
		if s.Memory > MinMemory || kept < MinMemory/40 || kept >= n || s.Backfilling {
			t.Fatalf("%+v", s)
		}
		for i := n - kept + 1; i < n; i += 7 {
			if r.stores(numbered(i)) {
				t.Fatalf("the repeat of %d was stored, though the window has %v", i, s.WindowShortenedTo)
			}
		}
		r.open()
	}
	if !r.stores(numbered(0)) {
		t.Error("the oldest message is still known")
	}
	r.stop()
	r.memory *= 4
	r.open()
	if r.stop(); r.stores(numbered(1)) || r.Status().WindowShortenedTo != 0 {
		t.Errorf("with more memory: %+v", r.Status())
	}
	r.now = r.now.Add(2 * time.Hour)
	r.fill(0, 1)
	for range shardCount + 1 {
		r.followLog(true)
	}
	numbers, _ := r.windowIndex.files.list()
	if s := r.Status(); s.WindowShortenedTo != 0 || s.Messages != 1 || s.Memory != pageSlots*entrySize || len(numbers) != 1 {
		t.Errorf("after the window: %+v, with the files %v", s, numbers)
	}
}

func TestAMessageTakesAtMost32Bytes(t *testing.T) {
	testmark.Sequential(t)
	t.Parallel()
	table := newTable(1 << 30)
	defer table.clear()
	for n := int64(1); n <= 1_500_000; n++ {
		table.add(newEntry(uint64(n)*0x9E3779B97F4A7C15, 100, n), 0)
		if memory := table.totalSlots * entrySize; memory > 30*n+MinMemory {
			t.Fatalf("%d bytes for %d messages", memory, n)
		}
	}
}

func TestAPutDoesNotWaitLongForEarlierMessages(t *testing.T) {
	r := windowedRig(t)
	r.windows = &Windows{}
	r.followLog(false)
	r.fill(0, 30_000)
	r.opts.Now = func() time.Time { // each look at the clock takes long
		r.now = r.now.Add(waitAfterChange)
		return r.now
	}
	r.windows = &Windows{ByTopic: map[string]time.Duration{"T": time.Hour}}
	if !r.stores(numbered(29_999)) || r.stores(numbered(29_999)) || !r.Status().Backfilling {
		t.Errorf("while the window is built: %+v", r.Status())
	}
	r.stop()
	if r.stores(numbered(29_998)) || r.Status().Backfilling {
		t.Errorf("when it is built: %+v", r.Status())
	}
}

// TestARecordInABodyIsNoPlaceToStart forges records at their right offsets, each behind the one before.
func TestARecordInABodyIsNoPlaceToStart(t *testing.T) {
	r := windowedRig(t)
	const bodyAt = 88
	for range 30 {
		var body []byte
		for len(body) < 100<<10 {
			forged := record.Append(nil, message{topic: "forged", body: "x"}.draft(), false)
			record.Stamp(forged, 0, r.log.End()+bodyAt+int64(len(body)), 1)
			body = append(body, forged...)
		}
		r.write(&record.Draft{Topic: "other", Body: body})
	}
	log := r.windowIndex.log
	if log.fingerprintAt(bodyAt).storeTime != 1 {
		t.Fatal("the forgery fails")
	}
	if from := log.offsetAtTime(r.now.UnixMilli()); log.fingerprintAt(from).storeTime != r.now.UnixMilli() {
		t.Errorf("the reading begins at %d, in a body", from)
	}
}

func TestARepeatReadsOnlyTheEndOfTheLog(t *testing.T) {
	r := windowedRig(t)
	r.windows = &Windows{}
	r.fill(0, 60_000)
	p := try{messages: []message{numbered(0)}, id: 7}
	first, _ := r.put(p)
	p.began = r.now
	r.fill(0, 1000)
	log := &countingLog{Log: r.log}
	r.putIDs.log.Log = log
	// The repeat is held up for a minute, and its age says nothing of that.
	for _, stall := range []time.Duration{0, time.Minute + time.Second} {
		r.check.Put = Put{HasPutIDs: true, Now: r.now.Add(stall)}
		r.check.FirstTryTime = EarliestFirstTryTime(r.check.Now.UnixMilli(), p.began.UnixMilli(), 1000)
		if from := r.putIDs.searchStartOffset(r.check.FirstTryTime); from > first[0] ||
			r.log.End()-from > r.log.End()/8 {
			t.Errorf("after %v the reading begins at %d of %d", stall, from, r.log.End())
		}
	}
	if again, stored := r.put(p); stored[0] || again[0] != first[0] || int64(log.bytes) > r.log.End()/4 {
		t.Errorf("the repeat is at %d, and %d bytes were read", again[0], log.bytes)
	}
}

func TestRepeatsDoNotWaitForEachOthersReading(t *testing.T) {
	r := windowedRig(t)
	large := message{topic: "other", id: "1", body: strings.Repeat("x", 64<<10)}.draft()
	for range 160 {
		r.write(large)
	}
	steps := 0
	for now := r.now.Unix(); r.putIDs.scanMore(0, now) && steps < 100; steps++ {
		if r.putIDs.scanMore(r.write(large), now) {
			t.Fatal("a fresh repeat has to read more than the end of the log")
		}
	}
	if steps > 20 {
		t.Errorf("%d steps of 1 MiB for a log of %d MiB", steps, r.log.End()>>20)
	}
}

func TestALongReadingForgetsNoRepeat(t *testing.T) {
	r := windowedRig(t)
	r.windows, r.putIDs.scannedPuts = &Windows{}, newTable(MinMemory)
	overtaken := try{messages: []message{numbered(0)}, id: 1}
	r.put(try{overtaken.messages, overtaken.id, r.now})
	for id := range uint64(70_000) {
		d := numbered(0).draft()
		d.SetPutID(1000+id, false)
		r.write(d)
	}
	r.put(try{overtaken.messages, 2, r.now})
	if _, stored := r.put(overtaken); stored[0] || r.putIDs.scannedPuts.evictedBelowOffset == 0 {
		t.Errorf("the stalled try is stored, or nothing was evicted: %d", r.putIDs.scannedPuts.evictedBelowOffset)
	}
}

func TestWhatTheStoreMakesOfAMessageIsNoFirstCopy(t *testing.T) {
	r := windowedRig(t)
	delivered, committed := numbered(1).draft(), numbered(2).draft()
	delivered.PreparedTransactionOffset, committed.SysFlag = 1<<62, record.TransactionCommit
	r.write(delivered)
	r.write(committed)
	if !r.stores(numbered(1)) || !r.stores(numbered(2)) {
		t.Error("a send was dropped")
	}
}

func exampleState() (fileHeader, []byte) {
	return fileHeader{
		hashSeed: 0x0102030405060708, scannedTo: 300, lastRecord: recordFingerprint{150, 1_000_000, 9},
		latestExpiry: 1120, oldestNeededFile: 1, indexedWindows: map[string]time.Duration{"T": 2 * time.Minute},
	}, newEntry(0xAABBCCDDEE<<expiryBits, 1120, 150).appendTo(nil)
}

func TestTheFormatIsAsDescribed(t *testing.T) {
	s, entries := exampleState()
	file := bytes.Join(encode(s, entries), nil)
	var v record.View
	rec := record.Append(nil, message{topic: "T", id: "7", body: "x", tag: "a"}.draft(), false)
	if err := record.Decode(rec, &v); err != nil {
		t.Fatal(err)
	}
	identity, _ := appendIdentity(nil, v.Topic, &v)
	page, err := os.ReadFile("FORMAT.md")
	for _, b := range [][]byte{file, identity} {
		if text := hex.EncodeToString(b); !strings.Contains(strings.Join(strings.Fields(string(page)), ""), text) {
			t.Errorf("FORMAT.md lacks %s: %v", text, err)
		}
	}
	if got, gotEntries, ok := decode(file); !ok || !reflect.DeepEqual(got, s) || !bytes.Equal(gotEntries, entries) {
		t.Errorf("read as %+v", got)
	}
}

// FuzzDecode gives each input a right checksum.
func FuzzDecode(f *testing.F) {
	s, entries := exampleState()
	f.Add(append(s.appendTo(nil), entries...))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, entries, ok := decode(append(b, checksum(b, nil)...))
		if !ok {
			return
		}
		if again, same, ok := decode(bytes.Join(encode(s, entries), nil)); !ok || !reflect.DeepEqual(again, s) ||
			!bytes.Equal(same, entries) {
			t.Errorf("%+v becomes %+v", s, again)
		}
	})
}

// BenchmarkLoad measures a start with ten million messages in the files.
func BenchmarkLoad(b *testing.B) {
	const total = 10_000_000
	f := &windowFiles{fs: vfs.OS(), dir: b.TempDir()}
	for n := int64(1); n <= total; n++ {
		if f.addEntry(newEntry(uint64(n)*0x9E3779B97F4A7C15, 100, n), 100); f.isSaveDue(0) || n == total {
			if err := f.prepareWrite(fileHeader{scannedTo: n}, 0)(); err != nil {
				b.Fatal(err)
			}
		}
	}
	for b.Loop() {
		t := newTable(384 << 20)
		f.load(t, 0, func(fileHeader) bool { return true })
		b.ReportMetric(float64(t.totalSlots*entrySize)/float64(t.usedSlots), "bytes/message")
		t.clear()
	}
}

// BenchmarkPut measures what a window adds to the append of a master, and what a slave pays for each message.
func BenchmarkPut(b *testing.B) {
	for _, role := range []string{"plain", "master", "slave"} {
		b.Run(role, func(b *testing.B) {
			r := newRig(b, vfs.OS(), b.TempDir(), 256<<20, map[string]time.Duration{"T": time.Hour})
			id := strings.Repeat("0", 32)
			rec := record.Append(nil, message{topic: "T", id: id, body: strings.Repeat("x", 200), tag: "a"}.draft(), true)
			digits, c := rec[bytes.Index(rec, []byte(id)):], &r.check
			batch := &commitlog.Batch{Records: [][]byte{rec}, Now: r.now}
			c.Put = Put{Topic: "T", Window: time.Hour, HasPutIDs: true, Now: r.now}
			for n := int64(0); b.Loop(); n++ {
				strconv.AppendInt(digits[:0], 1e12+n, 10)
				var g PutGroup
				if role == "master" {
					g.AddPut(c)
					r.LockGroup(&g)
					r.FindDuplicates(c, batch.Records)
				}
				_, err := r.log.Append(batch)
				r.must(err)
				if role == "master" {
					r.IndexStored(c, batch.Records)
					r.UnlockGroup(&g)
				}
				for role != "plain" && n%5000 == 0 && r.followLog(false) {
				}
			}
		})
	}
}
