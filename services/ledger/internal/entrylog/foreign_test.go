package entrylog_test

import (
	"path"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
)

// dledger makes a folder of entries as DLedger 0.4 leaves it: data and index, no checkpoint. The first file of data begins at start.
func dledger(t *testing.T, start int64, entries int) *memfs.FS {
	t.Helper()
	fsys := memfs.New()
	data, index := make([]byte, dataSize), make([]byte, idxSize)
	at := 0
	for i, e := range made(0, entries, 1) {
		entry.Stamp(e.Payload, e.Index, e.Term, start+int64(at), false)
		h, err := entry.Read(e.Payload)
		testkit.Must(t, err)
		at += copy(data[at:], e.Payload)
		copy(index[i*entry.UnitSize:], entry.AppendUnit(nil, entry.UnitOf(&h)))
	}
	write(t, fsys, "/data/"+mappedfile.Name(start), data)
	write(t, fsys, "/index/"+mappedfile.Name(0), index)
	return fsys
}

func write(t *testing.T, fsys *memfs.FS, name string, b []byte) {
	t.Helper()
	testkit.Must(t, durable.MkdirAll(fsys, path.Dir(root+name)))
	testkit.Must(t, durable.WriteFile(fsys, root+name, b))
}

// TestEntriesInOtherFolders: an index that goes on behind the last file of entries is refused, and stays.
func TestEntriesInOtherFolders(t *testing.T) {
	fsys := dledger(t, 0, 10)
	index := testkit.ReadFile(t, fsys, root+"/index/"+mappedfile.Name(0))
	copy(index[10*entry.UnitSize:], entry.AppendUnit(nil, entry.Unit{Pos: dataSize, Size: 100, Index: 10, Term: 1}))
	write(t, fsys, "/index/"+mappedfile.Name(0), index)
	_, _, err := entrylog.Open(fsys, root, options())
	testkit.WantError(t, err, entrylog.ErrElsewhere)
	units := testkit.ReadFile(t, fsys, root+"/index/"+mappedfile.Name(0))
	if u, ok := entry.ReadUnit(units[10*entry.UnitSize:]); !ok || u.Index != 10 {
		t.Errorf("the unit is %+v", u)
	}
}

// TestFirstEntryAtAHighOffset: a log that was converted to DLedger begins with entry 0 far from the offset 0, and all of it is read, after
// another start and after a truncation too.
func TestFirstEntryAtAHighOffset(t *testing.T) {
	const start = 7 * dataSize
	fsys := dledger(t, start, 10)
	l, _ := open(t, fsys, options())
	for range 2 {
		if got := contents(t, l); len(got) != 10 || l.First() != 0 {
			t.Fatalf("%d entries from %d on", len(got), l.First())
		}
		appendTo(t, l, made(10, 1, 1))
		testkit.Must(t, l.Truncate(truncateTo(9, 1)))
		closeLog(t, l)
		l, _ = open(t, fsys, options())
	}
	closeLog(t, l)
}
