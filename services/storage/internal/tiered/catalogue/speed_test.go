package catalogue

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const latency = 50 * time.Millisecond

func queuesOf(n int) (queues []queueKey) {
	for i := range n {
		queues = append(queues, queueKey{fmt.Sprint("topic-", i/4), int32(i % 4)})
	}
	return queues
}

// consume reads a queue from 0 as the store does, a few messages at a time. It returns the bytes.
func (w *world) consume(ctx context.Context, q queueKey, batch int, pause time.Duration) (size int64) {
	for offset, end := 0, len(w.present(q)); offset < end; pass(pause) {
		got, err := w.Read(ctx, q.topic, q.id, int64(offset))
		waits := pause > 0 && errors.Is(err, store.ErrArchiveUnavailable)
		if !waits && (err != nil || got.First != int64(offset)) {
			w.t.Errorf("%v at %d has %d: %v", q, offset, got.First, err)
			return size
		}
		for _, data := range got.Records[:min(batch, len(got.Records))] {
			offset, size = offset+1, size+int64(len(data))
		}
	}
	return size
}

// The blocks have a 64th of their size with parts of 32 MiB, so the requests are the same and the bytes count 64 times.
func TestOneQueueOfAHundredIsReadQuickly(t *testing.T) {
	const scale = 64
	for _, partsInFile := range []int64{1, 32} {
		synctest.Test(t, func(t *testing.T) {
			w, queues := newWorld(t, partsInFile*32<<20/scale, 32<<20/scale), queuesOf(100)
			w.pageSize = pageSize
			w.start().fill(64/partsInFile, 2500, queues...)
			w.remove(w.end()).bucket.delay.Store(int64(latency))
			began, before := time.Now(), w.bucket.Fetched()
			size := w.consume(t.Context(), queues[7], 1, 0)
			rate, fetched := float64(size*scale)/time.Since(began).Seconds()/1e6, w.bucket.Fetched()-before
			t.Logf("%d parts in a file: %.0f MB/s, %d bytes fetched for %d", partsInFile, rate, fetched, size)
			// The indexes are not smaller here, so they weigh 64 times as much.
			if rate < 20 || fetched > 2*size {
				t.Fail()
			}
		})
	}
}

func TestMoreReadersThanFitAllAdvance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := int64(1024)
		if testing.Short() {
			n = 128
		}
		w, queues := newWorld(t, n<<10, int(n<<10)), queuesOf(int(n))
		w.room = n * 100 // It holds a fifteenth of their blocks.
		w.start().fill(3, 250, queues...)
		w.remove(w.end()).bucket.delay.Store(int64(latency))
		var readers sync.WaitGroup
		var size atomic.Int64
		for _, q := range queues {
			readers.Go(func() { size.Add(w.consume(watermark.NoWait, q, 2, time.Second)) })
		}
		pass(10 * time.Second)
		if used := w.blockCache.size(); used > w.room {
			t.Errorf("the cache has %d bytes", used)
		}
		readers.Wait()
		if fetched := w.fetchedBytes.Load(); fetched > size.Load()*3/2 {
			t.Errorf("%d bytes were fetched for %d", fetched, size.Load())
		}
	})
}

func TestAFrozenFetchIsSharedOutlivesItsCallsAndHoldsUpNoOtherQueue(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		frozen := w.packsOf("a", 0)[0].String()
		w.bucket.SetFunc(func(_ buckettest.Op, key string) buckettest.Fault {
			if strings.HasSuffix(key, frozen) {
				return buckettest.Frozen
			}
			return buckettest.None
		})
		before := w.bucket.Requests()
		for offset := range int64(3) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := w.Read(ctx, "a", 0, offset); !errors.Is(err, store.ErrArchiveUnavailable) {
				t.Error(err)
			}
			cancel()
		}
		if n := w.bucket.Requests() - before; n != 2 {
			t.Errorf("%d requests for an index and a block", n)
		}
		w.verify(qb)
		w.bucket.Set(buckettest.None)
		synctest.Wait()
		if got, err := w.Read(watermark.NoWait, "a", 0, 0); err != nil || len(got.Records) == 0 {
			t.Errorf("%d records: %v", len(got.Records), err)
		}
	})
}

// BenchmarkAStartAfterAYear loads the catalogue of 80,000 segments of 1 GiB with 100 queues from a disk. It reports the
// time until the first offsets are known, for which no start waits.
func BenchmarkAStartAfterAYear(b *testing.B) {
	const segments = 80_000
	w, queues := newWorld(b, 1<<30, 0), queuesOf(100)
	w.fs, w.folder, w.pageSize = vfs.OS(), b.TempDir(), pageSize
	w.launch()
	w.stop()
	k := &indexer{Catalogue: w.Catalogue, epochHistory: w.history, currentView: &view{sources: make([]SourceArchive, 1)}}
	pages := &viewBuilder{indexer: k, nextView: &view{extentPositions: map[queueKey]int{}}}
	for i, n := range w.names(archive.KindIndex, 0, segments<<30) {
		s, first := segment{Piece: archive.Piece{Range: n.Range, Object: n}, indexSize: 80_000, packCount: 32}, int64(i)*10_000
		var runs []queueRun
		for j, q := range queues {
			r := blockRun{n.From + int64(j)<<10, first, first + 10_000, n.Time + int64(j), 1 << 35, 32, 0}
			runs = append(runs, queueRun{q, r})
		}
		s.setRuns(runs)
		w.must(pages.add([]segment{s}))
	}
	w.must(pages.flushPage())
	k.recordSweepTime(time.Now())
	w.first = segments << 30
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	var disk float64
	for _, p := range pages.nextView.pages {
		disk += float64(p.fileSize)
	}
	before := heap()
	for b.Loop() {
		w.launch()
		for changed := w.Changed(); w.viewIfIndexedTo(w.first) == nil; changed = w.Changed() {
			<-changed
		}
	}
	b.ReportMetric(heap()-before, "heap-B")
	b.ReportMetric(disk/1e6, "disk-MB")
	b.ReportMetric(float64(w.bucket.Requests()), "requests")
}
