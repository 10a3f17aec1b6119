package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/journal"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/jsonfile"
)

// TestEveryCrashPoint changes and saves a table of each kind, restarts included, and loses power before each operation in
// several ways: what comes up is complete, and the last version that was recorded or the one under way.
func TestEveryCrashPoint(t *testing.T) {
	for _, kind := range entry.Kinds() {
		t.Run(kind.String(), func(t *testing.T) {
			f := newDir(t)
			n := start(t, f, kind)
			var under *table.Table
			points := 0
			hook := func(op memfs.Op) memfs.Action {
				if !op.Kind.Mutates() {
					return memfs.Proceed
				}
				points++
				keeps := []memfs.Keep{memfs.OnlySynced, memfs.All}
				for seed := range uint32(12) {
					keeps = append(keeps, memfs.Torn(seed))
				}
				for _, keep := range keeps {
					_, l, err := Open(f.CrashClone(keep), "/c", kind)
					if err != nil || l.BrokenErr != nil || l.WrittenExternally {
						t.Errorf("keep %d before %v of %s: %v %+v", keep, op.Kind, op.Name, err, l)
					} else if !is(l.Table, n.table) && !is(l.Table, under) {
						t.Errorf("keep %d before %v of %s: %v, want %v", keep, op.Kind, op.Name, l.Table.Version(), n.table.Version())
					}
				}
				return memfs.Proceed
			}
			for round := range 4 {
				f.SetHook(hook)
				for range 3 {
					under = n.next(t)
					testkit.Must(t, n.AppendToJournal(n.table, under, false))
					n.table = under
				}
				testkit.Must(t, n.RotateJournalFor(n.table))
				testkit.Must(t, n.WriteTemp(jsonfile.AppendFile(nil, n.table)))
				saved := n.table
				under = n.next(t) // a change while the file is written
				testkit.Must(t, n.AppendToJournal(n.table, under, false))
				n.table = under
				testkit.Must(t, n.FinishSave(saved))
				if round%2 == 1 {
					f.SetHook(nil)
					testkit.Must(t, n.Close())
					n = start(t, f, kind)
					under = n.table
				}
			}
			if points < 60 {
				t.Errorf("only %d crash points", points)
			}
			infos, err := f.ReadDir("/c/tandem")
			testkit.Must(t, err)
			if len(infos) > 4 {
				t.Errorf("unneeded segments: %v", infos)
			}
		})
	}
}

// TestEveryFault lets each step of a change and a save fail, undone and done: the change is there or not, as it was
// answered, and after a failure that is no fault everything works again.
func TestEveryFault(t *testing.T) {
	boom := errors.New("boom")
	for _, action := range []memfs.Action{memfs.FailBefore(boom), memfs.FailAfter(boom)} {
		for step := 1; ; step++ {
			f := newDir(t)
			n := start(t, f, entry.Topics)
			n.change(t)
			n.save(t)
			at := f.Ops() + step
			f.SetHook(func(op memfs.Op) memfs.Action {
				if op.Seq == at {
					return action
				}
				return memfs.Proceed
			})
			next := n.next(t)
			err := n.AppendToJournal(n.table, next, false)
			if err == nil {
				n.table = next
				err = errors.Join(n.RotateJournalFor(n.table), n.WriteTemp(jsonfile.AppendFile(nil, n.table)))
			}
			if err == nil {
				err = n.FinishSave(n.table)
			}
			f.SetHook(nil)
			if err == nil {
				if step < 10 {
					t.Errorf("only %d steps", step)
				}
				break
			}
			_, l, openErr := Open(f.CrashClone(memfs.OnlySynced), "/c", entry.Topics)
			if !errors.Is(err, boom) || openErr != nil || l.BrokenErr != nil || !is(l.Table, n.table) && !is(l.Table, next) {
				t.Errorf("step %d: %v, then %v %+v", step, err, openErr, l)
			}
			if errors.Is(err, journal.ErrFault) {
				continue
			}
			n.change(t)
			n.save(t)
			n.change(t)
			if _, l, err := Open(f.CrashClone(memfs.OnlySynced), "/c", entry.Topics); err != nil || l.BrokenErr != nil || !is(l.Table, n.table) {
				t.Errorf("step %d, went on: %v %+v", step, err, l)
			}
		}
	}
}

