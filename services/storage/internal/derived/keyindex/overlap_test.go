package keyindex

import (
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/overlaptest"
)

func TestTruncatedEntriesAreNotWrittenWhileTheyAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, l := memfs.New(), newLog().fill("old", 4)
		x, _ := build(t, fsys, "/", small, l)
		overlaptest.WriterWaits(t, fsys, func() error {
			_ = x.Find(t.Context(), query("all"), func(int64) bool { return false }) // The feed would repeat this search.
			return nil
		}, func() error {
			l.keep(2)
			from, err := x.Resume(t.Context(), l.records())
			if err != nil {
				return err
			}
			return feed(x, l.fill("new", 2), from)
		})
		sameAsNew(t, "after the truncation", x, l)
	})
}
