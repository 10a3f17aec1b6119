package entrylog_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
)

// filled returns a log of 300 durable entries in about 15 files.
func filled(t *testing.T) (*entrylog.Log, *memfs.FS) {
	t.Helper()
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	appendTo(t, l, made(0, 300, 1))
	sync(t, l)
	return l, fsys
}

// firstFile returns the offset of the first file in a folder of the log.
func firstFile(t *testing.T, fsys vfs.FS, dir string) int64 {
	t.Helper()
	infos, err := fsys.ReadDir(root + "/" + dir)
	if err != nil || len(infos) == 0 {
		t.Fatal(infos, err)
	}
	start, _ := mappedfile.ParseName(infos[0].Name)
	return start
}

// TestPurgeEntryByEntry: a file goes with its last entry, and the index keeps the units of the files that stay.
func TestPurgeEntryByEntry(t *testing.T) {
	l, fsys := filled(t)
	defer closeLog(t, l)
	opens := map[int64]raft.Index{} // the first entry of the file at an offset
	for i, e := range contents(t, l) {
		h, _ := entry.ReadHeader(e.Payload)
		file := h.Pos - h.Pos%dataSize
		if h.Pos == file {
			opens[file] = h.Index
		}
		testkit.Must(t, l.Purge(raft.Index(i)-1, 0))
		unit := int64(opens[file]) * entry.UnitSize
		if data, index := firstFile(t, fsys, "data"), firstFile(t, fsys, "index"); data != file || index != unit-unit%idxSize {
			t.Fatalf("from entry %d on: files %d and %d, want those of the offsets %d and %d", i, data, index, file, unit)
		}
		if want := l.End() - h.Pos; l.Size() != want {
			t.Fatalf("from entry %d on: size %d, want %d", i, l.Size(), want)
		}
	}
}

// TestPurgeAndTruncateToNothing leaves a log without entries that begins at a file's start.
func TestPurgeAndTruncateToNothing(t *testing.T) {
	l, fsys := filled(t)
	last := l.Excess(3 * dataSize)
	testkit.Must(t, l.Purge(last, last+1))
	if size := l.Size(); size > 3*dataSize || size <= 2*dataSize || l.Excess(3*dataSize) != raft.NoIndex {
		t.Errorf("%d bytes are left", size)
	}
	testkit.Must(t, l.Truncate(truncateTo(last, 1)))
	closeLog(t, l)
	o := options()
	o.DataFileSize = 0
	l, r := open(t, fsys, o)
	defer closeLog(t, l)
	if size, _ := l.FileSizes(); size != dataSize || r.Last != last || r.Floor != last+1 || r.Committed != last {
		t.Fatalf("files of %d bytes, %+v", size, r.Start)
	}
	more := made(last+1, 50, 2)
	appendTo(t, l, more)
	if err := same(contents(t, l), more); err != nil {
		t.Error(err)
	}
}

// TestFullToTheLastByte: what makes room, and a vote, need room themselves.
func TestFullToTheLastByte(t *testing.T) {
	for name, do := range map[string]func(*entrylog.Log) error{
		"purge": func(l *entrylog.Log) error { return l.Purge(200, 201) },
		"vote":  func(l *entrylog.Log) error { return l.SaveHard(raft.HardState{Term: 2, Vote: "n1", Voter: true}) },
		"reset": func(l *entrylog.Log) error { return l.Truncate(consensus.Truncation{Last: 999, Term: 1, Reset: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			l, fsys := filled(t)
			defer closeLog(t, l)
			fsys.SetQuota(fsys.Used())
			testkit.WantError(t, do(l), vfs.ErrNoSpace)
			fsys.SetQuota(0)
			l.KeepReserves()
			fsys.SetQuota(fsys.Used())
			if err := do(l); err != nil {
				t.Error(err)
			}
			fsys.SetQuota(0)
		})
	}
}

// TestPurgeBesideAReader: the reader keeps its bytes, and their space is freed when it is done.
func TestPurgeBesideAReader(t *testing.T) {
	l, fsys := filled(t)
	defer closeLog(t, l)
	b, _, release, err := l.View(0, 1, 1)
	if err == nil {
		err = l.Purge(200, 0)
	}
	testkit.Must(t, err)
	if h, err := entry.Read(b); err != nil || h.Index != 0 {
		t.Errorf("%+v, %v", h, err)
	}
	_, _, _, err = l.View(0, 1, 1)
	testkit.WantError(t, err, entrylog.ErrOutOfRange)
	release()
	before := fsys.Used()
	if err := l.Purge(raft.NoIndex, 0); err != nil || fsys.Used() != before-dataSize {
		t.Errorf("%d bytes were freed, %v", before-fsys.Used(), err)
	}
}

func TestFilesFitTheLimit(t *testing.T) {
	l, _ := open(t, memfs.New(), entrylog.Options{MaxSize: 1 << 30})
	defer closeLog(t, l)
	if data, index := l.FileSizes(); data != 128<<20 || index != 20<<20 {
		t.Errorf("files of %d and %d bytes", data, index)
	}
}
