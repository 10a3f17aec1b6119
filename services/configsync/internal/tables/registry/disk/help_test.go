package disk

import (
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/jsonfile"
)

func newDir(t testing.TB) *memfs.FS {
	t.Helper()
	f := memfs.New()
	testkit.Must(t, f.MkdirAll("/c/tandem", 0o755))
	testkit.Must(t, f.SyncDir("/"))
	testkit.Must(t, f.SyncDir("/c"))
	return f
}

// node is a disk with what it should hold.
type node struct {
	*TableFiles
	fs    *memfs.FS
	table *table.Table
	n     int64
}

func start(t testing.TB, f *memfs.FS, kind entry.Kind) *node {
	t.Helper()
	d, l, err := Open(f, "/c", kind)
	testkit.Must(t, err)
	testkit.Must(t, l.BrokenErr)
	return &node{TableFiles: d, fs: f, table: l.Table, n: l.Table.Version().Counter}
}

// next is a table after a change of any sort.
func (n *node) next(t testing.TB) *table.Table {
	t.Helper()
	n.n++
	e := n.table.Edit(1, n.n)
	switch kind := n.table.Kind(); kind {
	case entry.Topics:
		testkit.Must(t, e.Put(entry.NewTopic(fmt.Sprint("t", n.n))))
		e.Delete(fmt.Sprint("t", n.n-2))
	case entry.Groups:
		testkit.Must(t, e.Put(entry.NewGroup(fmt.Sprint("g", n.n))))
	case entry.ConsumerOffsets:
		epoch, err := e.NewResetEpoch()
		testkit.Must(t, err)
		e.CommitOffset(table.Commit{Topic: "T", Group: "G", QueueID: int32(n.n % 3), Offset: n.n})
		if n.n%3 == 0 {
			e.ResetOffsets([]table.Reset{{Topic: "T", Group: "H", Offset: n.n%2 - 1}}, epoch)
		}
	case entry.DelayOffsets:
		_, err := e.CommitDelayOffset(1, n.n)
		testkit.Must(t, err)
		testkit.Must(t, e.ResetDelayOffset(2, n.n%2-1, uint32(n.n)))
	}
	next, d := e.Finish()
	if d == nil {
		t.Fatal("no change")
	}
	return next
}

func (n *node) change(t testing.TB) {
	t.Helper()
	next := n.next(t)
	testkit.Must(t, n.AppendToJournal(n.table, next, false))
	n.table = next
}

func (n *node) save(t testing.TB) {
	t.Helper()
	testkit.Must(t, n.RotateJournalFor(n.table))
	testkit.Must(t, n.WriteTemp(jsonfile.AppendFile(nil, n.table)))
	testkit.Must(t, n.FinishSave(n.table))
}

func is(a, b *table.Table) bool {
	return a.Version() == b.Version() && a.ContentHash() == b.ContentHash()
}

func TestFormatExample(t *testing.T) {
	doc, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	_, block, _ := strings.Cut(string(doc), "```hex\n")
	block, _, _ = strings.Cut(block, "```")
	want, err := hex.DecodeString(strings.Join(strings.Fields(block), ""))
	testkit.Must(t, err)
	b := table.NewBuilder(entry.ConsumerOffsets)
	testkit.Must(t, b.Add(table.Entry{Key: "T@G", Revision: 2, Value: entry.NewOffsets(
		entry.QueueOffset{Offset: 45}, entry.QueueOffset{Queue: 1, ResetEpoch: 2, Offset: entry.NoOffset})}))
	testkit.Must(t, b.Add(table.Entry{Key: "U@G", Revision: 3, Value: entry.NewOffsets(entry.QueueOffset{Offset: 5})}))
	own := b.Table(entry.Version{Epoch: 1, Counter: 3, Timestamp: 1000}, table.FormFull, nil)
	if got := appendSegmentBase(nil, own); !slices.Equal(got, want) {
		t.Errorf("the base is\n%s", hex.Dump(got))
	}
	parsed, err := parseSegmentBase(entry.ConsumerOffsets, want)
	if err != nil || parsed.version != own.Version() || parsed.tableHash != own.ContentHash() || len(parsed.resetEpochDelta.Entries) != 1 {
		t.Errorf("%+v, %v", parsed, err)
	}
}
