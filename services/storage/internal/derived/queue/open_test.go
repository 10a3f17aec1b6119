package queue

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// An idle queue costs a start one look at its file, and retention none. What a crash has left behind the end of a
// queue is found all the same.
func TestTheFileOfAnIdleQueueIsOpenedOnce(t *testing.T) {
	const queues, end = 500, 1000 + 500*100
	fsys := newFS(t)
	s := open(t, fsys, Options{FileSize: 100})
	for id := range int32(queues) {
		_, err := s.Gather([]byte("T"), id, 0, 1000+100*int64(id), 100, 0)
		testkit.Must(t, err)
	}
	testkit.Must(t, s.Commit(end, 0))
	testkit.Must(t, s.Close())
	name := filepath.Join(s.dir, "T", "300", "00000000000000000000")
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	testkit.Must(t, err)
	_, err = f.WriteAt(queuefile.AppendUnit(nil, Unit{LogOffset: end, Size: 100}), UnitSize)
	testkit.Must(t, err)
	testkit.Must(t, f.Close())

	var opened atomic.Int64
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindOpen && strings.HasSuffix(op.Name, "00000000000000000000") && op.Name != name {
			opened.Add(1)
		}
		return memfs.Action{}
	})
	s = open(t, fsys, Options{OpenFiles: 200})
	_, err = s.Resume(0, end)
	testkit.Must(t, err)
	testkit.Must(t, s.Settle(true))
	testkit.Must(t, s.DropBefore(func() int64 { return 1100 }))
	// The pool may close a file between two steps of one queue, when others run ahead.
	if n := opened.Load(); n < queues-1 || n > queues*3/2 {
		t.Errorf("%d files were opened for %d queues", n, queues)
	}
	if a, b := s.Lookup("T", 0).Min(), s.Lookup("T", 1).Min(); a != 1 || b != 0 {
		t.Errorf("the queues start at %d and %d", a, b)
	}
	testkit.Must(t, s.Close())
	if u := queuefile.DecodeUnit(testkit.ReadFile(t, fsys, name)[UnitSize:]); u.Valid() {
		t.Errorf("%+v stays behind the end", u)
	}
}
