package waiting

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/overlaptest"
)

// The index writes new entries without the table's lock.
func TestAReadLeavesOutThePlacesOfTheNextEntries(t *testing.T) {
	w := newWorld(t, 1)
	w.put("DELAY=1")
	w.must(w.feed())
	var read memfs.Op
	w.fs.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindRead {
			read = op
		}
		if overlaptest.Overwrites(op, read) {
			t.Errorf("%v writes bytes of %v", op, read)
		}
		return memfs.Action{}
	})
	w.must(w.index.Table().Each(w.open[0].Queue, func(Entry) bool { return true }))
	if read.N == 0 {
		t.Fatal("no entry was read")
	}
	w.put("DELAY=1")
	w.must(w.feed())
}
