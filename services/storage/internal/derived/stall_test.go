package derived_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// halves is a log of half messages with the index of what waits.
type halves struct {
	t     *testing.T
	log   *fakeLog
	fsys  *memfs.FS
	index *waiting.Index
	feed  *derived.Feed
	stop  func()
	count int
}

func newHalves(t *testing.T) *halves {
	h := &halves{t: t, log: newLog(1<<20, 0), fsys: newFS(t)}
	check(t, durable.MkdirAll(h.fsys, "/s/tandem"))
	h.index = waitingIndex(h.fsys)
	d := newDispatcher(t, h.log, memQueues(t))
	h.feed = d.Add("waiting", h.index, derived.AtOnce)
	h.stop = runUntilStop(t, d)
	return h
}

func waitingIndex(fsys vfs.FS) *waiting.Index {
	return waiting.New(fsys, "/s", waiting.Options{Start: func() int64 { return 0 }, Log: slog.New(slog.DiscardHandler)})
}

// put adds a half message, and fails unless a reader of the index finds it.
func (h *halves) put() error {
	h.log.put(msg{topic: rocketmq.TopicTransactionHalf, at: int64(h.count), body: 1 + h.count})
	h.count++
	h.log.show()
	return h.feed.Read(h.t.Context(), func() error {
		found := 0
		err := h.index.Table().Each(waiting.Halves, func(waiting.Entry) bool { found++; return true })
		if err == nil && found != h.count {
			err = fmt.Errorf("%d of %d half messages are in the index", found, h.count)
		}
		return err
	})
}

// saved fails the test unless the index, after a power loss, goes on at the end of the log.
func (h *halves) saved() {
	h.t.Helper()
	left := waitingIndex(h.fsys.CrashClone(memfs.OnlySynced))
	at, err := left.Resume(h.t.Context(), derived.Records{Viewer: h.log, End: h.log.end})
	if err != nil || at != h.log.end() {
		h.t.Errorf("the index goes on at %d of %d: %v", at, h.log.end(), err)
	}
}

// TestWhatWaitsIsReadWhileItsIndexIsSynced: deliveries and outcomes of transactions need the index.
func TestWhatWaitsIsReadWhileItsIndexIsSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHalves(t)
		defer h.stop()
		hang := testkit.HangSyncs(t, h.fsys)
		for range 4 {
			hang.Meanwhile("a reader of the index", h.put)
			backoff.Sleep(t.Context(), time.Minute) // of the bubble: a flush is due
		}
		hang.Await()
		hang.End()
		backoff.Sleep(t.Context(), time.Minute)
		h.saved()
	})
}

func TestAFlushOfWhatWaitsIsRepeatedAfterAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHalves(t)
		defer h.stop()
		h.fsys.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindWrite && strings.Contains(op.Name, "snapshot") {
				return memfs.FailBefore(vfs.ErrNoSpace)
			}
			return memfs.Proceed
		})
		for range 2 {
			check(t, h.put())
			backoff.Sleep(t.Context(), time.Minute)
		}
		h.fsys.SetHook(nil)
		backoff.Sleep(t.Context(), time.Minute)
		h.saved()
	})
}
