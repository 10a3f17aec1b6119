package archiver

import (
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// withOldFile returns a master whose first file only the archive has. The window is three days.
func (w *world) withOldFile(keep time.Duration, days int) *node {
	w.options.UploadInterval, w.options.RestoreWindow, w.options.Retention = time.Hour, 3*day, keep
	m := w.newMaster().keep(map[string]int{"T": days}).put(2 * perFile).start()
	elapse(time.Hour)
	m.retain(fileSize, false)
	return m
}

func (w *world) hasFirstFile() bool { return oldest(w.all(archive.KindPack)) == 0 }

func TestAMistakeDeletesNothingWithinTheWindow(t *testing.T) {
	for name, tc := range map[string]struct {
		keep          time.Duration
		noted, raised int
		mistakes      []int
	}{
		"deleted and created again":   {time.Hour, 365, 365, []int{-1, 0}},
		"raised, and then deleted":    {time.Hour, 0, 365, []int{-1}},
		"set back to the default":     {time.Hour, 365, 365, []int{0}},
		"the default is made shorter": {365 * day, 0, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				m := w.withOldFile(tc.keep, tc.noted).keep(map[string]int{"T": tc.raised})
				elapse(7 * day)
				for _, days := range tc.mistakes {
					m.keep(map[string]int{"T": days})
					elapse(2 * time.Hour)
				}
				m.stop()
				w.options.Retention = time.Hour
				m = m.copy(m.end()).promote().start() // It knows the earlier tables only from the archive.
				if elapse(3 * day); !w.hasFirstFile() {
					w.Fatal("a restore to the time before the mistake lacks messages")
				}
				if elapse(2 * day); w.hasFirstFile() {
					w.Error("the messages outlast the window")
				}
				m.well()
			})
		})
	}
}

func TestAShortLivedTableIsFoundWithFewReads(t *testing.T) {
	inWorld(t, func(w *world) {
		w.options.Retention = time.Hour
		m := w.newMaster().start()
		for i := range 200 {
			if days, changes := map[int]int{70: 365, 71: 0}[i]; changes {
				m.keep(map[string]int{"T": days})
			}
			m.change(func() { m.starts++ })
			elapse(interval)
		}
		m.stop()
		s, points, before := m.makeNextSession(m.State()), w.all(archive.KindPoint), w.bucket.Requests(buckettest.Get)
		got := must(s.addWindowRetentions(w.Context(), m.retentions.Load(), archive.Contents{Names: points}, m.history))(w)
		if reads := w.bucket.Requests(buckettest.Get) - before; got.longerFormerMillis["T"] !=
			(365*day).Milliseconds() ||
			reads > 20 || len(points) < 200 {
			w.Errorf("%d reads of %d points have found %v", reads, len(points), got.longerFormerMillis)
		}
	})
}

func TestAClockThatIsAheadDoesNotShortenTheWindow(t *testing.T) {
	inWorld(t, func(w *world) {
		w.options.LatestPeerClock = func() time.Time { return time.Now().Add(-30 * day) }
		w.withOldFile(time.Hour, 0)
		if elapse(8 * day); !w.hasFirstFile() || oldest(w.all(archive.KindPoint)) != 0 {
			w.Error("the beginning of the window has expired")
		}
	})
}

func TestTheRecordHasWhatExpiredAndNotWhatWasLost(t *testing.T) {
	for name, days := range map[string]int{"expired": 0, "lost": 365} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				m := w.withOldFile(time.Hour, days)
				indexes := w.all(archive.KindIndex)
				index := indexes[slices.IndexFunc(indexes, func(n archive.Name) bool { return n.From == 0 })]
				pack := must(w.objects.ReadIndex(w.Context(), index))(w).Packs()[0]
				if elapse(day); name == "lost" {
					w.objects.Delete(w.Context(), pack.Name)
				}
				elapse(9 * day)
				m.stop()
				m = m.copy(m.end()).keep(map[string]int{"T": 365}).promote().start()
				elapse(4 * day)
				e, expired := must(w.objects.Expired(w.Context(), m.history))(w), name == "expired"
				_, lacks := e.Cover(m.history).Lacks(index.Range)
				if e.Explains(pack) != expired || lacks == expired || slices.Contains(w.all(archive.KindIndex), index) == expired {
					w.Errorf("the record is %+v, and the indexes are %v", e, w.all(archive.KindIndex))
				}
				if records := w.all(archive.KindExpired); len(records) > 4 {
					w.Errorf("old records stay: %v", records)
				}
			})
		})
	}
}

