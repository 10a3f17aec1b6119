package entrylog_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

func TestZerosGoAheadOnlyOfSyncsThatAppendsWaitFor(t *testing.T) {
	const piece = 512 << 10
	for async, want := range map[bool]int{false: 2, true: 0} {
		fsys, o, writes := memfs.New(), options(), 0
		o.DataFileSize, o.Async = 4*piece, async
		l, _ := open(t, fsys, o)
		fsys.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindWrite && op.N == piece {
				writes++
			}
			return memfs.Proceed
		})
		for next := raft.Index(0); l.End() < 3*piece/2; next += 20 {
			appendTo(t, l, made(next, 20, 1))
			sync(t, l)
		}
		closeLog(t, l)
		if writes != want {
			t.Errorf("with Async=%v, zeros were written %d times, want %d", async, writes, want)
		}
		last := l.Last()
		o.Verify = true
		if l, _ = open(t, fsys, o); l.Last() != last {
			t.Errorf("the log ends at %d, and had ended at %d", l.Last(), last)
		}
		closeLog(t, l)
	}
}