// broken says in which ways a file can be unusable.
func broken() map[string]func(t *testing.T, f *memfs.FS, name string) {
	text := func(data string) func(*testing.T, *memfs.FS, string) {
		return func(t *testing.T, f *memfs.FS, name string) { testkit.WriteFile(t, f, name, []byte(data)) }
	}
	return map[string]func(*testing.T, *memfs.FS, string){
		"empty": text(""), "half": text(`{"dataVersion":{"counter":3},"topicConfigTa`), "garbage": text("\x00\x01garbage"),
		"missing": func(t *testing.T, f *memfs.FS, name string) { testkit.Must(t, f.Remove(name)) },
		"unreadable": func(t *testing.T, f *memfs.FS, name string) {
			f.SetHook(func(op memfs.Op) memfs.Action {
				if op.Kind == memfs.KindRead && op.Name == name {
					return memfs.FailBefore(nil)
				}
				return memfs.Proceed
			})
		},
	}
}

// TestBrokenFiles: with a broken file the backup and the journal have everything, and with both broken the table is
// incomplete, not empty. No file is removed.
func TestBrokenFiles(t *testing.T) {
	for name, spoil := range broken() {
		t.Run(name, func(t *testing.T) {
			f := newDir(t)
			n := start(t, f, entry.Topics)
			for range 3 {
				n.change(t)
				n.save(t)
			}
			n.change(t)
			testkit.Must(t, n.Close())
			spoil(t, f, "/c/topics.json")
			d, l, err := Open(f, "/c", entry.Topics)
			if err != nil || l.BrokenErr != nil || l.Source != FromBackup || l.FileErr == nil || !is(l.Table, n.table) {
				t.Fatalf("%v, %+v", err, l)
			}
			f.SetHook(nil)
			again := &node{TableFiles: d, fs: f, table: l.Table, n: 100}
			again.save(t)
			if name != "missing" && name != "unreadable" {
				_, err := f.Stat("/c/topics.json.broken")
				testkit.Must(t, err)
			}
			testkit.Must(t, again.Close())
			again = start(t, f, entry.Topics)
			if !is(again.table, n.table) {
				t.Errorf("saved again: %v", again.table.Version())
			}
			testkit.Must(t, again.Close())
			spoil(t, f, "/c/topics.json")
			if _, l, err := Open(f, "/c", entry.Topics); err != nil || l.BrokenErr != nil || l.Source != FromBackup || !is(l.Table, n.table) {
				t.Errorf("broken again: %v, %+v", err, l)
			}
			testkit.WriteFile(t, f, "/c/topics.json.bak", []byte("{"))
			_, l, err = Open(f, "/c", entry.Topics)
			if err != nil || !errors.Is(l.BrokenErr, ErrBroken) || l.Source != NoUsableCopy {
				t.Errorf("both broken: %v, %+v", err, l)
			}
		})
	}
}

func TestAJournalAloneIsEnough(t *testing.T) {
	f := newDir(t)
	n := start(t, f, entry.Groups)
	for range 3 {
		n.change(t)
	}
	testkit.Must(t, n.Close())
	if _, l, err := Open(f, "/c", entry.Groups); err != nil || l.BrokenErr != nil || l.Source != FromJournal || !is(l.Table, n.table) || l.ReplayedRecords != 3 {
		t.Errorf("%v, %+v", err, l)
	}
	testkit.WriteFile(t, f, "/c/subscriptionGroup.json", []byte("half"))
	if _, l, err := Open(f, "/c", entry.Groups); err != nil || l.BrokenErr != nil || !is(l.Table, n.table) {
		t.Errorf("%v, %+v", err, l)
	}
}

