package offline_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/offline"
)

const delayLevels = "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h"

// inspect checks a folder and returns what was found.
func inspect(t testing.TB, fsys vfs.FS, root string) (offline.Report, []check.Finding) {
	t.Helper()
	levels, err := record.ParseDelayLevels(delayLevels)
	if err != nil {
		t.Fatal(err)
	}
	var found []check.Finding
	r, err := offline.Check(t.Context(), fsys, root, offline.Options{
		DelayLevels: levels, Now: time.Now(),
		OnFinding: func(f check.Finding) error { found = append(found, f); return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return r, found
}

// RocketMQ's own folders are clean, and are left as they are.
func TestRocketMQsFoldersAreClean(t *testing.T) {
	for _, name := range []string{"rocketmq-5.3.3", "rocketmq-4.9.7", "rocketmq-5.3.3-crash"} {
		golden := testkit.Golden(t, name)
		for _, store := range []string{"master", "slave"} {
			root := filepath.Join(golden, store)
			if _, err := os.Stat(root); err != nil {
				continue
			}
			t.Run(name+"/"+store, func(t *testing.T) {
				before := testkit.Tree(t, root)
				r, found := inspect(t, vfs.OS(), root)
				t.Logf("%+v", r)
				for _, f := range found {
					if !f.Harmless {
						t.Errorf("damage: %+v", f)
					} else {
						t.Logf("note: %+v", f)
					}
				}
				if r.RecordCount == 0 || r.QueueCount == 0 || r.CleanStop && r.UnitsCompared == 0 {
					t.Error("nothing was checked")
				}
				if after := testkit.Tree(t, root); len(after) != len(before) {
					t.Errorf("%d files, were %d", len(after), len(before))
				} else {
					for name, b := range before {
						if after[name] != b {
							t.Errorf("%s has changed", name)
						}
					}
				}
			})
		}
	}
}

// A queue that the log does not explain is left alone by the next start: that is no damage.
func TestAQueueOfOthers(t *testing.T) {
	root := testkit.Folder(t, "light-queues")
	testkit.Must(t, os.CopyFS(filepath.Join(root, "consumequeue/Odd"), os.DirFS(filepath.Join(root, "consumequeue/%LMQ%a"))))
	r, found := inspect(t, vfs.OS(), root)
	if r.DamageCount > 0 || len(found) != 1 || !found[0].Harmless || found[0].Topic != "Odd" {
		t.Errorf("%+v: %+v", r, found)
	}
}
