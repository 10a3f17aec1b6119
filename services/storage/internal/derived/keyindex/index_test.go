package keyindex

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

func TestFormatExample(t *testing.T) {
	l := newLog()
	l.put("a", "", epoch)
	l.put("b", "a", epoch+2500)
	x, _ := build(t, memfs.New(), "/", Options{Layout: Layout{5, 4}}, l)
	var dump []byte
	for b, at := contents(t, x.folder)[0], 0; at < len(b); at += 20 {
		dump = fmt.Appendf(dump, "%04x: % x\n", at, b[at:at+20])
	}
	page, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	if !bytes.Contains(page, dump) {
		t.Errorf("FORMAT.md lacks\n%s", dump)
	}
}

func TestRocketMQsFilesAreRebuiltAndKeptByteForByte(t *testing.T) {
	testmark.Sequential(t)
	for _, name := range []string{"rocketmq-5.3.3", "rocketmq-4.9.7", "rocketmq-5.3.3-crash"} {
		dir := testkit.Golden(t, name)
		for _, side := range []string{"master", "slave"} {
			root, l := filepath.Join(dir, side), newLog()
			names, err := filepath.Glob(filepath.Join(root, "commitlog", "*"))
			testkit.Must(t, err)
			for _, name := range names {
				b, err := os.ReadFile(name)
				testkit.Must(t, err)
				l.data, l.size = append(l.data, b...), int64(len(b))
			}
			want := contents(t, newFolder(vfs.OS(), root))
			x, _ := build(t, memfs.New(), "/", Options{Layout: Layout{500, 2000}}, l)
			if len(want) == 0 || !slices.EqualFunc(contents(t, x.folder), want, bytes.Equal) {
				t.Errorf("%s/%s: the rebuilt files differ", name, side)
			}
			x, from := build(t, vfs.OS(), root, Options{}, l)
			if from != int64(len(l.data)) || !slices.EqualFunc(contents(t, x.folder), want, bytes.Equal) {
				t.Errorf("%s/%s: not taken over as it is: layout %v, resumed at %d", name, side, x.layout, from)
			}
		}
	}
}

func TestFind(t *testing.T) {
	l, long := newLog(), strings.Repeat("k", 32000)
	a := l.put("a", "Aa  twice twice", epoch+5000)
	b := l.put("b", "BB a größe😀 t", epoch+9999) // BB has the hash of Aa
	c := l.put("c", long+" t", epoch)            // the clock went back
	d := l.put("d", "t", epoch+10000)
	unique, early, late, exact, paged, other := query("a"), query("t"), query("t"), query("t"), query("t"), query("t")
	unique.Unique, early.To, late.From, paged.Before, other.Topic = true, epoch, epoch+1, d, "U"
	exact.From, exact.To = epoch+9999, epoch+9999
	for _, entries := range []int32{2, 4, 100} {
		x, _ := build(t, memfs.New(), "/", Options{Layout: Layout{3, entries}}, newLog())
		end, err := l.records().Scan(0, x.Add)
		testkit.Must(t, errors.Join(err, x.Commit(end)))
		for range 2 { // from memory, and from the file
			for q, want := range map[Query][]int64{
				query("Aa"): {a}, query("twice"): {a}, query("a"): {a, b}, query("größe😀"): {b}, query(long): {c},
				query("none"): nil, unique: {a}, early: {c}, late: {b, d}, exact: {b}, paged: {b, c}, other: nil,
			} {
				if got := find(t, x, l, q); !slices.Equal(got, want) {
					t.Errorf("%d entries, %.20v: found %v, want %v", entries, q, got, want)
				}
			}
			testkit.Must(t, x.Flush())
		}
	}
}

func TestTruncationAtEveryRecord(t *testing.T) {
	for n := range 21 {
		l, fsys := newLog().fill("a", 21), memfs.New()
		x, _ := build(t, fsys, "/", small, l)
		unaware := fsys.CrashClone(memfs.All)
		to := l.keep(n)
		testkit.Must(t, x.Truncate(t.Context(), to))
		sameAsNew(t, n, x, l)
		testkit.Must(t, feed(x, l.fill("b", 25), to)) // same offsets, times and KEYS
		sameAsNew(t, n, x, l)
		x, from := build(t, unaware, "/", small, l)
		sameAsNew(t, n, x, l)
		if from != to {
			t.Errorf("resumed at %d, the logs part at %d", from, to)
		}
	}
}

