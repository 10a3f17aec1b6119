package memfs_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

const create = os.O_RDWR | os.O_CREATE

func open(t testing.TB, f *memfs.FS, name string, flag int) vfs.File {
	t.Helper()
	file, err := f.OpenFile(name, flag, 0o644)
	testkit.Must(t, err)
	return file
}

func write(t testing.TB, f vfs.File, off int64, data string) {
	t.Helper()
	_, err := f.WriteAt([]byte(data), off)
	testkit.Must(t, err)
}

// read returns the content of name, or "-" when there is no such file.
func read(t testing.TB, f *memfs.FS, name string) string {
	t.Helper()
	file, err := f.OpenFile(name, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "-"
	}
	testkit.Must(t, err)
	defer file.Close()
	size, err := file.Size()
	testkit.Must(t, err)
	b := make([]byte, size)
	_, err = file.ReadAt(b, 0)
	testkit.Must(t, err)
	return string(b)
}

func TestOnlyWhatWasSyncedSurvivesAPowerLoss(t *testing.T) {
	f := memfs.New()
	a := open(t, f, "a", create)
	write(t, a, 0, "one")
	check := func(step, lost, kept string) {
		t.Helper()
		if got := read(t, f.CrashClone(memfs.OnlySynced), "a"); got != lost {
			t.Errorf("%s: power loss leaves %q, want %q", step, got, lost)
		}
		if got := read(t, f.CrashClone(memfs.All), "a"); got != kept {
			t.Errorf("%s: process end leaves %q, want %q", step, got, kept)
		}
	}
	check("written", "-", "one")
	testkit.Must(t, a.Sync())
	check("synced, the name is not", "-", "one")
	testkit.Must(t, f.SyncDir("/"))
	check("name synced", "one", "one")
	write(t, a, 1, "hree")
	check("written over", "one", "ohree")
	testkit.Must(t, a.Truncate(2))
	check("truncated", "one", "oh")
	testkit.Must(t, a.Sync())
	check("truncated synced", "oh", "oh")
	testkit.Must(t, a.Truncate(4))
	testkit.Must(t, a.Sync())
	check("grown", "oh\x00\x00", "oh\x00\x00")
	testkit.Must(t, f.Rename("a", "b"))
	check("renamed", "oh\x00\x00", "-")
	testkit.Must(t, f.SyncDir("/"))
	check("renaming synced", "-", "-")
	testkit.Must(t, f.Remove("b"))
	if got := read(t, f.CrashClone(memfs.OnlySynced), "b"); got != "oh\x00\x00" {
		t.Errorf("an unsynced removal: %q", got)
	}
	testkit.Must(t, f.SyncDir("/"))
	if got := read(t, f.CrashClone(memfs.OnlySynced), "b"); got != "-" {
		t.Errorf("a synced removal: %q", got)
	}
}

func TestASyncOfAPartSavesOnlyItsPages(t *testing.T) {
	f := memfs.New()
	file := open(t, f, "/f", create)
	write(t, file, 0, strings.Repeat("a", 3*4096))
	testkit.Must(t, errors.Join(file.Sync(), f.SyncDir("/")))
	write(t, file, 0, strings.Repeat("b", 3*4096))
	testkit.Must(t, file.(vfs.PartSyncer).SyncPart(5000, 10))
	write(t, file, 4096, "c")
	want := strings.Repeat("a", 4096) + strings.Repeat("b", 4096) + strings.Repeat("a", 4096)
	if got := read(t, f.CrashClone(memfs.OnlySynced), "/f"); got != want {
		t.Errorf("the pages begin with %c, %c and %c", got[0], got[4096], got[8192])
	}
}

func TestDirectoriesNeedASyncOfTheirParent(t *testing.T) {
	f := memfs.New()
	testkit.Must(t, f.MkdirAll("/x/y", 0o755))
	a := open(t, f, "/x/y/a", create)
	write(t, a, 0, "a")
	testkit.Must(t, a.Sync())
	for _, dir := range []string{"/x/y", "/x", "/"} {
		if got := read(t, f.CrashClone(memfs.OnlySynced), "/x/y/a"); got != "-" {
			t.Errorf("before the sync of %s: %q", dir, got)
		}
		testkit.Must(t, f.SyncDir(dir))
	}
	if got := read(t, f.CrashClone(memfs.OnlySynced), "/x/y/a"); got != "a" {
		t.Errorf("after all: %q", got)
	}
}

