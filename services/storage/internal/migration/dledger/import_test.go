package dledger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/internal/shape"
)

const smallFile = 4096

// wantAll wants each record that b has kept in /new, behind the old log, and changed in its two offsets only.
func wantAll(t *testing.T, fsys vfs.FS, b *broker) {
	t.Helper()
	kept := slices.DeleteFunc(slices.Clone(b.records), func(at int) bool { return at < b.first })
	got := imported(t, fsys)
	if len(got) != len(kept) || got[0].PhysicalOffset < int64(len(b.log)) {
		t.Fatalf("%d records from %d on; the old log has %d up to %d", len(got), got[0].PhysicalOffset, len(kept), len(b.log))
	}
	for i, v := range got {
		var want record.View
		testkit.Must(t, record.Decode(b.log[kept[i]:], &want))
		if half := slices.Index(kept, int(want.PreparedTransactionOffset)); half >= 0 && record.Transaction(want.SysFlag) != 0 {
			want.PreparedTransactionOffset = got[half].PhysicalOffset
		}
		want.PhysicalOffset, want.Properties = v.PhysicalOffset, v.Properties // imported has checked the only one, the checksum
		if !bytes.Equal(record.Encode(&v), record.Encode(&want)) {
			t.Fatalf("record %d is %+v, want %+v", i, v, want)
		}
	}
}

func TestAllRecordsAreImported(t *testing.T) {
	for seed := range uint64(60) {
		fsys, b := memfs.New(), newBroker(seed, smallFile)
		b.fill(b.dice.IntN(3) * 20).toDLedger().fill(1 + b.dice.IntN(100))
		b.first = b.dice.IntN(b.records[len(b.records)-1]/smallFile+1) * smallFile
		b.save(t, fsys, "/old")
		fsys.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind.Mutates() && strings.HasPrefix(op.Name, "/old") {
				t.Errorf("seed %d: %v of %s", seed, op.Kind, op.Name)
			}
			return memfs.Proceed
		})
		r, _, err := importFrom(t, fsys, "/old")
		if err != nil || len(r.Warnings) > 0 {
			t.Fatalf("seed %d: %+v, %v", seed, r, err)
		}
		wantAll(t, fsys, b)
		if tables, _ := fsys.ReadDir("/new/config"); len(tables) != 2 || tables[1].Name != "topics.json" {
			t.Errorf("seed %d: config/ has %v", seed, tables)
		}
	}
}

func TestRecordsLargerThanAChunk(t *testing.T) {
	fsys, b := memfs.New(), newBroker(1, 8*chunkSize).toDLedger()
	for _, size := range []int{10, chunkSize, 10, 3 * chunkSize, 10, 5 * chunkSize, 10} {
		b.put("T", size)
	}
	b.save(t, fsys, "/old")
	_, _, err := importFrom(t, fsys, "/old")
	testkit.Must(t, err)
	wantAll(t, fsys, b)
}

func TestTheNewestMemberIsChosen(t *testing.T) {
	for why, change := range map[string]func(worse, better *broker){
		"highest term":                      func(worse, better *broker) { worse.fill(5); better.last.Term++; better.fill(1) },
		"most entries":                      func(_, better *broker) { better.fill(1) },
		"oldest messages; tables of /worse": func(worse, _ *broker) { worse.first, worse.offsets = smallFile, `"T0@g":{0:2}` },
		"newest consumer": func(worse, better *broker) {
			worse.offsets, better.offsets = `"T0@g":{0:1}`, `"T0@g":{0:2}`
		},
	} {
		for _, order := range [][]string{{"/worse", "/better"}, {"/better", "/worse"}} {
			fsys, worse, better := memfs.New(), newBroker(1, smallFile).toDLedger().fill(40), newBroker(1, smallFile).toDLedger().fill(40)
			worse.committed, better.committed = worse.last.Index, worse.last.Index
			change(worse, better)
			worse.save(t, fsys, "/worse")
			better.save(t, fsys, "/better")
			if _, got, err := importFrom(t, fsys, order...); err != nil || !strings.HasPrefix(got, "/better") || !strings.Contains(got, why) {
				t.Errorf("%s, %v: %q, %v", why, order, got, err)
			}
		}
	}
}

// uncommitted appends a message that no queue has, and returns the offset of its entry.
func (b *broker) uncommitted() int {
	b.put("late", 100)
	delete(b.queues, "late")
	b.records = b.records[:len(b.records)-1]
	return b.starts[len(b.starts)-1]
}

