package store_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// The queue of an archivedRig has 12 messages with alternating tags. The first 8 have left the log.
const inQueue, firstLocal, perBlock = 12, 8, 4

// archivedRig is a store, and its archive.
type archivedRig struct {
	*store.Store
	t       *testing.T
	records []store.Record // by queue offset
	// These change only while no call runs.
	absent         map[int64]bool
	down, damaged  bool
	mu             sync.Mutex
	loading        bool
	changed        chan struct{}
	reads, expired int64
}

type cutLog struct{ retained }

func (l *cutLog) FirstOffset() int64 { return l.first }

func withArchive(t *testing.T, test func(*testing.T, *archivedRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r, a := newRig(t, store.Options{}, newSlaves(0)), &archivedRig{t: t, changed: make(chan struct{})}
		defer r.log.Close(true)
		for i := range inQueue {
			m := msg(strconv.Itoa(i))
			m.Properties = record.AppendProperty(nil, record.PropertyTags, []string{"even", "odd"}[i%2])
			if _, err := r.Put(t.Context(), m, byStore); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Second)
		}
		r.show(t)
		all, err := r.Get(t.Context(), get(0))
		if a.records = all.Records; err != nil || len(a.records) != inQueue {
			t.Fatalf("%d records, %v", len(a.records), err)
		}
		log := &cutLog{retained{r.log, a.records[firstLocal].Offset}}
		if a.Store, err = store.New(store.Options{}, log, r.slaves, r.queues, topics.NewStatic(4, nil), r.guard); err != nil {
			t.Fatal(err)
		}
		a.SetArchive(fakeArchive{a})
		test(t, a)
	})
}

type fakeArchive struct{ *archivedRig }

func (a fakeArchive) First(string, int32) (int64, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.expired, !a.loading
}

func (a fakeArchive) Changed() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.changed
}

func (a *archivedRig) set(loading bool, expired int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.changed)
	a.loading, a.expired, a.changed = loading, expired, make(chan struct{})
}

func (a fakeArchive) Read(_ context.Context, _ string, _ int32, at int64) (store.Archived, error) {
	a.reads++
	for at = max(at, a.expired); a.absent[at]; {
		at++
	}
	switch {
	case a.down || a.loading:
		return store.Archived{}, store.ErrArchiveUnavailable
	case a.damaged:
		return store.Archived{First: at}, store.ErrArchiveDamaged
	case at >= firstLocal:
		return store.Archived{First: store.NotArchived}, nil
	}
	block := store.Archived{First: at}
	for ; !a.absent[at] && at/perBlock == block.First/perBlock; at++ {
		block.Records = append(block.Records, a.records[at].Bytes)
	}
	return block, nil
}

func (a fakeArchive) Record(_ context.Context, offset int64) ([]byte, error) {
	switch i := slices.IndexFunc(a.records, func(r store.Record) bool { return r.Offset == offset }); {
	case a.down:
		return nil, store.ErrArchiveUnavailable
	case i < 0:
		return nil, store.ErrNoRecord
	case int64(i) >= a.expired:
		return a.records[i].Bytes, nil
	}
	return nil, nil
}

func (a fakeArchive) SearchByTime(_ context.Context, _ string, _ int32, storeTime int64) (int64, error) {
	if a.down {
		return 0, store.ErrArchiveUnavailable
	}
	for at := a.expired; at < firstLocal; at++ {
		if a.storedAt(at) >= storeTime {
			return at, nil
		}
	}
	return store.NotArchived, nil
}

func (a fakeArchive) FirstAfterLogOffset(_ context.Context, _ string, _ int32, offset int64) (int64, error) {
	if a.damaged || a.loading {
		return 0, store.ErrArchiveUnavailable
	}
	for at := a.expired; at < firstLocal; at++ {
		if a.records[at].Offset >= offset {
			return at, nil
		}
	}
	return store.NotArchived, nil
}

func (a *archivedRig) storedAt(at int64) int64 { return a.records[at].View.StoreTimestamp }