func TestWritesToAMappedFileBecomeDurableAtSync(t *testing.T) {
	f := memfs.New()
	a := open(t, f, "a", create)
	testkit.Must(t, a.Allocate(10000))
	testkit.Must(t, f.SyncDir("/"))
	testkit.Must(t, a.Sync())
	m, err := a.Map(10000)
	testkit.Must(t, err)
	at := func(keep memfs.Keep) string { return read(t, f.CrashClone(keep), "a")[5000:5003] }
	write(t, a, 5000, "abc")
	if lost, kept := at(memfs.OnlySynced), at(memfs.All); lost != "\x00\x00\x00" || kept != "abc" {
		t.Errorf("stored: %q %q", lost, kept)
	}
	testkit.Must(t, a.Sync())
	write(t, a, 5001, "X")
	if lost, kept := at(memfs.OnlySynced), at(memfs.All); lost != "abc" || kept != "aXc" {
		t.Errorf("stored again: %q %q", lost, kept)
	}
	b := m.Bytes()
	testkit.Must(t, m.Close())
	if lost, kept := at(memfs.OnlySynced), at(memfs.All); lost != "abc" || kept != "aXc" {
		t.Errorf("unmapped: %q %q", lost, kept)
	}
	if b[5000] != 0xDB || b[0] != 0xDB {
		t.Error("memory of a closed mapping still shows the file")
	}
	testkit.Must(t, a.Sync())
	if lost := at(memfs.OnlySynced); lost != "aXc" {
		t.Errorf("synced after unmapping: %q", lost)
	}
}

func TestClonesAreIndependent(t *testing.T) {
	f := memfs.New()
	a := open(t, f, "a", create)
	write(t, a, 0, "original")
	testkit.Must(t, a.Sync())
	testkit.Must(t, f.SyncDir("/"))
	clones := []*memfs.FS{f.CrashClone(memfs.OnlySynced), f.CrashClone(memfs.All), f.CrashClone(memfs.Torn(3))}
	clones = append(clones, clones[0].CrashClone(memfs.All))
	write(t, a, 0, "changed.")
	testkit.Must(t, a.Sync())
	for i, c := range clones {
		if got := read(t, c, "a"); got != "original" {
			t.Errorf("clone %d saw a later change: %q", i, got)
		}
		g := open(t, c, "a", os.O_RDWR)
		m, err := g.Map(8)
		testkit.Must(t, err)
		write(t, g, 0, fmt.Sprint(i))
		write(t, g, 1, "mine")
		testkit.Must(t, m.Close())
		testkit.Must(t, c.Remove("a"))
	}
	if got := read(t, f, "a"); got != "changed." {
		t.Errorf("a clone changed the original: %q", got)
	}
}

