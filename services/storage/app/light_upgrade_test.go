package app

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// forgetLight writes the summary of a version that builds no light queues, for a log with three messages of T.
func forgetLight(t *testing.T, root string, owed int64) {
	t.Helper()
	u, err := summary.Load(vfs.OS(), root)
	testkit.Must(t, err)
	old := summary.Summary{
		FileSize: u.FileSize, Dispatched: u.Dispatched, FirstUnbuilt: owed, Queues: []summary.Extent{{Topic: "T", Max: 3}},
	}
	if err := errors.Join(old.Save(vfs.OS(), root), os.RemoveAll(filepath.Join(root, "consumequeue/%LMQ%a"))); err != nil {
		t.Fatal(err)
	}
}

func TestLightQueuesAreBuiltOnceAfterAnUpdate(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		enable bool
		owed   int64
		names  string
	}{
		"enableLmq":        {true, 0, "%LMQ%a"},
		"units are owed":   {false, 100, "%LMQ%a"},
		"a broker's queue": {false, 0, "%LMQ%a,%LMQ%b"},
	} {
		t.Run(name, func(t *testing.T) {
			n := alone(t, lightQueues).start().awaitWritable()
			for range 3 {
				n.put([]byte("x"), to("T", 0), into(tc.names))
			}
			root, end := n.cfg.StorePathRootDir, n.end64()
			n.halt()
			forgetLight(t, root, tc.owed)
			n.cfg.EnableLmq = tc.enable
			n.start().awaitWritable().hasLight("%LMQ%a", 3)
			n.halt()
			s, err := queue.Open(vfs.OS(), root, queue.Options{Clean: true})
			testkit.Must(t, err)
			from, err := s.Resume(0, end)
			if err = errors.Join(err, s.Close()); err != nil || from != end || s.FirstUnbuilt() != 0 {
				t.Errorf("the next start reads from %d of %d, owed %d, %v", from, end, s.FirstUnbuilt(), err)
			}
			n.cfg.EnableLmq = true
			n.start().awaitWritable().put([]byte("x"), to("T", 0), into("%LMQ%a"))
			n.hasLight("%LMQ%a", 4)
			n.clean()
		})
	}
}
