package store_test

import (
	"bytes"
	"context"
	"errors"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const coldFileSize = 8 << 20

var oldBody = bytes.Repeat([]byte("x"), 1000)

// coldRig returns a store whose first file is not in memory. It has count messages of topic T, in turn in four queues, and
// behind each one gap bytes of another topic.
func coldRig(t *testing.T, count, gap int) (*rig, *testkit.ColdDisk) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	r := &rig{fs: memfs.New(), slaves: newSlaves(0), guard: &guard{}}
	open := func(fsys vfs.FS) {
		var err error
		r.log, _, err = commitlog.Open(fsys, "data", commitlog.Options{FileSize: coldFileSize, BootID: "b"})
		must(err)
		r.Store, err = store.New(store.Options{}, r.log, r.slaves, r.queues, topics.NewStatic(4, nil), r.guard)
		must(err)
	}
	var err error
	r.queues, err = queue.Open(r.fs, "data", queue.Options{})
	must(err)
	open(r.fs)
	must(r.BeginEpoch(0, 0))
	r.disp, err = derived.New(derived.Options{}, r.log, r.queues)
	must(err)
	other := &store.Message{Topic: "busy", Body: make([]byte, gap)}
	for i := range count {
		_, err = r.Put(t.Context(), &store.Message{Topic: "T", QueueID: int32(i % 4), Body: oldBody}, byStore)
		if err == nil && gap > 0 {
			_, err = r.Put(t.Context(), other, byStore)
		}
		must(err)
	}
	for other.Body = make([]byte, 1<<20); r.log.End() < coldFileSize; { // a start reads the last file
		_, err = r.Put(t.Context(), other, byStore)
		must(err)
	}
	r.show(t)
	must(r.log.Close(true))
	disk := &testkit.ColdDisk{FS: r.fs, Name: "data/commitlog/00000000000000000000"}
	open(disk)
	t.Cleanup(func() { _ = r.log.Close(true) })
	r.log.SetReadable(r.log.End())
	disk.Counts()
	return r, disk
}

// read reads up to most messages of a queue, and returns how many were right.
func (r *rig) read(ctx context.Context, queueID int32, from int64, most int) (int, error) {
	g := get(from)
	g.QueueID, g.MaxMessages = queueID, most
	got, err := r.Get(ctx, g)
	right := 0
	for _, rec := range got.Records {
		if bytes.Equal(rec.View.Body, oldBody) {
			right++
		}
	}
	return right, err
}

func TestASparseReaderTakesOnlyItsPagesFromTheDisk(t *testing.T) {
	const count = 28
	r, disk := coldRig(t, count, 256<<10)
	for q := range int32(4) {
		if n, err := r.read(t.Context(), q, 0, 32); n != count/4 || err != nil {
			t.Fatalf("queue %d: %d messages, %v", q, n, err)
		}
	}
	if c := disk.Counts(); c.Requests != count || c.Bytes > count*2*vfs.CacheBlock || c.Unasked > 0 {
		t.Errorf("for %d messages of 1 KB the disk has counted %+v", count, c)
	}
}

func TestASequentialReaderGetsLargeReadsAndThenAsksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // no time passes, so nothing is forgotten
		const count, pulls = 4096, 4096 / 32
		r, disk := coldRig(t, count, 0)
		drain := func() testkit.ColdCounts {
			for i := range pulls {
				if n, err := r.read(t.Context(), int32(i%4), int64(i/4*32), 32); n != 32 || err != nil {
					t.Fatalf("pull %d: %d messages, %v", i, n, err)
				}
			}
			return disk.Counts()
		}
		// The messages take 4.5 MiB. Without read-ahead, each fourth pull would make a request.
		if c := drain(); c.Requests > pulls/8 || c.Bytes < 6<<20 || c.Bytes > 7<<20 || c.Unasked > 0 {
			t.Errorf("cold: %+v", c)
		}
		if c := drain(); c != (testkit.ColdCounts{}) {
			t.Errorf("warm: %+v", c)
		}
	})
}

func TestColdReadersAreBoundedAndHoldUpNoOtherRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readers = 40
		r, disk := coldRig(t, 1+readers, 128<<10)
		if n, err := r.read(t.Context(), 0, 0, 1); n != 1 || err != nil {
			t.Fatal(n, err)
		}
		disk.Counts()
		var waiting atomic.Int64
		answer := make(chan struct{})
		disk.Waits = func() { waiting.Add(1); <-answer }
		var all sync.WaitGroup
		for i := 1; i < readers; i++ {
			all.Go(func() {
				if n, err := r.read(t.Context(), int32(i%4), int64(i/4), 1); n != 1 || err != nil {
					t.Errorf("reader %d: %d messages, %v", i, n, err)
				}
			})
		}
		synctest.Wait()
		if c, most := disk.Counts(), max(1, runtime.GOMAXPROCS(0)/2); c.Requests != 16 || waiting.Load() > int64(most) {
			t.Errorf("%d requests, and %d readers in system calls; want 16, and %d at most", c.Requests, waiting.Load(), most)
		}
		if n, err := r.read(t.Context(), 0, 0, 1); n != 1 || err != nil {
			t.Errorf("a warm read beside them: %d messages, %v", n, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 1)
		defer cancel()
		if _, err := r.read(ctx, 0, readers/4, 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a reader whose time ends in the queue: %v", err)
		}
		close(answer)
		all.Wait()
	})
}

// Replication, backups, scrubs and the indexes read by View.
func TestViewsTakeNoPageFault(t *testing.T) {
	r, disk := coldRig(t, 28, 256<<10)
	if _, ok := r.log.FileStartTime(0); !ok {
		t.Error("the first record has no store time")
	}
	found := 0
	for at := int64(0); at < coldFileSize; {
		rec, err := r.GetByOffset(at, 0)
		if err != nil {
			break
		}
		found, at = found+1, at+int64(len(rec.Bytes))
	}
	if c := disk.Counts(); found != 56 || c.Unasked > 0 {
		t.Errorf("%d records of 56; %+v", found, c)
	}
}

func TestAColdReadLetsASendFinishFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := coldRig(t, 8, 128<<10)
		if n, err := r.read(t.Context(), 0, 0, 1); n != 1 || err != nil {
			t.Fatal(n, err)
		}
		testkit.Must(t, r.BeginEpoch(r.log.End(), r.log.End()))
		if _, err := r.Put(t.Context(), msg("live"), byStore); err != nil {
			t.Fatal(err)
		}
		var read atomic.Int64
		go func() {
			n, _ := r.read(t.Context(), 0, 0, 1)
			read.Add(int64(n))
		}()
		synctest.Wait()
		before := read.Load()
		r.log.SetReadable(r.log.End())
		synctest.Wait()
		if before != 0 || read.Load() != 1 {
			t.Errorf("%d messages were read during the send, and %d in all; want 0 and 1", before, read.Load())
		}
	})
}

func TestTheEndsOfAQueueAreKnownWithoutTheDisk(t *testing.T) {
	r, disk := coldRig(t, 28, 256<<10)
	if at, q, err := r.SearchWithArchive(t.Context(), "T", 0, math.MaxInt64); at != 7 || q.Max != 7 || err != nil {
		t.Fatal(at, q, err)
	}
	if counts := disk.Counts(); counts != (testkit.ColdCounts{}) {
		t.Errorf("the disk was used: %+v", counts)
	}
}