// expect reads, and checks the status, the first and the next offset, and the messages.
func (a *archivedRig) expect(g *store.Get, status store.GetStatus, first, next int64, want ...int64) store.GetResult {
	a.t.Helper()
	r, err := a.Get(a.t.Context(), g)
	var got []int64
	for _, rec := range r.Records {
		at := rec.View.QueueOffset
		if got = append(got, at); string(rec.View.Body) != strconv.Itoa(int(at)) || rec.Offset != a.records[at].Offset {
			a.t.Errorf("the record at %d is %+v", at, rec)
		}
	}
	if err != nil || r.Status != status || r.Min != first || r.Next != next || !slices.Equal(got, want) {
		a.t.Errorf("from %d: status %d, min %d, next %d, offsets %v, %v; want %d, %d, %d, %v",
			g.QueueOffset, r.Status, r.Min, r.Next, got, err, status, first, next, want)
	}
	return r
}

func TestReadsGoFromTheArchiveIntoTheLog(t *testing.T) {
	withArchive(t, func(t *testing.T, a *archivedRig) {
		a.set(false, 1)
		a.expect(get(0), store.OffsetTooSmall, 1, 1)
		first := a.expect(get(1), store.Found, 1, 4, 1, 2, 3)
		clear(first.Records[0].Bytes) // a reader may patch its copy
		a.expect(get(4), store.Found, 1, 8, 4, 5, 6, 7)
		a.expect(get(8), store.Found, 1, 12, 8, 9, 10, 11)
		g := get(1)
		g.MaxMessages = 2
		a.expect(g, store.Found, 1, 3, 1, 2)
		g.MaxBytes = 1
		a.expect(g, store.Found, 1, 2, 1)
		g = get(4)
		g.Filter, _ = record.ParseTagFilter("odd")
		a.expect(g, store.Found, 1, 8, 5, 7)
		g.Filter, _ = record.ParseTagFilter("other")
		a.expect(g, store.NoMatchedMessage, 1, 8)
		g = get(4)
		g.MaxBytes, g.MaxFirstBytes = 1, 1
		if _, err := a.Get(t.Context(), g); !errors.Is(err, store.ErrTooLargeForReply) {
			t.Errorf("a record that is too large gives %v", err)
		}
		g.MaxFirstBytes, g.ReservedBytes = 1<<20, 1
		if got, err := a.Get(t.Context(), g); err != nil || len(got.Records) != 0 || got.NeededBytes == 0 || got.Next != 4 {
			t.Errorf("a record beyond the reservation gives %+v, %v", got, err)
		}
	})
}

func TestAReaderWaitsForTheArchiveAndSkipsNothing(t *testing.T) {
	withArchive(t, func(t *testing.T, a *archivedRig) {
		a.set(true, 2)
		a.expect(get(0), store.ArchivePending, 0, 0)
		a.expect(get(8), store.Found, 0, 12, 8, 9, 10, 11)
		a.set(false, 2)
		a.down, a.reads = true, 0
		g, began := get(2), time.Now()
		g.ArchiveWait = time.Second
		a.expect(g, store.ArchivePending, 2, 2)
		if took := time.Since(began); took != time.Second || a.reads > 21 {
			t.Errorf("the read took %v and asked %d times", took, a.reads)
		}
	})
}

func TestAGapLeavesTheFirstOffsetAsItIs(t *testing.T) {
	withArchive(t, func(t *testing.T, a *archivedRig) {
		a.absent = map[int64]bool{2: true, 3: true, 4: true, 7: true}
		a.expect(get(0), store.Found, 0, 2, 0, 1)
		if !a.expect(get(2), store.NoMatchedMessage, 0, 5).Gap || !a.expect(get(7), store.NoMatchedMessage, 0, 8).Gap {
			t.Error("a gap looks like messages that a filter has passed over")
		}
	})
}

func TestDamageInTheArchiveFailsTheReadThatMeetsIt(t *testing.T) {
	withArchive(t, func(t *testing.T, a *archivedRig) {
		a.records[2].View.Body[0]++
		a.expect(get(0), store.Found, 0, 2, 0, 1)
		_, inRecord := a.Get(t.Context(), get(2))
		_, byOffset := a.AwaitByOffset(t.Context(), a.records[2].Offset, 0)
		a.expect(get(3), store.Found, 0, 4, 3)
		a.damaged = true
		_, inBlock := a.Get(t.Context(), get(4))
		for _, err := range []error{inRecord, byOffset, inBlock} {
			if !errors.Is(err, store.ErrDamaged) {
				t.Errorf("got %v", err)
			}
		}
	})
}

