package queue

import (
	"errors"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// TestATruncationIsRepeatedUntilItIsSaved: a truncation behind the last unit takes nothing from a queue, but the summary claims more of the log than there is.
// Where it could not be saved, the next Truncate saves it: else a restart would skip what is there then.
func TestATruncationIsRepeatedUntilItIsSaved(t *testing.T) {
	fsys := newFS(t)
	s := open(t, fsys, Options{FileSize: 100})
	_, err := s.Gather([]byte("T"), 0, 0, 1000, 100, 9)
	testkit.Must(t, err)
	testkit.Must(t, s.Commit(5000, 0)) // what lies between is in no queue, such as prepared messages
	testkit.Must(t, s.Flush())
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind.Mutates() && strings.Contains(op.Name, "tandem/queues") {
			return memfs.FailBefore(vfs.ErrNoSpace)
		}
		return memfs.Proceed
	})
	if err := s.Truncate(2000); !errors.Is(err, vfs.ErrNoSpace) {
		t.Fatalf("truncated on a full disk: %v", err)
	}
	fsys.SetHook(nil)
	testkit.Must(t, s.Truncate(2000))
	after := open(t, fsys.CrashClone(memfs.OnlySynced), Options{FileSize: 100})
	if from, err := after.Resume(0, 9000); err != nil || from != 2000 { // the log has grown again
		t.Errorf("after a restart the log is read from %d, %v", from, err)
	}
	testkit.Must(t, after.Close())
	testkit.Must(t, s.Close())
}
