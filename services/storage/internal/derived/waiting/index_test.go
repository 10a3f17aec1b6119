package waiting

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// world is a log that Tandem and RocketMQ write in turn, what waits in it, and an index of it.
type world struct {
	t     testing.TB
	rand  *rand.Rand
	rules Rules
	now   int64
	state
	first int64

	fs    *memfs.FS
	index *Index
	pos   int64 // of the index; -1: it has to be resumed
}

// state is what a truncation takes back.
type state struct {
	log  []byte
	next map[Queue]int64
	open []Entry
}

func newWorld(t testing.TB, seed uint64) *world {
	levels, _ := record.ParseDelayLevels("1s 9s")
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0)), rules: Rules{levels, 1 << 40, 6000}, now: 1_800_000_000_000}
	w.next = map[Queue]int64{Timers: fileEntries - 5, Halves: pageEntries - 3}
	w.start(memfs.New())
	w.must(durable.MkdirAll(w.fs, "/s/tandem"))
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) start(fsys *memfs.FS) {
	w.fs, w.pos = fsys, -1
	w.index = New(fsys, "/s", Options{Rules: w.rules, Start: w.FirstOffset, Log: slog.New(slog.DiscardHandler)})
}

func (w *world) View(offset int64, limit int) ([]byte, func(), error) {
	return w.log[offset:min(len(w.log), int(offset)+limit)], func() {}, nil
}
func (w *world) FirstOffset() int64 { return w.first }
func (w *world) FileSize() int64    { return 1 << 40 }
func (w *world) end() int64         { return int64(len(w.log)) }

func (w *world) append(d record.Draft) {
	rec, v := record.Append(nil, &d, true), record.View{}
	q, waits := QueueOf(d.Topic, d.QueueID)
	w.now++
	record.Stamp(rec, w.next[q], w.end(), w.now)
	w.log = append(w.log, rec...)
	if waits {
		w.next[q]++
		w.must(record.Decode(rec, &v))
		if e, _ := w.rules.EntryOf(&v); q != Timers || !has(&v, propRecall) {
			w.open = append(w.open, e)
		}
	}
}

func (w *world) put(properties string) { w.putTo("T", properties) }

func (w *world) putTo(topic, properties string) {
	d := record.Draft{Topic: topic, Body: []byte("x"), BornTimestamp: w.now}
	d.Properties = []byte(strings.NewReplacer("=", "\x01", " ", "\x02").Replace(fmt.Sprint(properties, " UNIQ_KEY=", w.now)))
	_, err := w.rules.Divert(&d, w.now, record.Limits{})
	w.must(err)
	w.append(d)
}

// write puts messages and closes open ones.
func (w *world) write(steps int) {
	for range steps {
		if len(w.open) > 0 && w.rand.IntN(5) < 2 {
			w.closeOne()
			continue
		}
		w.putTo([]string{"T", "%RETRY%a", "%RETRY%b"}[w.rand.IntN(3)], []string{
			"DELAY=0", "DELAY=1", "DELAY=2", "TRAN_MSG=true PGROUP=g", fmt.Sprint("TIMER_DELAY_MS=", w.rand.IntN(20_000)),
		}[w.rand.IntN(5)])
	}
}

func (w *world) closeOne() {
	i, foreign := w.rand.IntN(len(w.open)), w.rand.IntN(2) == 0
	r := Record{w.open[i], &record.View{}}
	w.open = slices.Delete(w.open, i, i+1)
	w.must(record.Decode(w.log[r.Entry.Offset:], r.View))
	d, err := r.Delivered()
	w.must(err)
	if foreign && r.Entry.Queue == Halves { // a check has written it again
		again := r.CopyTo(rocketmq.TopicTransactionHalf, 0)
		again.PreparedTransactionOffset = 0
		w.append(again)
		w.open = w.open[:len(w.open)-1]
	}
	switch q, how := r.Entry.Queue, w.rand.IntN(5); {
	case how == 0 && (q == Timers || !foreign):
		d = r.Rewritten()
		if foreign {
			d.Properties = withNumber(d.Properties, propRolls, 1)
		}
	case how == 1 && q == Timers:
		d = r.Recalled(w.now)
	case how == 1 && q == Halves:
		d = Op(r.Entry.QueueOffset, w.now)
		if foreign {
			d.Body = fmt.Appendf(nil, "1,%d,", w.next[Halves]-1)
		}
	case how == 2 && q == Halves:
		d, foreign = r.CopyTo(rocketmq.TopicTransactionCheckMax, 0), w.rand.IntN(2) == 0
	}
	if foreign && d.SysFlag == 0 {
		d.PreparedTransactionOffset = 0
	}
	w.append(d)
}

