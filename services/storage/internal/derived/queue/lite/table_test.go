package lite

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

const recordSize = 100

func newTable(t testing.TB) (*Table, *memfs.FS) {
	t.Helper()
	fsys := memfs.New()
	testkit.Must(t, durable.MkdirAll(fsys, "/s/consumequeue"))
	table := New(fsys, "/s", nil)
	testkit.Must(t, table.Begin(0))
	return table, fsys
}

// entry is a record of a model log, in which record i is at the log offset i*recordSize.
type entry struct {
	name string
	at   int64 // or expires
}

func unitOf(i int) queuefile.Unit {
	return queuefile.Unit{LogOffset: int64(i) * recordSize, Size: recordSize}
}

// readLog has the table read the log from a record on.
func readLog(table *Table, log []entry, from int) {
	for i := from; i < len(log); i++ {
		if e := log[i]; e.at == expires {
			table.GatherExpiry(unitOf(i).LogOffset, []byte(e.name+"\n"))
		} else {
			table.Gather([]byte(e.name), e.at, unitOf(i), 1)
		}
	}
	table.Commit(unitOf(len(log)).LogOffset)
}

// queuesOf returns the units that each queue should have.
func queuesOf(log []entry) map[string][]queuefile.Unit {
	all := map[string][]queuefile.Unit{}
	for i, e := range log {
		if e.at <= 0 {
			delete(all, e.name)
		}
		if e.at >= 0 {
			all[e.name] = append(all[e.name], unitOf(i))
		}
	}
	return all
}

func contents(t testing.TB, table *Table) map[string][]queuefile.Unit {
	t.Helper()
	all := map[string][]queuefile.Unit{}
	table.Each("", "", func(info Info) bool {
		q, _ := table.Lookup(info.Name)
		all[info.Name] = make([]queuefile.Unit, info.Max-info.Min)
		_, err := table.Read(q, info.Min, all[info.Name])
		testkit.Must(t, err)
		return true
	})
	return all
}

// crashDuringSave returns what a loss of power leaves at a random step of a Save.
func crashDuringSave(t *testing.T, r *rand.Rand, table *Table, fsys *memfs.FS) *Table {
	t.Helper()
	left := r.IntN(16)
	fsys.SetHook(func(memfs.Op) memfs.Action {
		if left--; left < 0 {
			return memfs.FailBefore(nil)
		}
		return memfs.Action{}
	})
	_ = table.Save() // it fails, or it ends before the crash
	next := New(fsys.CrashClone(memfs.Torn(r.Uint32())), "/s", nil)
	err := next.Load(0)
	if errors.Is(err, ErrBroken) && !table.Stored() {
		err = next.Rebuild(0)
	}
	testkit.Must(t, err)
	return next
}

// TestTheTableFollowsTheLog plays messages, expiries of both programs, truncations, crashes and repeated reads.
func TestTheTableFollowsTheLog(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 1))
		table, _ := newTable(t)
		var log []entry
		for step := range 120 {
			name := rocketmq.LiteQueue("p", fmt.Sprint(r.IntN(4)))
			switch dice := r.IntN(40); {
			case dice < 26:
				log = append(log, entry{name, int64(len(queuesOf(log)[name]))})
			case dice < 28:
				log = append(log, entry{name, expires})
			case dice < 29:
				log = append(log, entry{name, 0})
			case dice < 33:
				testkit.Must(t, table.Save())
			case dice < 35:
				log = log[:len(log)-r.IntN(min(len(log), 6)+1)]
				testkit.Must(t, table.Truncate(unitOf(len(log)).LogOffset))
			case dice < 37:
				readLog(table, log, r.IntN(len(log)+1))
			default:
				table = crashDuringSave(t, r, table, table.fsys.(*memfs.FS))
				log = log[:len(log)-r.IntN(min(len(log), 2)+1)] // the log may lose its end too
				if end := unitOf(len(log)).LogOffset; table.Beyond(end) {
					testkit.Must(t, table.Truncate(end))
				}
			}
			readLog(table, log, int(table.Dispatched()/recordSize))
			if got, want := contents(t, table), queuesOf(log); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, step %d: the table has %v, want %v", seed, step, got, want)
			}
		}
	}
}

