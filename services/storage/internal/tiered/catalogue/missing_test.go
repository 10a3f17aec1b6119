package catalogue

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

// empty deletes all objects, and returns them.
func (w *world) empty() map[string][]byte {
	objects := w.bucket.Objects()
	for key := range objects {
		w.must(w.bucket.Delete(w.t.Context(), key))
	}
	w.change(func() { w.had.To = w.first })
	return objects
}

// skipsNothing checks that a reader gets the first message of each file, or waits for it.
func (w *world) skipsNothing(q queueKey) {
	w.t.Helper()
	kept := w.archived(q)
	if first, known := w.First(q.topic, q.id); known && first > kept[0].offset {
		w.t.Fatalf("the queue begins at %d, want %d", first, kept[0].offset)
	}
	for file := kept[0].at / w.fileSize; file < w.first/w.fileSize; file++ {
		want := w.firstIn(q, file).offset
		if got, err := w.read(q, want); err == nil && got.First != want {
			w.t.Fatalf("a read at %d goes on at %d", want, got.First)
		}
	}
}

func TestObjectsMayComeBackInAnyOrder(t *testing.T) {
	for seed := range uint64(6) {
		inWorld(t, func(t *testing.T, w *world) {
			w.stop()
			w.expire(slices.Concat(w.packsOf("a", 0), w.packsOf("b", 0), w.list(archive.KindIndex)[:1]))
			w.expired("a", 0)
			w.point(w.end())
			objects := w.empty()
			if seed%2 == 0 {
				w.must(w.fs.RemoveAll(folder))
			}
			w.start().RequestFullSweep()
			w.wantFailure("ARCHIVE_OBJECT_MISSING")
			keys := slices.Sorted(maps.Keys(objects))
			for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(keys)) {
				w.skipsNothing(qa)
				w.must(w.bucket.Put(t.Context(), keys[i], objects[keys[i]]))
				pass(5 * time.Second)
			}
			pass(maxSearchPause)
			w.wantFailure("")
			w.verify(qa)
		})
	}
}

func TestAMissingPastHoldsNoLaterMessageAndEndsWithAGap(t *testing.T) {
	for _, rebuilt := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.stop()
			w.empty()
			lost := archive.Range{To: w.first}
			if rebuilt {
				w.must(w.fs.RemoveAll(folder))
			}
			w.start().fill(1, 100, qa)
			w.remove(w.end())
			if missing, _, err := w.MissingRanges(t.Context()); err != nil || !slices.Equal(missing, []archive.Range{lost}) {
				t.Fatalf("%v is missing: %v", missing, err)
			}
			w.waits(qa, 0)
			_, err := w.read(qa, w.firstIn(qa, 10).offset)
			w.must(err)

			w.write(archive.PartsOf(w.history, archive.KindGap, lost, 1)[0], nil)
			w.each(func(m *message) { m.gone = m.at < lost.To })
			pass(maxSearchPause)
			w.wantFailure("")
			w.verify(qa)
		})
	}
}

func TestAMendedSegmentReplacesTheDamagedOne(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		from := w.end()
		magic := w.put(qa, 100, false).at + 5
		w.log[magic] ^= 1
		w.fill(1, 100, qa)
		w.remove(w.end()).start()
		pass(time.Minute)
		w.wantFailure("")
		w.log[magic] ^= 1
		w.pack(from, w.end())
		pass(quietTime)
		w.verify(qa)
	})
}

func TestTheMendOfAFilesLastRecordIsNoticed(t *testing.T) {
	for name, place := range map[string]int64{"size": 3, "magic": 5, "body": 100} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				from := w.end()
				w.put(qa, 100, false)
				damaged := w.put(qa, 100, false).at + place
				w.log[damaged] ^= 1
				w.endFile()
				w.pack(from, w.end())
				w.remove(w.end()).start()
				pass(time.Minute)
				w.log[damaged] ^= 1
				w.pack(from, w.end())
				pass(quietTime)
				w.verify(qa)
				if w.view.Load().hasDamagedRecords {
					t.Error("a filler counts as damage")
				}
			})
		})
	}
}

func TestAParentThatNeverAnsweredIsGivenUpWithoutARestart(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.stop()
		w.must(w.fs.RemoveAll(folder))
		away, log := buckettest.New(), remote.Log{ID: 7}
		away.Set(buckettest.Failing)
		w.parents = []SourceArchive{{
			Range: archive.Range{To: w.fileSize}, LogIdentity: log, Archive: remote.New(away, log), History: w.history,
		}}
		w.start().waits(qa, 0)
		w.change(func() { w.parents = nil })
		pass(time.Minute)
		w.verify(qa)
	})
}

func TestASlowLookDoesNotHideObjectsThatReturnSoon(t *testing.T) {
	for _, c := range []struct{ missingFor, searchTook, want time.Duration }{
		{0, 0, time.Second},
		{80 * time.Second, 30 * time.Second, 10 * time.Second},
		{time.Hour, time.Second, time.Minute},
		{time.Hour, 30 * time.Second, 5 * time.Minute},
		{24 * time.Hour, time.Hour, quietTime},
	} {
		if got := missingSearchPause(c.missingFor, c.searchTook); got != c.want {
			t.Errorf("the pause is %v for %+v", got, c)
		}
	}
}