func TestWhatIsWrongWithAFolder(t *testing.T) {
	data := "/old/dledger-n0/data/"
	for name, tc := range map[string]struct {
		broker func(*broker)
		disk   func(*memfs.FS) error
		err    error
		text   string // of the error, or else of the only warning
	}{
		"a torn tail": {broker: func(b *broker) { clear(b.log[b.uncommitted()+100:]) }, text: "not known as committed"},
		"a truncated entry is still there": {broker: func(b *broker) {
			binary.BigEndian.PutUint64(b.log[b.uncommitted()+16:], 0)
		}, text: "of term 0 follows"},
		"a committed entry is torn": {broker: func(b *broker) {
			clear(b.log[b.uncommitted()+100:])
			b.committed = b.last.Index
		}, err: ErrDamaged, text: "has committed entry"},
		"a queued entry is torn": {
			broker: func(b *broker) { clear(b.log[b.records[len(b.records)-1]+50:]) },
			err:    ErrDamaged, text: "has a message at log offset",
		},
		"a damaged body":           {broker: func(b *broker) { b.log[b.records[20]+120] ^= 1 }, err: ErrDamaged, text: "damaged after entry"},
		"a damaged header":         {broker: func(b *broker) { b.log[b.starts[20]+31] ^= 1 }, err: ErrDamaged, text: "neither an entry"},
		"a damaged queue":          {broker: func(b *broker) { b.queues["T1"][27] ^= 1 }, text: "consumequeue/T1/0 does not match"},
		"it has lagged":            {broker: func(b *broker) { b.offsets = `"T1@g":{0:999}` }, text: "group g has read"},
		"the first file is zeroed": {broker: func(b *broker) { clear(b.log[:512]) }, err: ErrDamaged, text: "begins with zeros"},
		"no queues":                {broker: func(b *broker) { b.queues = nil }, text: "there are no queues"},
		"a deleted topic":          {broker: func(b *broker) { delete(b.queues, "T1") }, text: "topic T1 has"},
		"no tables":                {disk: func(fsys *memfs.FS) error { return fsys.RemoveAll("/old/config") }, err: ErrTables, text: "no topics.json"},
		"a cut table":              {broker: func(b *broker) { b.offsets = `"T` }, err: ErrTables, text: "consumerOffset.json"},
		"no folder":                {disk: func(fsys *memfs.FS) error { return fsys.RemoveAll("/old") }, err: ErrNoLog, text: "no folder /old"},
		"a file is missing": {
			disk: func(fsys *memfs.FS) error { return fsys.Remove(data + mappedfile.Name(smallFile)) },
			err:  ErrDamaged, text: "a file is missing",
		},
		"the last files are missing": {disk: func(fsys *memfs.FS) error {
			files, err := fsys.ReadDir(data)
			return errors.Join(err, fsys.Remove(data+files[len(files)-1].Name))
		}, err: ErrDamaged, text: "has a message at log offset"},
		"the log is elsewhere": {disk: func(fsys *memfs.FS) error { return fsys.RemoveAll(data) }, err: ErrNoLog, text: "no entries"},
		"another kind of folder": {
			disk: func(fsys *memfs.FS) error { return fsys.RemoveAll("/old/dledger-n0") }, err: ErrNoLog, text: "storePathRootDir",
		},
		"in use": {disk: func(fsys *memfs.FS) error {
			_, err := fsys.Lock("/old/lock")
			return err
		}, err: vfs.ErrLocked, text: "stop its clients"},
		"RocksDB": {
			disk: func(fsys *memfs.FS) error { return durable.WriteFile(fsys, "/old/consumequeue/CURRENT", nil) },
			err:  shape.ErrQueuesInRocksDB, text: "storeType",
		},
		"the target is a store": {
			disk: func(fsys *memfs.FS) error { return fsys.MkdirAll("/new/commitlog", 0o755) }, err: ErrTarget, text: "commitlog",
		},
		"the target is too small": {disk: func(fsys *memfs.FS) error {
			fsys.SetQuota(fsys.Used() + 2*smallFile)
			return nil
		}, err: vfs.ErrNoSpace, text: "the import needs"},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, b := memfs.New(), newBroker(2, smallFile).toDLedger().fill(60)
			if tc.broker != nil {
				tc.broker(b)
			}
			if b.save(t, fsys, "/old"); tc.disk != nil {
				testkit.Must(t, tc.disk(fsys))
			}
			r, _, err := importFrom(t, fsys, "/old")
			switch {
			case !errors.Is(err, tc.err), err != nil && !strings.Contains(err.Error(), tc.text):
				t.Errorf("got %v, want %v with %q", err, tc.err, tc.text)
			case err == nil && (len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], tc.text)):
				t.Errorf("the warnings are %q, want %q", r.Warnings, tc.text)
			case err == nil:
				wantAll(t, fsys, b)
			}
		})
	}
}