func TestHooks(t *testing.T) {
	f := memfs.New()
	a := open(t, f, "a", create)
	testkit.Must(t, a.Allocate(100))
	testkit.Must(t, a.Sync())
	testkit.Must(t, f.SyncDir("/"))
	boom := errors.New("boom")
	fail := func(kind memfs.Kind, act memfs.Action) {
		f.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == kind {
				return act
			}
			return memfs.Proceed
		})
	}
	for _, tc := range []struct {
		kind memfs.Kind
		do   func() error
		done func() bool
	}{
		{memfs.KindWrite, func() error { _, err := a.WriteAt([]byte("w"), 1); return err }, func() bool { return read(t, f, "a")[1] == 'w' }},
		{memfs.KindWritev, func() error { _, err := a.WritevAt([][]byte{{'v'}}, 2); return err }, func() bool { return read(t, f, "a")[2] == 'v' }},
		{memfs.KindAllocate, func() error { return a.Allocate(200) }, func() bool { return len(read(t, f, "a")) == 200 }},
		{memfs.KindZero, func() error { return a.Zero(1, 1) }, func() bool { return read(t, f, "a")[1] == 0 }},
		{memfs.KindTruncate, func() error { return a.Truncate(150) }, func() bool { return len(read(t, f, "a")) == 150 }},
		{memfs.KindCreate, func() error { _, err := f.OpenFile("b", create, 0); return err }, func() bool { return read(t, f, "b") == "" }},
		{memfs.KindMkdir, func() error { return f.MkdirAll("d", 0) }, func() bool { _, err := f.Stat("d"); return err == nil }},
		{memfs.KindRename, func() error { return f.Rename("b", "c") }, func() bool { return read(t, f, "c") == "" }},
		{memfs.KindSyncDir, func() error { return f.SyncDir("/") }, func() bool { return read(t, f.CrashClone(memfs.OnlySynced), "c") == "" }},
		{memfs.KindRemove, func() error { return f.Remove("c") }, func() bool { return read(t, f, "c") == "-" }},
	} {
		if tc.done() {
			t.Errorf("%v: done before it began", tc.kind)
		}
		fail(tc.kind, memfs.FailBefore(boom))
		if err := tc.do(); !errors.Is(err, boom) || tc.done() {
			t.Errorf("%v failing before: %v, applied %v", tc.kind, err, tc.done())
		}
		fail(tc.kind, memfs.FailAfter(boom))
		if err := tc.do(); !errors.Is(err, boom) || !tc.done() {
			t.Errorf("%v failing after: %v, applied %v", tc.kind, err, tc.done())
		}
		f.SetHook(nil)
	}
	fail(memfs.KindRead, memfs.FailBefore(nil))
	if _, err := a.ReadAt(make([]byte, 1), 0); !errors.Is(err, syscall.EIO) {
		t.Errorf("read: %v", err)
	}
	fail(memfs.KindOpen, memfs.FailAfter(nil))
	if _, err := f.OpenFile("a", os.O_RDONLY, 0); !errors.Is(err, syscall.EIO) {
		t.Errorf("open: %v", err)
	}
	fail(memfs.KindMap, memfs.FailBefore(nil))
	if _, err := a.Map(1); !errors.Is(err, syscall.EIO) {
		t.Errorf("map: %v", err)
	}
}

func TestOpsCountsWhatTheHookSees(t *testing.T) {
	f := memfs.New()
	var seen []memfs.Op
	f.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind.Mutates() && op.Seq != f.Ops() {
			t.Errorf("%v is number %d, Ops says %d", op.Kind, op.Seq, f.Ops())
		}
		seen = append(seen, op)
		return memfs.Proceed
	})
	a := open(t, f, "/a", create)
	write(t, a, 5, "abc")
	testkit.Must(t, a.Sync())
	read(t, f, "/a")
	testkit.Must(t, f.Rename("/a", "/b"))
	testkit.Must(t, f.SyncDir("/"))
	want := []memfs.Op{
		{Kind: memfs.KindCreate, Name: "/a", Seq: 1},
		{Kind: memfs.KindWrite, Name: "/a", Off: 5, N: 3, Seq: 2},
		{Kind: memfs.KindSync, Name: "/a", Seq: 3},
		{Kind: memfs.KindOpen, Name: "/a"},
		{Kind: memfs.KindRead, Name: "/a", N: 8},
		{Kind: memfs.KindRename, Name: "/a", To: "/b", Seq: 4},
		{Kind: memfs.KindSyncDir, Name: "/", Seq: 5},
	}
	if !slices.Equal(seen, want) || f.Ops() != 5 {
		t.Errorf("%d operations\ngot  %+v\nwant %+v", f.Ops(), seen, want)
	}
}