// feed does what a derived.Feed does.
func (w *world) feed() (err error) {
	records := derived.Records{Viewer: w, End: w.end}
	if w.pos < 0 {
		w.pos, err = w.index.Resume(w.t.Context(), records)
	}
	for err == nil && w.pos < w.end() {
		if w.pos, err = records.Scan(max(w.pos, w.first), w.index.Add); err == nil {
			if err = w.index.Commit(w.pos); vfs.IsScarce(err) {
				err = w.index.Commit(w.pos)
			}
		}
	}
	return w.failed(err)
}

func (w *world) failed(err error) error {
	if err != nil {
		w.pos = -1
	}
	return err
}

// verify compares the table with what waits. Damage may be met once.
func (w *world) verify() {
	w.t.Helper()
	var got []Entry
	read := func() error {
		err := w.feed()
		t := w.index.Table()
		got, err = nil, cmp.Or(err, t.Resolve())
		for _, last := range t.Summary().Last {
			err = cmp.Or(err, t.Each(last.Queue, func(e Entry) bool { got = append(got, e); return true }))
		}
		return w.failed(err)
	}
	err := read()
	if errors.Is(err, derived.ErrIndexDamaged) {
		err = read()
	}
	w.must(err)
	slices.SortFunc(got, func(a, b Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	t := w.index.Table()
	if open := t.Summary().Open; !slices.Equal(got, w.open) || int(open[0]+open[1]+open[2]) != len(got) {
		w.t.Fatalf("%d open, counted %v, want %d", len(got), open, len(w.open))
	}
	for _, e := range w.open {
		if next := t.Next(e.Queue.task()); next > e.Due {
			w.t.Fatalf("next at %d, but %+v", next, e)
		}
	}
	w.verifyRetries()
}

// verifyRetries compares the retries of the groups a and b with what waits.
func (w *world) verifyRetries() {
	w.t.Helper()
	var want []GroupRetries
	for _, group := range []string{"a", "b"} {
		first := len(want)
		for q := Levels; q < Levels+2; q++ {
			list := GroupRetries{Group: group}
			for _, e := range slices.Backward(w.open) {
				if r := (Record{e, &record.View{}}); e.Queue == q && record.Decode(w.log[e.Offset:], r.View) == nil &&
					r.Topic() == rocketmq.RetryPrefix+group {
					list.Messages, list.First, list.Due = list.Messages+1, e.Ref, e.Due
				}
			}
			if list.Messages > 0 {
				want = append(want, list)
			}
		}
		if got, err := w.index.Table().GroupRetries(group); err != nil || !slices.Equal(got, want[first:]) {
			w.t.Fatalf("retries of %s: %v, %v; want %v", group, got, err, want[first:])
		}
	}
	if got, err := w.index.Table().GroupRetries(""); err != nil || !slices.Equal(got, want) {
		w.t.Fatalf("retries: %v, %v; want %v", got, err, want)
	}
}

func (w *world) damage() {
	infos, _ := w.fs.ReadDir(w.index.files.dir)
	if len(infos) == 0 {
		return
	}
	info := infos[w.rand.IntN(len(infos))]
	near := max(info.Size-1-w.rand.Int64N(150), 0)
	w.must(w.index.files.withFile(info.Name, os.O_RDWR, func(f vfs.File) (err error) {
		switch w.rand.IntN(3) {
		case 0:
			return w.fs.Remove(w.index.files.dir + "/" + info.Name)
		case 1:
			return f.Truncate(near)
		}
		_, err = f.WriteAt([]byte("rubbish"), near)
		return err
	}))
}

func TestTheTableFollowsFromTheLogAlone(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	for seed := range uint64(25) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed)
			var earlier []state
			for range 40 {
				earlier = append(earlier, state{slices.Clip(w.log), maps.Clone(w.next), slices.Clone(w.open)})
				w.write(w.rand.IntN(100))
				w.verify()
				switch step, i := w.rand.IntN(10), max(len(earlier)-1-w.rand.IntN(3), 0); step {
				case 0:
					w.start(w.fs.CrashClone(memfs.Torn(w.rand.Uint32())))
				case 1:
					w.damage()
					w.start(w.fs)
				case 2, 3:
					w.state, earlier = earlier[i], earlier[:i]
					if step == 2 { // while no process runs
						w.start(w.fs)
					} else if w.failed(w.index.Truncate(t.Context(), w.end())) == nil {
						w.pos = w.end()
					}
				case 4:
					w.first, earlier = int64(len(earlier[i/2].log)), nil
					w.open = slices.DeleteFunc(w.open, func(e Entry) bool { return e.Offset < w.first })
					w.must(w.index.DropBefore(w.first))
				default:
					w.must(w.index.Flush())
				}
			}
		})
	}
}

