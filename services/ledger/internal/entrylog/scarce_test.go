package entrylog_test

import (
	"errors"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
)

// TestNoDescriptorForTheNextFile: when others hold all descriptors the append that needs a file is refused, promises and the
// checkpoint are saved nevertheless, and all goes on as soon as there are some.
func TestNoDescriptorForTheNextFile(t *testing.T) {
	for free := range 6 {
		l, _, err := entrylog.Open(vfs.OS(), t.TempDir(), options())
		if err == nil {
			err = l.SaveHard(raft.HardState{Term: 1, Vote: "n0", Voter: true})
		}
		testkit.Must(t, err)
		appendTo(t, l, made(0, 10, 1))
		lift := testkit.LimitDescriptors(t, free)
		for i := 0; err == nil && i < 1000; i++ {
			err = l.Append(made(l.Last()+1, 30, 1))
		}
		if !errors.Is(err, vfs.ErrNoDescriptor) {
			t.Errorf("%d free: refused with %v", free, err)
		}
		if err := errors.Join(l.Sync(), l.SaveHard(raft.HardState{Term: 2, Vote: "n1", Voter: true}), l.Checkpoint(l.Last()), l.Err()); err != nil {
			t.Errorf("%d free: %v", free, err)
		}
		want := contents(t, l)
		lift()
		more := made(l.Last()+1, 60, 2)
		appendTo(t, l, more)
		if err := same(contents(t, l), append(want, more...)); err != nil {
			t.Error(err)
		}
		closeLog(t, l)
	}
}