// Each node builds its queues from the log, where the first record with a queue offset gets that place.
func TestATopicThatWasMadeAgainHasOnlyItsNewMessages(t *testing.T) {
	fsys, b := memfs.New(), newBroker(5, smallFile).toDLedger()
	for i := range 13 {
		if b.put("T", i); i == 9 {
			delete(b.queues, "T")
		}
	}
	b.save(t, fsys, "/old")
	r, _, err := importFrom(t, fsys, "/old")
	if err != nil || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "10 earlier messages") {
		t.Errorf("%+v, %v", r, err)
	}
	for i, v := range imported(t, fsys) {
		if record.Queued(v.SysFlag) != (i >= 10) {
			t.Errorf("record %d has the system flag %#x", i, v.SysFlag)
		}
	}
}

func TestMembersOfTwoGroupsAreRefused(t *testing.T) {
	fsys := memfs.New()
	for seed, root := range []string{"/a", "/b"} {
		b := newBroker(uint64(seed), smallFile).toDLedger().fill(30)
		b.committed = 20
		b.save(t, fsys, root)
	}
	newBroker(0, smallFile-1).toDLedger().fill(3).save(t, fsys, "/cut")
	if _, _, err := importFrom(t, fsys, "/a", "/cut"); !errors.Is(err, ErrDamaged) {
		t.Error(err)
	}
	if _, _, err := importFrom(t, fsys, "/a", "/b"); !errors.Is(err, ErrUnrelated) {
		t.Error(err)
	}
}

// After a crash at any point, no start opens half a store, and the import can be repeated.
func TestAnInterruptedImportIsRefusedAndRepeated(t *testing.T) {
	fsys, b := memfs.New(), newBroker(3, smallFile)
	b.put("expired", 10)
	b.toDLedger().fill(40).first = smallFile
	b.save(t, fsys, "/old")
	var mu sync.Mutex
	var crashes []*memfs.FS
	crash := func(op memfs.Op) memfs.Action {
		mu.Lock()
		defer mu.Unlock()
		if op.Kind.Mutates() {
			crashes = append(crashes, fsys.CrashClone(memfs.All), fsys.CrashClone(memfs.OnlySynced), fsys.CrashClone(memfs.Torn(uint32(op.Seq))))
		}
		return memfs.Proceed
	}
	fsys.SetHook(crash)
	_, _, err := importFrom(t, fsys, "/old")
	testkit.Must(t, err)
	for i, after := range append(crashes, fsys.CrashClone(memfs.OnlySynced)) {
		store, err := shape.Store(after, "/new")
		testkit.Must(t, err)
		tables, err := shape.Tables(after, "/new")
		testkit.Must(t, err)
		unfinished := errors.Is(store.Err(), shape.ErrImportUnfinished) && errors.Is(tables.Err(), shape.ErrImportUnfinished)
		if _, empty := after.Stat("/new/commitlog"); i < len(crashes) && (unfinished || empty != nil) {
			_, _, err := importFrom(t, after, "/old")
			testkit.Must(t, err)
		} else {
			testkit.Must(t, store.Err())
		}
		wantAll(t, after, b)
		for _, name := range []string{"config/consumerOffset.json", "consumequeue/expired/0/" + mappedfile.Name(0)} {
			old, _ := durable.ReadFile(after, "/old/"+name)
			if got, err := durable.ReadFile(after, "/new/"+name); err != nil || !bytes.Equal(got, old) {
				t.Fatalf("crash %d: %s is %q, %v", i, name, got, err)
			}
		}
	}
}

// FuzzImport wants a refusal, or a log of sound records, whatever a file of the old log holds.
func FuzzImport(f *testing.F) {
	b := newBroker(4, 1024).fill(2).toDLedger().fill(6)
	f.Add(b.log)
	f.Fuzz(func(t *testing.T, log []byte) {
		fsys, changed := memfs.New(), *b
		changed.log, changed.queues = log, nil
		changed.save(t, fsys, "/old")
		switch r, _, err := importFrom(t, fsys, "/old"); {
		case err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNoLog):
			t.Error(err)
		case err == nil && int64(len(imported(t, fsys))) != r.Records:
			t.Errorf("the log has not the %d records that are reported", r.Records)
		}
	})
}