// TestASyncThatFailedIsNotMadeGoodByAnother: Linux marks the pages clean, so the second one writes nothing of them.
func TestASyncThatFailedIsNotMadeGoodByAnother(t *testing.T) {
	for _, mapped := range []bool{false, true} {
		f := memfs.New()
		a := open(t, f, "a", create)
		testkit.Must(t, a.Allocate(3*4096))
		testkit.Must(t, a.Sync())
		testkit.Must(t, f.SyncDir("/"))
		store := func(off int64, s string) { write(t, a, off, s) }
		var m vfs.Mapping
		if mapped {
			var err error
			m, err = a.Map(3 * 4096)
			testkit.Must(t, err)
		}
		store(0, "lost")
		store(4096, "lost")
		f.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindSync {
				return memfs.FailBefore(nil)
			}
			return memfs.Proceed
		})
		if err := a.Sync(); !errors.Is(err, syscall.EIO) {
			t.Errorf("the hook did not work: %v", err)
		}
		f.SetHook(nil)
		store(4096, "LAST")
		store(8192, "more")
		testkit.Must(t, a.Sync())
		if mapped {
			testkit.Must(t, m.Close())
			testkit.Must(t, a.Sync())
		}
		got := read(t, f.CrashClone(memfs.OnlySynced), "a")
		if got[:4] != "\x00\x00\x00\x00" || got[4096:4100] != "LAST" || got[8192:8196] != "more" {
			t.Errorf("mapped %v: %q %q %q", mapped, got[:4], got[4096:4100], got[8192:8196])
		}
		if now := read(t, f, "a"); now[:4] != "lost" {
			t.Errorf("mapped %v: the bytes are gone for readers too: %q", mapped, now[:4])
		}
		again, err := a.Map(3 * 4096) // as the next process does
		testkit.Must(t, err)
		testkit.Must(t, a.Sync())
		if got := read(t, f.CrashClone(memfs.OnlySynced), "a"); got[:4] != "\x00\x00\x00\x00" {
			t.Errorf("mapped %v: a look at the page made it durable: %q", mapped, got[:4])
		}
		write(t, a, 0, "lost")
		testkit.Must(t, a.Sync())
		if got := read(t, f.CrashClone(memfs.OnlySynced), "a"); got[:4] != "lost" {
			t.Errorf("mapped %v: what was written again is not durable: %q", mapped, got[:4])
		}
		testkit.Must(t, again.Close())
	}
}

func TestQuota(t *testing.T) {
	f := memfs.New()
	f.SetQuota(4 * 4096)
	a, b := open(t, f, "a", create), open(t, f, "b", create)
	testkit.Must(t, a.Truncate(1<<30)) // a hole costs nothing
	write(t, a, 1<<29, "x")
	testkit.Must(t, a.Allocate(2*4096))
	if n, err := b.WriteAt(make([]byte, 10000), 0); n != 4096 || !errors.Is(err, vfs.ErrNoSpace) {
		t.Errorf("wrote %d: %v", n, err)
	}
	if err := b.Zero(0, 4096); err != nil {
		t.Errorf("zeroing what is reserved: %v", err)
	}
	if free, _ := f.FreeSpace("/"); free != 0 || f.Used() != 4*4096 {
		t.Errorf("free %d, used %d", free, f.Used())
	}
	testkit.Must(t, f.Remove("b"))
	if f.Used() != 4*4096 {
		t.Error("an open file gave its blocks back")
	}
	testkit.Must(t, b.Close())
	if f.Used() != 3*4096 {
		t.Errorf("used %d after the removal", f.Used())
	}
	if c := f.CrashClone(memfs.All); c.Used() != 3*4096 {
		t.Errorf("clone uses %d", c.Used())
	}
	testkit.Must(t, a.Truncate(4096))
	if f.Used() != 4096 {
		t.Errorf("used %d after the truncation", f.Used())
	}
	testkit.Must(t, f.RemoveAll("/"+"a"))
	testkit.Must(t, a.Close())
	if f.Used() != 0 {
		t.Errorf("used %d in the end", f.Used())
	}
}

func TestWhatADiskWouldForgive(t *testing.T) {
	f := memfs.New()
	a := open(t, f, "a", create)
	testkit.Must(t, a.Truncate(8192))
	m, err := a.Map(8192)
	testkit.Must(t, err)
	if err := a.Truncate(100); !errors.Is(err, syscall.EBUSY) {
		t.Errorf("truncated below a mapping: %v", err)
	}
	testkit.Must(t, m.Close())
	testkit.Must(t, a.Truncate(100))
	if f.Used() != 0 {
		t.Errorf("reading through a mapping took %d bytes", f.Used())
	}
}

