package store_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// evictedLog has none of its bytes in memory.
type evictedLog struct{ *commitlog.Log }

func (evictedLog) Cached(int64, int) bool { return false }

func (r *rig) putShown(t *testing.T) {
	t.Helper()
	if _, err := r.Put(t.Context(), msg("body"), byStore); err != nil {
		t.Fatal(err)
	}
	r.show(t)
}

func TestAReadAtOnceTakesOnlyWhatIsInMemory(t *testing.T) {
	r, g := newRig(t, store.Options{}, newSlaves(0)), get(1)
	for range 3 {
		r.putShown(t)
	}
	g.NonBlocking = true
	if got, err := r.Get(t.Context(), g); err != nil || len(got.Records) != 2 || got.Next != 3 || got.Max != 3 {
		t.Errorf("from memory: %+v, %v", got, err)
	}
	cold, err := store.New(store.Options{StoreHost: netip.MustParseAddrPort("10.1.2.3:10911")}, evictedLog{r.log},
		r.slaves, r.queues, topics.NewStatic(4, nil), r.guard)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cold.Get(t.Context(), g); !errors.Is(err, store.ErrWouldBlock) {
		t.Errorf("from the disk: %v", err)
	}
}

func TestAMutedQueueIsReportedWhenThatIsTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, store.Options{}, newSlaves(0))
		r.putShown(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		mutings, ends := make(chan store.Muting), make(chan int64, 8)
		go func() {
			_ = r.WatchQueues(ctx, mutings, func(all []store.QueueInfo) error { ends <- all[0].Max; return nil })
		}()
		mutings <- store.Muting{Topic: "T", Muted: true}
		for range 2 {
			synctest.Wait()
			r.putShown(t)
		}
		mutings <- store.Muting{Topic: "T"}
		if first, second := <-ends, <-ends; first != 1 || second != 3 {
			t.Errorf("the reported ends are %d and %d", first, second)
		}
	})
}
