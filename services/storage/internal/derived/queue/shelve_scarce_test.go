package queue

import (
	"errors"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

func TestATruncationOfAShelvedQueueOutlastsAFullDisk(t *testing.T) {
	r := startShelfRig(t, newFS(t), 0, 12)
	r.tick(2)
	r.fs.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindWrite && strings.Contains(op.Name, "consumequeue") {
			return memfs.FailBefore(vfs.ErrNoSpace)
		}
		return memfs.Proceed
	})
	if err := r.Truncate(700); !errors.Is(err, vfs.ErrNoSpace) {
		t.Fatalf("on the full disk: %v", err)
	}
	r.fs.SetHook(nil)
	testkit.Must(t, r.Truncate(700))
	r.tick(1)
	r.expect("with space", true, 7)
}

func TestAFailedMoveToTheShelfKeepsNoSpace(t *testing.T) {
	r := startShelfRig(t, newFS(t), 0, 12)
	r.tick(1)
	r.fs.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindWrite {
			return memfs.FailAfter(vfs.ErrNoSpace)
		}
		return memfs.Proceed
	})
	testkit.Must(t, r.Tidy())
	if left := testkit.ReadFile(t, r.fs, "/s/"+queuefile.PackedFileName); len(left) > 0 {
		t.Errorf("the shelf has %d bytes", len(left))
	}
}

// RocketMQ has removed the queue's messages, so no starts were saved.
func TestAnEmptyQueueOfADeletedTopicKeepsItsOffsetWithoutTheSummary(t *testing.T) {
	for _, retention := range []bool{false, true} {
		r := startShelfRig(t, newFS(t), 0, 12)
		testkit.Must(t, r.Close())
		r = startShelfRig(t, r.fs, 12, 12)
		if retention {
			testkit.Must(t, r.DropBefore(func() int64 { return 1200 }))
		}
		r.tick(2)
		if r.has("consumequeue/T") == retention {
			t.Errorf("retention %t: the topic has a folder: %t", retention, retention)
		}
		testkit.Must(t, errors.Join(r.Close(), summary.Remove(r.fs, "/s")))
		if q := startShelfRig(t, r.fs, 12, 12).Lookup("T", 0); q == nil || q.Max() != 12 {
			t.Errorf("retention %t: the queue does not go on at 12", retention)
		}
	}
}