// TestAnOldBackupIsNoTruth: without the journal that leads on from it.
func TestAnOldBackupIsNoTruth(t *testing.T) {
	f := newDir(t)
	n := start(t, f, entry.Topics)
	for range 3 {
		n.change(t)
		n.save(t)
	}
	testkit.Must(t, n.Close())
	testkit.Must(t, f.Remove("/c/topics.json"))
	infos, err := f.ReadDir("/c/tandem")
	testkit.Must(t, err)
	testkit.Must(t, f.Remove("/c/tandem/"+infos[0].Name))
	if _, l, err := Open(f, "/c", entry.Topics); err != nil || !errors.Is(l.BrokenErr, ErrBroken) {
		t.Errorf("%v, %+v", err, l)
	}
}

func TestRotInTheJournal(t *testing.T) {
	f := newDir(t)
	n := start(t, f, entry.Topics)
	n.change(t)
	n.save(t)
	for range 3 {
		n.change(t)
	}
	testkit.Must(t, n.Close())
	infos, err := f.ReadDir("/c/tandem")
	testkit.Must(t, err)
	name := "/c/tandem/" + infos[len(infos)-1].Name
	file, err := f.OpenFile(name, os.O_RDWR, 0)
	testkit.Must(t, err)
	size, err := file.Size()
	testkit.Must(t, err)
	for at := range size {
		b := make([]byte, 1)
		_, err := file.ReadAt(b, at)
		testkit.Must(t, err)
		_, err = file.WriteAt([]byte{b[0] ^ 1}, at)
		testkit.Must(t, err)
		_, l, err := Open(f.CrashClone(memfs.All), "/c", entry.Topics)
		if at == 7 && errors.Is(err, journal.ErrFormat) {
			l.BrokenErr = err // it could be the journal of another version
			err = nil
		}
		if err != nil || l.BrokenErr == nil && l.Table.Version().Counter < n.table.Version().Counter-1 {
			t.Errorf("byte %d of %d: %v, %v and complete", at, size, err, l.Table.Version())
		}
		_, err = file.WriteAt(b, at)
		testkit.Must(t, err)
	}
}