func TestAPackThatALongerRetentionSavesIsNotRecorded(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.withOldFile(time.Hour, 3)
		elapse(6*day + day/2) // The pack has just been marked.
		m.keep(map[string]int{"T": 365})
		elapse(2 * day)
		if e := must(w.objects.Expired(w.Context(), m.history))(w); len(e.Topics) > 0 || !w.hasFirstFile() {
			w.Errorf("the record is %+v", e)
		}
	})
}

func TestWhatRelease5HasDeletedStaysExplained(t *testing.T) {
	inWorld(t, func(w *world) {
		w.options.UploadInterval, w.options.RestoreWindow = time.Hour, day
		m := w.newMaster().put(perFile)
		m.first = fileSize
		n := archive.Name{Kind: archive.KindEpoch, Epoch: m.history.Last().Key(), Time: nowMillis() - 1}
		w.objects.Write(w.Context(), n, object.EncodeHistory(m.history))
		n.Kind, n.Range = archive.KindPoint, archive.Range{From: fileSize, To: fileSize}
		n, _, _ = w.objects.Write(w.Context(), n, object.Point{FileSize: fileSize}.Encode())
		m.promote().start()
		elapse(4 * day)
		e := must(w.objects.Expired(w.Context(), m.history))(w)
		if _, lacks := e.Cover(m.history).Lacks(archive.Range{To: fileSize}); lacks ||
			slices.Contains(w.all(archive.KindPoint), n) {
			w.Errorf("the record is %+v, and the points are %v", e, w.all(archive.KindPoint))
		}
	})
}

func TestProgressBeyondTheOffsetsMakesAPointDue(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().start()
		elapse(time.Minute)
		m.change(func() { m.progress++ })
		if elapse(time.Minute); len(w.all(archive.KindPoint)) != 2 {
			w.Errorf("the points are %v", w.all(archive.KindPoint))
		}
	})
}

func TestAnIdleMasterLeadsAgainAfterADismissal(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(1).start()
		other := m.copy(m.end()).promote().start()
		elapse(2 * time.Minute)
		other.stop()
		m.put(1)
		if elapse(time.Minute); m.Status().GetFailure().GetReason() != errOtherMaster.Reason {
			w.Fatalf("the status is %v", m.Status())
		}
		n := archive.Name{Kind: archive.KindEpoch, Range: archive.Range{To: nowMillis()}, Epoch: other.history.Last().Key()}
		w.objects.Write(w.Context(), n, object.EncodeHistory(other.history))
		elapse(2 * interval)
		m.well()
	})
}

func TestAPinnedPackDoesNotExpireWithTheLaterOnes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.objects.Write(w.Context(), archive.Pin(epochs.Key{Number: 1, ID: 7}, fileSize, nowMillis()), nil)
		m := w.withOldFile(time.Hour, 0)
		var packs []archive.Pack
		for _, n := range w.all(archive.KindIndex) {
			packs = append(packs, must(w.objects.ReadIndex(w.Context(), n))(w).Packs()...)
		}
		m.retain(2*fileSize, false)
		elapse(7 * day)
		e := must(w.objects.Expired(w.Context(), m.history))(w)
		for _, p := range packs {
			if pinned := p.Name.From < fileSize; e.Explains(p) == pinned {
				w.Errorf("the record %+v misjudges %v", e, p.Name)
			}
		}
	})
}
