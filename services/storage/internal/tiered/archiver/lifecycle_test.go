package archiver

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/object"
)

func (w *world) keys() []string { return slices.Collect(maps.Keys(w.bucket.Objects())) }

// wellWithNotes demands a good status without gaps, and with notes for exactly these reasons.
func (n *node) wellWithNotes(reasons ...string) {
	n.w.Helper()
	var got []string
	st := n.well()
	for _, note := range st.GetNotes() {
		got = append(got, note.GetReason())
	}
	if !slices.Equal(got, reasons) || len(st.GetGaps()) > 0 {
		n.w.Fatalf("the status is %v, want notes for %v", st, reasons)
	}
}

func TestColdObjectsStopNoUpload(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(3 * perFile).start()
		m.retain(fileSize, false) // No point shows yet that this file was archived.
		m.stop()
		mark := archive.Name{Kind: archive.KindMark, Epoch: m.history.Last().Key(), Time: nowMillis()}
		_, _, _ = w.objects.Write(w.Context(), mark, object.EncodeMark(w.all(archive.KindPoint)))
		w.bucket.Refuse(buckettest.Get, bucket.ErrCold, w.keys()...)
		m.promote().put(perFile + 1).start()
		elapse(time.Minute)
		m.wellWithNotes("ARCHIVE_COLD")
		if first, indexes := m.retain(3*fileSize, false), w.all(archive.KindIndex); first != 3*fileSize || len(indexes) != 4 {
			w.Errorf("files are removed before %d, and there are %d indexes", first, len(indexes))
		}
		elapse(time.Minute)
		w.restores(m, 3*fileSize)
	})
}

func TestAMasterCopiesItsColdEpochOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().start()
		w.bucket.Refuse(buckettest.Get, bucket.ErrCold, w.keys()...)
		for range 3 {
			m.put(1)
			elapse(2 * time.Minute)
		}
		m.wellWithNotes("ARCHIVE_COLD")
		if w.restores(m, 0); len(w.all(archive.KindEpoch)) != 2 {
			w.Errorf("the epoch objects are %v", w.all(archive.KindEpoch))
		}
	})
}

func TestExpiryPassesColdAndLockedObjects(t *testing.T) {
	for op, refusal := range map[buckettest.Op]*errdefs.Error{
		buckettest.Get: bucket.ErrCold, buckettest.Delete: bucket.ErrLocked,
	} {
		t.Run(refusal.Reason, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.options.UploadInterval, w.options.RestoreWindow, w.options.Retention = 10*time.Minute, day, time.Hour
				m := w.newMaster().put(perFile).start()
				pack, index := w.all(archive.KindPack)[0], w.all(archive.KindIndex)[0]
				w.bucket.Refuse(op, refusal, w.objects.Key(pack), w.objects.Key(index))
				m.live(9)
				m.wellWithNotes(refusal.Reason)
				packs := w.all(archive.KindPack)
				if i := slices.Index(packs, pack); i < 0 || oldest(slices.Delete(packs, i, i+1)) < 2*fileSize {
					w.Errorf("only the first of the old packs must stay: %v", w.all(archive.KindPack))
				}
				w.bucket.Set(buckettest.None)
				m.live(3)
				if m.wellWithNotes(); slices.Contains(w.all(archive.KindPack), pack) {
					w.Error("the pack does not expire afterwards")
				}
			})
		})
	}
}

func TestAColdPointStopsNoPointOfAMasterWithOlderFiles(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(2 * perFile).start()
		next := m.copy(m.end())
		m.retain(fileSize, false)
		elapse(time.Minute)
		m.stop()
		var points []string
		for _, n := range w.all(archive.KindPoint) {
			points = append(points, w.objects.Key(n))
		}
		w.bucket.Refuse(buckettest.Get, bucket.ErrCold, points...)
		next.promote().put(1).start()
		elapse(time.Minute)
		w.restores(next, fileSize)
	})
}

func TestAnOldColdMarkStopsNoHistoryWithoutAPoint(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(1)
		w.objects.Write(w.Context(), archive.Name{Kind: archive.KindMark, Epoch: m.history.Last().Key(), Time: nowMillis()}, nil)
		elapse(30 * day)
		w.bucket.Refuse(buckettest.Get, bucket.ErrCold, w.keys()...)
		m.start()
		elapse(time.Minute)
		w.restores(m, 0)
	})
}

func TestAnEmptiedArchiveIsCountedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(perFile + 1).start()
		elapse(time.Minute)
		for _, key := range w.keys() {
			_ = w.bucket.Delete(w.Context(), key)
		}
		elapse(2 * idleMasterCheckIntervals * interval)
		if got := m.well().GetSizeBytes(); got != w.size() {
			w.Errorf("the status shows %d bytes, and the bucket has %d", got, w.size())
		}
	})
}