// TestUnknownShape: a file that a newer version may have written stops the start and stays as it is.
func TestUnknownShape(t *testing.T) {
	for _, kind := range entry.Kinds() {
		for text, main := range map[string]bool{`{"newTable":{}}`: true, `{"offsetTable":[],"topicConfigTable":[],"subscriptionGroupTable":[]}`: false} {
			f := newDir(t)
			name := "/c/" + kind.FileName()
			if !main {
				name += ".bak"
			}
			testkit.WriteFile(t, f, name, []byte(text))
			if _, _, err := Open(f, "/c", kind); !errors.Is(err, ErrShape) || !strings.Contains(err.Error(), filepath.Base(name)) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// TestAnotherProgramsFile: a broker has run on the folder; its file is believed and gets the epochs that it cannot know.
// TestUnknownFieldsAreNoOtherProgram: a table with unknown fields is the same when it comes back from its file, which
// has quotes where RocketMQ's had none.
func TestUnknownFieldsAreNoOtherProgram(t *testing.T) {
	f := newDir(t)
	testkit.WriteFile(t, f, "/c/consumerOffset.json",
		[]byte(`{"offsetTable":{"T@G":{0:10}},"pullOffsetTable":{"T@G":{0:10}}}`))
	n := start(t, f, entry.ConsumerOffsets)
	n.change(t)
	n.save(t)
	n.change(t)
	testkit.Must(t, n.Close())
	_, l, err := Open(f, "/c", entry.ConsumerOffsets)
	if err != nil || l.WrittenExternally || l.BrokenErr != nil || !is(l.Table, n.table) {
		t.Errorf("%v, %+v", err, l)
	}
}

func TestAnotherProgramsFile(t *testing.T) {
	for _, crashed := range []bool{false, true} {
		f := newDir(t)
		n := start(t, f, entry.ConsumerOffsets)
		for n.table.MaxResetEpoch() < 1 {
			n.change(t)
		}
		n.save(t)
		q, _ := n.table.Offset("T", "H", 0)
		if crashed {
			n.change(t)
		}
		testkit.Must(t, n.Close())
		if q.Offset == entry.NoOffset || q.ResetEpoch != 1 {
			t.Fatalf("%+v", q)
		}
		java := `{"offsetTable":{"T@G":{0:1000},"T@H":{0:500},"N@G":{0:7}}}`
		testkit.WriteFile(t, f, "/c/consumerOffset.json", []byte(java))
		d, l, err := Open(f, "/c", entry.ConsumerOffsets)
		if err != nil || l.BrokenErr != nil || !l.WrittenExternally {
			t.Fatalf("%v, %+v", err, l)
		}
		if q, _ := l.Table.Offset("T", "H", 0); q != (entry.QueueOffset{ResetEpoch: 1, Offset: 500}) {
			t.Errorf("%+v", q)
		}
		if q, _ := l.Table.Offset("N", "G", 0); q != (entry.QueueOffset{Offset: 7}) {
			t.Errorf("%+v", q)
		}
		asides, err := f.ReadDir("/c/tandem")
		testkit.Must(t, err)
		if got := strings.Contains(fmt.Sprint(asides), ".aside"); got != crashed {
			t.Errorf("crashed %v: %v", crashed, asides)
		}
		again := &node{TableFiles: d, fs: f, table: l.Table, n: 50}
		again.change(t)
		testkit.Must(t, again.Close())
		if last := start(t, f, entry.ConsumerOffsets); !is(last.table, again.table) {
			t.Errorf("a change of it is lost: %v", last.table.Version())
		}
	}
}

func TestGoldenFolders(t *testing.T) {
	folders, err := filepath.Glob("../../table/jsonfile/testdata/*")
	testkit.Must(t, err)
	for _, folder := range folders {
		for _, kind := range entry.Kinds() {
			f := newDir(t)
			data, err := os.ReadFile(filepath.Join(folder, kind.FileName()))
			testkit.Must(t, err)
			testkit.WriteFile(t, f, "/c/"+kind.FileName(), data)
			n := start(t, f, kind)
			if n.NeedsSave(n.table) {
				t.Errorf("%s %v: a file that nothing changed is due", folder, kind)
			}
			first := n.table
			n.n += 1000
			n.change(t)
			testkit.Must(t, n.Close())
			n2 := start(t, f, kind)
			if !is(n2.table, n.table) || n2.table.Len() < first.Len() {
				t.Errorf("%s %v: %v after %v", folder, kind, n2.table.Version(), n.table.Version())
			}
			n2.save(t)
			testkit.Must(t, n2.Close())
			if n3 := start(t, f, kind); !is(n3.table, n.table) || n3.NeedsSave(n3.table) {
				t.Errorf("%s %v: saved and loaded %v", folder, kind, n3.table.Version())
			}
		}
	}
}

func TestInspectChangesNothing(t *testing.T) {
	f := newDir(t)
	n := start(t, f, entry.Topics)
	for range 2 {
		n.change(t)
		n.save(t)
	}
	n.change(t)
	testkit.Must(t, n.Close())
	spoiled := "/c/topics.json"
	for _, want := range []string{"file backup journal journal ", "!file backup journal journal ", "!file !backup journal journal broken"} {
		before := f.Ops()
		in, err := Inspect(f, "/c", entry.Topics)
		testkit.Must(t, err)
		got := ""
		for _, x := range in.Files {
			if x.Err != nil {
				got += "!"
			}
			got += x.FileType + " "
			if x.Err == nil && x.Version.IsZero() {
				t.Errorf("%+v", x)
			}
		}
		if in.BrokenErr != nil {
			got += "broken"
		} else if in.Version != n.table.Version() || in.EntryCount != n.table.Len() {
			t.Errorf("%+v", in)
		}
		if got != want || f.Ops() != before {
			t.Errorf("%q, want %q; %d operations", got, want, f.Ops()-before)
		}
		testkit.WriteFile(t, f, spoiled, []byte("{"))
		spoiled = "/c/topics.json.bak"
	}
	if in, err := Inspect(f, "/nowhere", entry.Groups); err != nil || len(in.Files) != 0 || in.LoadedFrom != Fresh || in.BrokenErr != nil {
		t.Errorf("%+v, %v", in, err)
	}
	testkit.WriteFile(t, f, "/c/topics.json", []byte("{}"))
	if in, err := Inspect(f, "/c", entry.Topics); err != nil || !errors.Is(in.BrokenErr, ErrShape) {
		t.Errorf("%+v, %v", in, err)
	}
}

func TestFullDisk(t *testing.T) {
	f := newDir(t)
	n := start(t, f, entry.Topics)
	n.change(t)
	n.save(t)
	n.change(t)
	f.SetQuota(f.Used())
	big := entry.NewTopic("big")
	big.Attributes = map[string]string{"a": strings.Repeat("x", 100_000)}
	e := n.table.Edit(1, 1)
	testkit.Must(t, e.Put(big))
	next, _ := e.Finish()
	if err := n.AppendToJournal(n.table, next, false); !errors.Is(err, vfs.ErrNoSpace) ||
		errors.Is(err, journal.ErrFault) {
		t.Errorf("record: %v", err)
	}
	err := n.RotateJournalFor(n.table)
	if err == nil {
		err = n.WriteTemp(make([]byte, 100_000))
	}
	if !errors.Is(err, vfs.ErrNoSpace) || errors.Is(err, journal.ErrFault) {
		t.Errorf("save: %v", err)
	}
	if _, err := f.Stat("/c/topics.json.tmp"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the temporary file still takes space: %v", err)
	}
	if _, l, err := Open(f, "/c", entry.Topics); err != nil || l.BrokenErr != nil || !is(l.Table, n.table) {
		t.Errorf("restart while full: %v, %+v", err, l)
	}
	f.SetQuota(0)
	n.change(t)
	n.save(t)
	if _, l, err := Open(f.CrashClone(memfs.OnlySynced), "/c", entry.Topics); err != nil || l.BrokenErr != nil || !is(l.Table, n.table) {
		t.Errorf("with space again: %v, %+v", err, l)
	}
}

// TestWhatAFailedSyncLeft: the kernel calls a page clean that a failed sync has not brought to the disk, and a sync of the next
// process says nothing of it. What that process builds on is on the disk all the same.
func TestWhatAFailedSyncLeft(t *testing.T) {
	f := newDir(t)
	n := start(t, f, entry.Topics)
	first := n.next(t)
	testkit.Must(t, n.AppendToJournal(n.table, first, false))
	n.table = first
	f.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindSync {
			return memfs.FailBefore(nil)
		}
		return memfs.Proceed
	})
	if err := n.AppendToJournal(n.table, n.next(t), false); !errors.Is(err, journal.ErrFault) {
		t.Fatal(err)
	}
	f.SetHook(nil)
	testkit.Must(t, n.Close())

	n = start(t, f, entry.Topics)
	if n.table.Version() == first.Version() {
		t.Fatal("the record that was not synced is not seen")
	}
	last := n.next(t)
	testkit.Must(t, n.AppendToJournal(n.table, last, false))
	testkit.Must(t, n.Close())
	d, l, err := Open(f.CrashClone(memfs.OnlySynced), "/c", entry.Topics)
	testkit.Must(t, err)
	if l.BrokenErr != nil || !is(l.Table, last) {
		t.Errorf("what was durable is gone after a loss of power: version %v, want %v: %v", l.Table.Version(), last.Version(), l.BrokenErr)
	}
	testkit.Must(t, d.Close())
}