func TestRetentionKeepsTheNextOffset(t *testing.T) {
	table, _ := newTable(t)
	a, b := rocketmq.LiteQueue("p", "a"), rocketmq.LiteQueue("p", "b")
	readLog(table, []entry{{a, 0}, {b, 0}, {a, 1}, {b, 1}, {b, 2}}, 0)
	testkit.Must(t, table.Save())
	life, _ := table.Lookup(b)
	if at, err := table.MinFrom(life, unitOf(3).LogOffset); at != 1 || err != nil {
		t.Errorf("before the table follows, b begins at %d, %v", at, err)
	}
	testkit.Must(t, table.DropBefore(unitOf(3).LogOffset))
	want := map[string][]queuefile.Unit{a: {}, b: {unitOf(3), unitOf(4)}}
	if _, info := table.Lookup(a); info.Max != 2 || !reflect.DeepEqual(contents(t, table), want) {
		t.Errorf("a ends at %d, and the table has %v", info.Max, contents(t, table))
	}
	// Only RocketMQ's files know where a ends once the table is lost.
	testkit.Must(t, table.Export(t.Context(), 10*queuefile.UnitSize))
	again := New(table.fsys, "/s", []string{a, b})
	testkit.Must(t, again.Rebuild(0))
	readLog(again, []entry{3: {b, 1}, 4: {b, 2}}, 3)
	testkit.Must(t, again.Reconcile(StartInfo{First: unitOf(3).LogOffset, End: unitOf(5).LogOffset}))
	if _, info := again.Lookup(a); info.Max != 2 || !reflect.DeepEqual(contents(t, again), want) {
		t.Errorf("after a rebuild a ends at %d, and the table has %v", info.Max, contents(t, again))
	}
}

func TestMendFillsWhatDamageHasLeftOut(t *testing.T) {
	name := rocketmq.LiteQueue("p", "a")
	log := []entry{{name, 0}, {name, 1}, {name, 2}, {name, 3}}
	for damaged := range log {
		table, _ := newTable(t)
		for i, e := range log {
			if i != damaged {
				table.Gather([]byte(name), e.at, unitOf(i), 1)
			}
		}
		table.Commit(unitOf(len(log)).LogOffset)
		testkit.Must(t, table.Save())
		for i, e := range log {
			keep := func(queuefile.Unit) bool { return true }
			if did, err := table.Repair([]byte(name), e.at, unitOf(i), 1, 0, keep); did != (i == damaged) || err != nil {
				t.Errorf("record %d, with %d damaged: %v, %v", i, damaged, did, err)
			}
		}
		testkit.Must(t, table.Save())
		if got := contents(t, table); !reflect.DeepEqual(got, queuesOf(log)) {
			t.Errorf("with %d damaged the table has %v", damaged, got)
		}
	}
}

func heapInUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestAWaveLeavesNothingBehind(t *testing.T) {
	const count = 10_000
	table := New(vfs.OS(), t.TempDir(), nil)
	testkit.Must(t, table.Begin(0))
	defer func() { testkit.Must(t, table.Close()) }()
	log := make([]entry, 2*count)
	for i := range count {
		name := rocketmq.LiteQueue("sessions", fmt.Sprintf("session-%024d", i))
		log[i], log[count+i] = entry{name, 0}, entry{name, expires}
	}
	before := heapInUse()
	readLog(table, log[:count], 0)
	testkit.Must(t, table.Save())
	if each := (heapInUse() - before) / count; each > 350 || table.Count(rocketmq.LiteQueue("sessions", "")) != count {
		t.Errorf("%d queues take %d bytes each", table.Len(), each)
	}
	readLog(table, log, count)
	testkit.Must(t, table.Save())
	files, err := os.ReadDir(table.dir())
	testkit.Must(t, err)
	if each := (heapInUse() - before) / count; each > 10 || len(files) != 1 {
		t.Errorf("%d bytes of each queue are left, and the files %v", each, files)
	}
	runtime.KeepAlive(log)
}

func TestFormatExample(t *testing.T) {
	table, fsys := newTable(t)
	table.Gather([]byte("%LMQ%$p$a"), 0, queuefile.Unit{LogOffset: 16, Size: 100}, 7)
	table.Commit(116)
	testkit.Must(t, table.Save())
	got, err := durable.ReadFile(fsys, "/s/tandem/lite/table")
	testkit.Must(t, err)
	text, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	want := strings.ReplaceAll(regexp.MustCompile(`544c5431.*`).FindString(string(text)), " ", "")
	if body := hex.EncodeToString(got[:len(got)-sumSize]); body != want {
		t.Errorf("the file is %s, want %s", body, want)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(appendRow(nil, &state{Info{"%LMQ%$p$a", 0, 1, 16, 116, 7, 7}, extent{capacity: 4}, nil}))
	f.Fuzz(func(t *testing.T, rows []byte) {
		_, queues, err := decode(encode(head{lastEnded: none, size: 80}, rows))
		if err != nil && !errors.Is(err, ErrBroken) {
			t.Fatal(err)
		}
		if slices.ContainsFunc(queues, func(q *Queue) bool { return q.Min < q.Max && q.posOf(q.Max) > 80 }) {
			t.Fatal("a queue reaches beyond the file of units")
		}
	})
}

func FuzzIs(f *testing.F) {
	for _, name := range []string{"%LMQ%$p$a", "%LMQ%$p$", "%LMQ%$$ab", "%LMQ%$p$a$b", "%LMQ%a", "orders"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if _, _, want := rocketmq.SplitLiteQueue(name); IsQueueName(name) != want || IsQueueName([]byte(name)) != want {
			t.Fatalf("%q: want %v", name, want)
		}
	})
}
