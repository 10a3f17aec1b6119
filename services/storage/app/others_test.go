package app

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// A node on a broker's folder with queues of other kinds: `check` and a scrub find it sound, and every byte of its queues stays.
func TestFoldersWithQueuesOfOtherKinds(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"light-queues", "batch-queues", "extended-queues"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := alone(t).takeOver(testkit.Folder(t, name))
			dirs := []string{"consumequeue"}
			switch name {
			case "batch-queues":
				dirs = append(dirs, "batchconsumequeue")
			case "extended-queues":
				dirs = append(dirs, "consumequeue_ext")
			}
			want := files(t, n.cfg.StorePathRootDir, dirs...)
			for range 2 {
				if out, err := n.check(); err != nil || !strings.Contains(out, "SOUND") {
					t.Errorf("check: %v\n%s", err, out)
				}
				n.start().awaitWritable()
				n.clean()
				if got, ok := n.metric("storage_queue_foreign"); !ok || got != 0 {
					t.Errorf("%v foreign queues", got)
				}
				if name == "batch-queues" {
					_, err := n.message().Get(t.Context(), &storagev1.GetRequest{Topic: "TopicQ"})
					if e := errdefs.As(grpcx.FromStatus(err)); e == nil || e.Reason != "BATCH_TOPIC" {
						t.Errorf("get: %v", err)
					}
					_, err = n.tryPut([]byte("x"), func(r *storagev1.PutRequest) { r.Message.Topic = "TopicQ" })
					if e := errdefs.As(err); e == nil || e.Reason != "BATCH_TOPIC" {
						t.Errorf("put: %v", err)
					}
				}
				n.halt()
				if got := files(t, n.cfg.StorePathRootDir, dirs...); !maps.EqualFunc(got, want, bytes.Equal) {
					t.Errorf("files of queues: %q, want the same bytes as %q", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
				}
			}
		})
	}
}

// A log whose disk is not mounted does not cost the light queues.
func TestLightQueuesWhileTheLogIsAway(t *testing.T) {
	t.Parallel()
	n := alone(t).at(testkit.Folder(t, "light-queues"))
	n.start().awaitWritable().halt()
	root := n.cfg.StorePathRootDir
	log, away := filepath.Join(root, "commitlog"), filepath.Join(t.TempDir(), "away")
	want := files(t, root, "consumequeue")
	testkit.Must(t, os.Rename(log, away))
	before := testkit.Tree(t, root)
	if err := n.tryStart(); !errors.Is(err, shape.ErrLogElsewhere) {
		t.Errorf("start: %v", err)
	}
	if !maps.Equal(before, testkit.Tree(t, root)) {
		t.Error("the refused start has changed the folder")
	}
	testkit.Must(t, os.Rename(away, log))
	n.start().awaitWritable().halt()
	if !maps.EqualFunc(files(t, root, "consumequeue"), want, bytes.Equal) {
		t.Error("the queues have changed")
	}
}

// A slave that an earlier version has stopped under load left queues that lack messages, and no abort: RocketMQ would never have built
// them. One start completes them.
func TestQueuesThatWereLeftBehind(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) { c.BrokerClusterName = "TestCluster" }).at(testkit.Folder(t, "queues-behind"))
	n.start().halt()
	out, err := n.check()
	if err != nil || !strings.Contains(out, "13 records; 2 queues, 13 units compared, 0 records not dispatched yet") {
		t.Errorf("check: %v\n%s", err, out)
	}
	if _, err := os.Stat(filepath.Join(n.cfg.StorePathRootDir, "abort")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("abort: %v", err)
	}
}