func TestCrashPointsOfTheIndex(t *testing.T) {
	testmark.Sequential(t)
	t.Parallel()
	for step, reached := 1, true; reached; step++ {
		for _, failure := range []memfs.Action{memfs.FailBefore(nil), memfs.FailAfter(nil), memfs.FailBefore(vfs.ErrNoSpace)} {
			w := newWorld(t, 1)
			fsys, at := w.fs, w.fs.Ops()+step
			var left []*memfs.FS
			fsys.SetHook(func(op memfs.Op) memfs.Action {
				if op.Seq != at || left != nil {
					return memfs.Proceed
				}
				left = append(left, fsys.CrashClone(memfs.OnlySynced), fsys.CrashClone(memfs.Torn(uint32(step))))
				return failure
			})
			for range 3 {
				w.write(25)
				if w.feed() == nil {
					_ = w.failed(w.index.Flush())
				}
			}
			fsys.SetHook(nil)
			reached = left != nil
			w.verify()
			for _, disk := range append(left, fsys.CrashClone(memfs.OnlySynced)) {
				w.start(disk)
				w.verify()
			}
		}
	}
}

func TestAStartReadsOnlyTheLogAfterTheSnapshot(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.write(100)
	w.must(cmp.Or(w.feed(), w.index.Flush()))
	w.start(w.fs.CrashClone(memfs.OnlySynced))
	if pos, err := w.index.Resume(t.Context(), derived.Records{Viewer: w, End: w.end}); pos != w.end() || err != nil {
		t.Errorf("resumes at %d of %d: %v", pos, w.end(), err)
	}
}

func TestDueReturnsEachRecordInTimeAndInTheOrderOfSeconds(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	w.write(8000)
	w.verify()
	table, seen, last := w.index.Table(), map[Ref]bool{}, map[Queue]int64{}
	for now := w.now - 8000; table.Next(Deliver) != Never; now += w.rand.Int64N(3000) {
		for table.Next(Deliver) <= now {
			due, err := table.Due(Deliver, now, 50)
			w.must(err)
			for _, it := range due {
				if it.Due > now || seen[it.Ref] || it.Due < last[it.Queue]-second {
					t.Fatalf("at %d, after %d: %+v", now, last[it.Queue], it)
				}
				seen[it.Ref], last[it.Queue], it.Retry.At = true, it.Due, Never
				table.Postpone(it)
			}
		}
		for _, e := range w.open {
			if e.Queue != Halves && e.Due <= now && !seen[e.Ref] {
				t.Fatalf("at %d: %+v is left", now, e)
			}
		}
	}
}