func TestTornKeepsPartsOfBoth(t *testing.T) {
	f := memfs.New()
	a := open(t, f, "a", create)
	const pages = 8
	old, now := bytes.Repeat([]byte{'o'}, pages*4096), bytes.Repeat([]byte{'n'}, pages*4096+100)
	write(t, a, 0, string(old))
	testkit.Must(t, a.Sync())
	testkit.Must(t, f.SyncDir("/"))
	write(t, a, 0, string(now))
	b := open(t, f, "b", create)
	write(t, b, 0, "b")
	var grown, named, mixed int
	for seed := range uint32(200) {
		c := f.CrashClone(memfs.Torn(seed))
		got := read(t, c, "a")
		if again := read(t, f.CrashClone(memfs.Torn(seed)), "a"); again != got {
			t.Fatalf("seed %d gives two results", seed)
		}
		for i := 0; i < len(got); i += 512 {
			s := got[i:min(i+512, len(got))]
			if n := bytes.Count([]byte(s), []byte{s[0]}); n != len(s) || (s[0] != 'o' && s[0] != 'n' && s[0] != 0) {
				t.Fatalf("seed %d: a torn sector at %d", seed, i)
			}
		}
		for p := range pages {
			if got[p*4096] != got[p*4096+4095] {
				mixed++
			}
		}
		if len(got) > len(old) {
			grown++
		}
		if read(t, c, "b") != "-" {
			named++
		}
	}
	if grown < 50 || grown > 150 || named < 50 || named > 150 || mixed < 400 || mixed > 1200 {
		t.Errorf("of 200: grown %d, named %d, mixed pages %d of %d", grown, named, mixed, 200*pages)
	}
}

// TestSyncBesideStores holds under the race detector: the flusher syncs while the appender stores.
func TestSyncBesideStores(t *testing.T) {
	f := memfs.New()
	a := open(t, f, "a", create)
	testkit.Must(t, a.Allocate(16*4096))
	m, err := a.Map(16 * 4096)
	testkit.Must(t, err)
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := range m.Bytes() {
			if _, err := a.WriteAt([]byte{1}, int64(i)); err != nil {
				t.Error(err)
			}
		}
	})
	wg.Go(func() {
		for range 50 {
			if err := a.Sync(); err != nil {
				t.Error(err)
			}
			f.CrashClone(memfs.All)
			f.CrashClone(memfs.OnlySynced)
		}
	})
	wg.Wait()
	testkit.Must(t, a.Sync())
	testkit.Must(t, f.SyncDir("/"))
	if got := read(t, f.CrashClone(memfs.OnlySynced), "a"); bytes.Count([]byte(got), []byte{1}) != len(got) {
		t.Error("a store was lost")
	}
}

// TestCloneIsOneMoment: of two files that one writer changes in turn, no clone has the second change without the first.
func TestCloneIsOneMoment(t *testing.T) {
	f := memfs.New()
	a, b := open(t, f, "a", create), open(t, f, "b", create)
	write(t, a, 0, "\x00")
	write(t, b, 0, "\x00")
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			for _, file := range []vfs.File{a, b} {
				if _, err := file.WriteAt([]byte{byte(i)}, 0); err != nil {
					t.Error(err)
				}
			}
		}
	})
	for range 500 {
		c := f.CrashClone(memfs.All)
		if d := read(t, c, "a")[0] - read(t, c, "b")[0]; d > 1 {
			t.Fatalf("apart by %d", d)
		}
	}
	close(stop)
	wg.Wait()
}

func BenchmarkCrashClone(b *testing.B) {
	f := memfs.New()
	for _, name := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
		file := open(b, f, name, create)
		testkit.Must(b, file.Allocate(512<<10))
		_, err := file.WriteAt(make([]byte, 512<<10), 0)
		testkit.Must(b, err)
		testkit.Must(b, file.Sync())
	}
	testkit.Must(b, f.SyncDir("/"))
	a := open(b, f, "a", os.O_RDWR)
	_, err := a.Map(512 << 10)
	testkit.Must(b, err)
	for i := 0; b.Loop(); i++ {
		_, err = a.WriteAt([]byte{byte(i)}, int64(i%(512<<10)))
		testkit.Must(b, err)
		f.CrashClone(memfs.All)
		f.CrashClone(memfs.OnlySynced)
	}
}