func TestAnArchivedRecordIsFoundByItsOffset(t *testing.T) {
	withArchive(t, func(t *testing.T, a *archivedRig) {
		a.set(false, 1)
		at := a.records[1].Offset
		r, err := a.AwaitByOffset(t.Context(), at, 0)
		if err != nil || string(r.View.Body) != "1" || a.CheckQueued(&r) != nil {
			t.Errorf("got %+v, %v", r, err)
		}
		if _, err := a.GetByOffset(at, 0); !errors.Is(err, commitlog.ErrOutOfRange) {
			t.Errorf("the read that delivers waiting messages gives %v", err)
		}
		if _, err := a.AwaitByOffset(t.Context(), a.records[0].Offset, 0); !errors.Is(err, commitlog.ErrOutOfRange) {
			t.Errorf("an expired record gives %v", err)
		}
		if head, err := a.AwaitHead(t.Context(), "T", 0, 1, nil); err != nil || head.StoreTimestamp != a.storedAt(1) {
			t.Errorf("the head is %+v, %v", head, err)
		}
		a.down = true
		if _, err := a.AwaitByOffset(t.Context(), at, 0); !errors.Is(err, store.ErrArchiveUnavailable) {
			t.Errorf("a bucket that is down gives %v", err)
		}
	})
}

func TestOnlyASearchBeforeTheLogNeedsTheArchive(t *testing.T) {
	withArchive(t, func(t *testing.T, a *archivedRig) {
		for want := range int64(inQueue) {
			if got, _, err := a.SearchWithArchive(t.Context(), "T", 0, a.storedAt(want)); err != nil || got != want {
				t.Errorf("found %d, %v; want %d", got, err, want)
			}
		}
		a.down = true
		for at, want := range map[int64]int64{a.storedAt(9): 9, math.MaxInt64: inQueue} {
			if got, _, err := a.SearchWithArchive(t.Context(), "T", 0, at); err != nil || got != want {
				t.Errorf("without the bucket: found %d, %v; want %d", got, err, want)
			}
		}
		if got, _, err := a.SearchWithArchive(t.Context(), "T", 0, 0); !errors.Is(err, store.ErrArchiveUnavailable) {
			t.Errorf("without the bucket: found %d, %v", got, err)
		}
	})
}

func TestTheEndBelowAnOffsetMayLieInTheArchive(t *testing.T) {
	withArchive(t, func(t *testing.T, a *archivedRig) {
		endBelow := func(at, want int64, unknown bool) {
			t.Helper()
			queues, err := a.ListQueues("T", store.QueueInfo{}, a.records[at].Offset, 1)
			a.CountArchivedBeyond(t.Context(), queues, a.records[at].Offset)
			if err != nil || queues[0].Max-queues[0].ArchivedBeyond != want || queues[0].ArchiveUnknown != unknown {
				t.Errorf("below message %d: %+v, %v; want the end %d", at, queues, err, want)
			}
		}
		for at := int64(1); at < inQueue; at++ {
			endBelow(at, at, false)
		}
		a.set(false, 4)
		endBelow(2, 4, false)
		a.damaged = true
		endBelow(6, 0, true)
		endBelow(firstLocal, firstLocal, false)
	})
}

func TestAWatchShowsWhereTheArchiveBegins(t *testing.T) {
	withArchive(t, func(t *testing.T, a *archivedRig) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		a.set(true, 0)
		plain, withLite := make(chan []store.QueueInfo, 1), make(chan []store.QueueInfo, 1)
		go func() { _ = a.WatchQueues(ctx, nil, func(qs []store.QueueInfo) error { plain <- qs; return nil }) }()
		go func() {
			_ = a.WatchWithLite(ctx, func(qs []store.QueueInfo, _ int64) error { withLite <- qs; return nil })
		}()
		for i, archived := range []int64{8, 6, 4} {
			want := []store.QueueInfo{{Topic: "T", Min: firstLocal, Max: inQueue, Archived: archived, ArchiveUnknown: i == 0}}
			listed, _ := a.ListQueues("T", store.QueueInfo{}, 0, 10)
			for _, got := range [][]store.QueueInfo{<-plain, <-withLite, listed} {
				for i := range got {
					got[i].ShownMax = 0 // Only a watch has it.
				}
				if !slices.Equal(got, want) {
					t.Errorf("got %+v, want %+v", got, want)
				}
			}
			synctest.Wait()
			a.set(false, firstLocal-archived+2)
		}
	})
}