func TestWrongFilesAreRebuilt(t *testing.T) {
	testmark.Sequential(t)
	resize := func(size int64) func(*Index, int) error {
		return func(x *Index, i int) error {
			return x.withFile(x.files[i].Name, os.O_RDWR, func(h vfs.File) error { return h.Truncate(size) })
		}
	}
	harms := map[string]func(x *Index, file int) error{
		"missing": func(x *Index, i int) error { return x.remove(x.files[i : i+1]) },
		"zeros":   func(x *Index, i int) error { return overwrite(x, i, 0, make([]byte, x.layout.fileSize())) },
		"empty":   resize(0), "half": resize(228), "long": resize(1000),
	}
	for pos := range small.Layout.entryAt(4) {
		if pos < small.Layout.entryAt(0) || pos >= small.Layout.entryAt(1) {
			harms[fmt.Sprint("byte ", pos)] = func(x *Index, i int) error {
				return overwrite(x, i, pos, []byte{^contents(t, x.folder)[i][pos]})
			}
		}
	}
	l := newLog().fill("a", 17)
	for name, harm := range harms {
		for i := range 3 {
			fsys, what := memfs.New(), fmt.Sprint(name, ", file ", i)
			x, _ := build(t, fsys, "/", small, l)
			testkit.Must(t, harm(x, i))
			if f, err := Check(t.Context(), fsys, "/", l.records()); err != nil || f.File == "" {
				t.Fatalf("%s: the check finds %+v, %v", what, f, err)
			}
			x, _ = build(t, fsys, "/", Options{}, l)
			sameAsNew(t, what, x, l)
			if f, err := Check(t.Context(), fsys, "/", l.records()); err != nil || f.File != "" {
				t.Fatalf("%s: afterwards the check finds %+v, %v", what, f, err)
			}
		}
	}
}

func TestAnotherLayoutIsRebuilt(t *testing.T) {
	for _, was := range []Layout{{12, 19}, {7, 50}, {100, 20}} {
		l, fsys := newLog().fill("a", 17), memfs.New()
		build(t, fsys, "/", Options{Layout: was}, l)
		x, _ := build(t, fsys, "/", small, l)
		sameAsNew(t, was, x, l)
	}
}

// A broker leaves a hole after a crash, and from 5.4 on it gives tags an entry.
func TestABrokersHolesAreFilledAndItsTagsKept(t *testing.T) {
	l, fsys := newLog().fill("a", 17), memfs.New()
	x, _ := build(t, fsys, "/", small, newLog())
	end, err := l.records().Scan(0, func(v *record.View) {
		if v.PhysicalOffset != l.offsets[11] {
			x.Add(v)
			x.added = append(x.added, key{hashOf(v.Topic, []byte("T#tag")), v.PhysicalOffset, v.StoreTimestamp})
		}
	})
	testkit.Must(t, errors.Join(err, x.Commit(end), x.Flush(), fsys.RemoveAll("/tandem")))
	x, _ = build(t, fsys, "/", Options{}, l)
	tags := 0
	testkit.Must(t, x.Find(t.Context(), query("T#tag"), func(int64) bool { tags++; return true }))
	if got := find(t, x, l, query("all")); tags != 11 || !slices.Equal(got, l.offsets) {
		t.Errorf("%d tags; found %v, want %v", tags, got, l.offsets)
	}
}

func TestDamageThatAStartSkipsIsRepairedAfterASearch(t *testing.T) {
	l, fsys := newLog().fill("a", 17), memfs.New()
	x, _ := build(t, fsys, "/", small, l)
	testkit.Must(t, overwrite(x, 0, x.layout.entryAt(3)+16, appendInt32(nil, 6))) // a chain that loops
	x = New(fsys, "/", small)
	x.budget = 0
	from, err := x.Resume(t.Context(), l.records())
	if err != nil || from != int64(len(l.data)) {
		t.Fatalf("resumed at %d, %v", from, err)
	}
	err = x.Find(t.Context(), query("all"), func(int64) bool { return true })
	if !errors.Is(err, derived.ErrIndexDamaged) {
		t.Error(err)
	}
	from, err = x.Resume(t.Context(), l.records())
	testkit.Must(t, errors.Join(err, feed(x, l, from)))
	sameAsNew(t, "resumed again", x, l)
}

func TestSlotsAreSyncedInPieces(t *testing.T) {
	fsys, l := memfs.New(), newLog()
	for i := range 3000 {
		l.put(fmt.Sprintf("%08x", uint32(i)*2654435761), "", 1000)
	}
	var unsynced, most, slots int64
	o := Options{Layout: Layout{Slots: 1 << 19, Entries: 4000}, SyncsInPieces: true}
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		switch {
		case filepath.Base(filepath.Dir(op.Name)) != dirName:
		case op.Kind == memfs.KindWrite && op.Off < o.Layout.entryAt(0):
			unsynced, slots = unsynced+op.N, slots+op.N
		case op.Kind == memfs.KindSync:
			most, unsynced = max(most, unsynced), 0
		}
		return memfs.Proceed
	})
	x, _ := build(t, fsys, "/", o, l)
	if slots < 3*piecePages*pageSize || most > piecePages*pageSize {
		t.Errorf("one sync has written %d of %d bytes of slots", most, slots)
	}
	atOnce, _ := build(t, memfs.New(), "/", Options{Layout: o.Layout}, l)
	if !slices.EqualFunc(contents(t, x.folder), contents(t, atOnce.folder), bytes.Equal) {
		t.Error("the files differ from those that were written at once")
	}
}

