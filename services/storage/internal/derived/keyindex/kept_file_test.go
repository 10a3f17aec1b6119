package keyindex

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

func TestSearchesInQuickSuccessionOpenTheFileOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, l := memfs.New(), newLog().fill("id", 1)
		x, _ := build(t, fsys, "/", small, l)
		opened := 0
		fsys.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindOpen {
				opened++
			}
			return memfs.Proceed
		})
		for range 3 {
			if got := find(t, x, l, query("all")); !slices.Equal(got, l.offsets) || opened != 1 {
				t.Fatalf("found %v, and opened the file %d times", got, opened)
			}
		}
		testkit.Must(t, fsys.Remove(x.path(x.files[0].Name)))
		<-time.After(2 * keepTime)
		err := x.Find(t.Context(), query("all"), func(int64) bool { return true })
		if !errors.Is(err, derived.ErrIndexDamaged) {
			t.Errorf("after the removal of the file: %v", err)
		}
	})
}
