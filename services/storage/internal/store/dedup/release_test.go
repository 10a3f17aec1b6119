package dedup

import (
	"path/filepath"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

// TestReleasedWindow opens a release's log and its files of the windows a minute after they were written. The log
// begins with two messages of a topic with a window, one with a key and one without, whose repeats are dropped.
func TestReleasedWindow(t *testing.T) {
	t.Parallel()
	release.Each(t, 4, func(t *testing.T, from release.Release) {
		stored := release.Stored[storagev1.StoredMessage](t, from, "storage", "transactions-message")
		r := &rig{
			t: t, fs: vfs.OS(), root: filepath.Join(from.Folders(t, "storage"), "transactions", "master"),
			now:     time.UnixMilli(stored[len(stored)-1].GetStoreTimestamp()).Add(time.Minute),
			windows: &Windows{ByTopic: map[string]time.Duration{"Later": time.Hour}},
			memory:  MinMemory, tune: func(*Filter) {},
		}
		var err error
		r.log, _, err = commitlog.Open(r.fs, r.root, commitlog.Options{FileSize: 8 << 10, BootID: "b"})
		r.must(err)
		r.open()
		t.Cleanup(func() { r.Close(); _ = r.log.Close(true) })
		r.stop()
		for _, first := range stored[:2] {
			m := first.GetMessage()
			repeat := message{
				topic: m.GetTopic(), body: string(m.GetBody()), tag: m.GetTag(),
				id: m.GetProperties()[record.PropertyUniqueKey], key: m.GetProperties()[rocketmq.PropertyDedupKey],
			}
			if offsets, again := r.put(try{messages: []message{repeat}}); again[0] || offsets[0] != first.GetOffset() {
				t.Errorf("the repeat of %v has the offset %d", first, offsets[0])
			}
		}
	})
}