func TestDropBefore(t *testing.T) {
	l, fsys := newLog().fill("a", 30), memfs.New()
	x, _ := build(t, fsys, "/", small, l)
	unaware := fsys.CrashClone(memfs.All)
	l.first = l.offsets[14]
	testkit.Must(t, x.DropBefore(l.first))
	if n := len(contents(t, x.folder)); n != 3 {
		t.Errorf("%d of 5 files are left", n)
	}
	for _, fsys := range []vfs.FS{fsys, unaware} {
		x, from := build(t, fsys, "/", small, l)
		got, n := find(t, x, l, query("all")), len(contents(t, x.folder))
		if from != int64(len(l.data)) || n != 3 || !slices.Equal(got, l.offsets[14:]) {
			t.Errorf("resumed at %d with %d files, found %v", from, n, got)
		}
	}
}

// life builds an index, truncates it and goes on, up to the first error.
func life(t *testing.T, x *Index, l *memLog) error {
	if _, err := x.Resume(t.Context(), l.records()); err != nil {
		return err
	}
	if err := feed(x, l.fill("a", 9), 0); err != nil {
		return err
	}
	to := l.keep(4)
	l.fill("b", 6)
	if err := x.Truncate(t.Context(), to); err != nil {
		return err
	}
	return feed(x, l, to)
}

func TestCrashPoints(t *testing.T) {
	l, fsys := newLog(), memfs.New()
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind.Mutates() {
			for _, keep := range []memfs.Keep{memfs.All, memfs.OnlySynced, memfs.Torn(uint32(op.Seq))} {
				x, _ := build(t, fsys.CrashClone(keep), "/", small, l)
				sameAsNew(t, op, x, l)
			}
		}
		return memfs.Proceed
	})
	testkit.Must(t, life(t, New(fsys, "/", small), l))
	for seq := 1; seq <= fsys.Ops(); seq++ {
		for _, failure := range []memfs.Action{memfs.FailBefore(nil), memfs.FailAfter(nil)} {
			l, fsys := newLog(), memfs.New()
			failAt(fsys, seq, failure)
			x := New(fsys, "/", small)
			what := fmt.Sprint(seq, life(t, x, l))
			from, err := x.Resume(t.Context(), l.records())
			testkit.Must(t, errors.Join(err, feed(x, l, from)))
			sameAsNew(t, what, x, l)
			x, _ = build(t, fsys.CrashClone(memfs.OnlySynced), "/", small, l)
			sameAsNew(t, what, x, l)
		}
	}
}

func failAt(fsys *memfs.FS, seq int, failure memfs.Action) {
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Seq == seq {
			return failure
		}
		return memfs.Proceed
	})
}

func TestAFullDiskIsWaitedOut(t *testing.T) {
	l := newLog().fill("a", 30)
	for pages := range int64(7) {
		fsys, o := memfs.New(), small
		o.Reserve = pages % 2 * 3 * pageSize
		x, _ := build(t, fsys, "/", o, newLog())
		fsys.SetQuota(fsys.Used() + pages*pageSize)
		if err := feed(x, l, 0); !vfs.IsScarce(err) {
			t.Fatalf("%d pages: %v", pages, err)
		}
		if free, _ := fsys.FreeSpace("/"); o.Reserve > 0 && free == 0 {
			t.Errorf("%d pages: the reserve is used up", pages)
		}
		fsys.SetQuota(0)
		testkit.Must(t, feed(x, l, int64(len(l.data))))
		sameAsNew(t, pages, x, l)
		fsys.SetQuota(fsys.Used())
		x, _ = build(t, fsys, "/", o, l) // a complete index opens on a full disk
		sameAsNew(t, pages, x, l)
	}
}

// BenchmarkPut is what the index costs for a message without keys of its own.
func BenchmarkPut(b *testing.B) {
	l := newLog()
	for i := range 500_000 {
		l.put(fmt.Sprintf("7F0000012A9F18B4AAC2%012X", i), "", epoch)
	}
	x, _ := build(b, vfs.OS(), b.TempDir(), Options{}, newLog())
	for b.Loop() {
		testkit.Must(b, feed(x, l, 0))
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(l.offsets)), "ns/message")
}
