package archiver

import (
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// restoredMaster returns a master whose first file is in another log's archive, and that archive.
func (w *world) restoredMaster() (*node, *remote.Archive) {
	p := parents.Parent{
		Log: remote.Log{Cluster: "c", Broker: "b", ID: 7}, History: epochs.History{{Epoch: 1, ID: 7}},
		Range: archive.Range{To: fileSize}, Time: nowMillis(),
	}
	parent, fsys := remote.New(w.bucket, p.Log), memfs.New()
	_, _, _ = parent.Write(w.Context(), archive.Name{Kind: archive.KindEpoch, Epoch: p.History.Last().Key()}, nil)
	_ = durable.MkdirAll(fsys, "/tandem")
	_ = durable.WriteChecked(fsys, "/"+parents.File, parents.Encode([]parents.Parent{p}))
	w.options.ParentFinder, w.options.UploadInterval = parents.NewFinder(w.bucket, bucket.Config{}, fsys, "/"), 10*time.Minute
	m := w.newMaster().put(perFile + 1)
	m.first = fileSize
	return m, parent
}

func TestEachMasterRenewsThePinWhileTheParentHasMessages(t *testing.T) {
	inWorld(t, func(w *world) {
		w.options.Retention, w.options.RestoreWindow = 2*day, day
		m, parent := w.restoredMaster()
		pinAge := func() time.Duration {
			w.Helper()
			pins := must(parents.Pins(w.Context(), parent))(w)
			if len(pins) != 1 || pins[0].To != fileSize || pins[0].Epoch.ID != logID {
				w.Fatalf("the pins are %v", pins)
			}
			return time.Since(time.UnixMilli(pins[0].Time))
		}
		m.start()
		elapse(time.Hour)
		pinAge()
		m.stop()

		w.options.ParentFinder = parents.NewFinder(w.bucket, bucket.Config{}, memfs.New(), "/")
		next := m.copy(m.end()).promote().start()
		elapse(2*day + time.Hour)
		if age := pinAge(); age > day {
			w.Errorf("a master that began as an empty slave has left the pin for %v", age)
		}
		elapse(3 * day)
		if age := pinAge(); age < 2*day {
			w.Errorf("the pin was renewed %v ago, although its messages have expired", age)
		}
		next.well()
	})
}

func TestAParentThatCannotBePinned(t *testing.T) {
	const parent = "0000000000000007"
	for name, tc := range map[string]struct {
		fails    func(op buckettest.Op, key string) bool
		reason   string
		warnings int
	}{
		"a drill that can only read": {func(op buckettest.Op, _ string) bool { return op == buckettest.Put }, "ARCHIVE_DENIED", 0},
		"only the parent is read-only": {func(op buckettest.Op, key string) bool {
			return op == buckettest.Put && strings.Contains(key, parent+"/")
		}, "", 1},
		"the parent cannot be read": {func(_ buckettest.Op, key string) bool {
			return strings.Contains(key, parent+"/")
		}, "ARCHIVE_PARENT_FAILS", 0},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				m, _ := w.restoredMaster()
				w.bucket.FailWith(bucket.ErrDenied)
				w.bucket.SetFunc(func(op buckettest.Op, key string) (f buckettest.Fault) {
					if tc.fails(op, key) {
						f = buckettest.Failing
					}
					return f
				})
				m.start()
				elapse(time.Hour)
				if f := m.Status().GetFailure(); f.GetReason() != tc.reason || m.lines("cannot be pinned") != tc.warnings {
					w.Errorf("%v\n%s", f, m.logged.String())
				}
			})
		})
	}
}
