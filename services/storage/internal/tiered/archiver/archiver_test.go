package archiver

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestAFailureOfUploadsHidesNoFailureOfReads(t *testing.T) {
	inWorld(t, func(w *world) {
		w.options.CatalogueFailure = func() *storagev1.ArchiveFailure { return &storagev1.ArchiveFailure{Reason: "READ"} }
		m := w.newMaster().start()
		m.change(func() { m.stale = true }).put(1)
		elapse(time.Minute)
		if st := m.Status(); st.GetFailure().GetReason() != "ARCHIVE_NO_TABLES" || st.GetReadFailure().GetReason() != "READ" {
			w.Errorf("%v", st)
		}
	})
}

func TestEachIntervalHasATail(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().start()
		for range 10 {
			m.put(3)
			elapse(interval)
			m.well()
			w.restores(m, 0)
		}
		if tails, indexes := len(w.all(archive.KindTail)), len(w.all(archive.KindIndex)); tails < 10 || tails > 11 || indexes != 1 {
			w.Errorf("%d tails and %d indexes for ten intervals and a file's end", tails, indexes)
		}
		if got := m.well().GetSizeBytes(); got != w.size() {
			w.Errorf("the size is %d, want %d", got, w.size())
		}
		m.stop()
		elapse(time.Second)
		m.promote().start()
		if got := m.well().GetSizeBytes(); got != w.size() {
			w.Errorf("after a restart the size is %d, want %d", got, w.size())
		}
	})
}

func TestAStopUploadsTheEnd(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(w *world, m *node)
		took    time.Duration
		lacks   bool
	}{
		"a tail":          {prepare: func(*world, *node) {}},
		"a whole file":    {prepare: func(_ *world, m *node) { m.put(2 * perFile) }},
		"a new master":    {prepare: func(_ *world, m *node) { m.promote() }},
		"a frozen bucket": {func(w *world, _ *node) { w.bucket.Set(buckettest.Frozen) }, time.Second, true},
		"a bucket that is known to fail": {func(w *world, m *node) {
			w.bucket.Set(buckettest.Failing)
			m.put(1)
			elapse(interval)
			w.bucket.Set(buckettest.Frozen)
		}, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				m := w.newMaster().put(1).start()
				tc.prepare(w, m)
				m.put(1).stop()
				ctx, cancel := context.WithTimeout(w.Context(), time.Second)
				defer cancel()
				began := time.Now()
				m.UploadAtShutdown(ctx)
				if took := time.Since(began); took != tc.took || (m.lines("may lack the end") == 1) != tc.lacks {
					w.Errorf("it takes %v\n%s", took, m.logged.String())
				}
				if !tc.lacks {
					w.restores(m, 0)
				}
			})
		})
	}
}

func TestALongTailEndsWithARecord(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster()
		m.data = make([]byte, 100) // The records then do not end where a window does.
		m.put(tailSize/recordSize + 1)
		s := newSession(&Archiver{opts: Options{Node: m}}, w.objects, m.State())
		n := archive.Name{Kind: archive.KindTail, Range: archive.Range{To: m.end()}, Epoch: s.epoch}
		if err := (&uploader{session: s}).uploadTail(w.Context(), n, 0); err != nil {
			w.Fatal(err)
		}
		if got := w.all(archive.KindTail); len(got) != 1 || got[0].To != 100+tailSize-recordSize {
			w.Errorf("the tails are %v", got)
		}
	})
}

func TestPointsFollowTheTables(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().start()
		has := func(points int, topics, offsets, accounts string) {
			w.Helper()
			p := w.restores(m, 0)
			got := []string{string(p.Tables["topics"]), string(p.Tables["offsets"]), string(p.Accounts)}
			if n := len(w.all(archive.KindPoint)); n != points || !slices.Equal(got, []string{topics, offsets, accounts}) {
				w.Fatalf("%d points, and the last has %q", n, got)
			}
		}
		has(1, "0", "0", "")
		m.change(func() { m.accounts = "a" })
		elapse(interval)
		has(2, "0", "0", "a")
		m.change(func() { m.offsets++ })
		elapse(pointInterval - interval)
		has(2, "0", "0", "a")
		elapse(interval)
		has(3, "0", "1", "a")
		m.change(func() { m.topics++ })
		elapse(interval)
		has(4, "1", "1", "a")
		m.change(func() { m.topics, m.stale = 0, true }).put(1)
		elapse(10 * time.Minute)
		has(4, "1", "1", "a")
		if st := m.Status(); st.GetFailure().GetReason() != "ARCHIVE_NO_TABLES" || m.lines("level=WARN") != 1 {
			w.Errorf("%v\n%s", st, m.logged.String())
		}
		m.change(func() { m.topics, m.stale = 2, false })
		elapse(longestRetry)
		has(5, "2", "1", "a")
		if m.well(); m.exported != 1 {
			w.Errorf("the accounts were exported %d times", m.exported)
		}
	})
}

func TestAFailoverThatTruncates(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.newMaster().put(perFile + 8).start()
		next := old.copy(perFile*recordSize - 4*recordSize).start()
		elapse(time.Minute)
		old.well()
		next.promote().put(perFile + 6)
		elapse(2 * interval)
		next.well()
		w.restores(next, 0)

		old.put(2 * perFile) // It does not know of the change.
		elapse(2 * time.Minute)
		w.restores(next, 0)
		st := old.Status()
		if st.GetLeads() || st.GetFailure().GetReason() != "ARCHIVE_OTHER_MASTER" || old.lines("level=WARN") != 1 {
			w.Errorf("%v\n%s", st, old.logged.String())
		}
		old.follow(next)
		elapse(interval)
		if st := old.Status(); st.GetUploads() || st.GetFailure() != nil {
			w.Errorf("as a slave: %v", st)
		}
		if first := old.retain(3*fileSize, false); first != 2*fileSize {
			w.Errorf("the slave removes its files before %d; only the old master has filled the third", first)
		}
	})
}

func TestAnEpochWithoutBytesKeepsItsPoints(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(1).start()
		var then int64
		for restart := range 3 {
			elapse(time.Minute)
			m.stop()
			m.promote().change(func() { m.topics++ }).start()
			if elapse(time.Minute); restart == 0 {
				then = nowMillis()
			}
		}
		if _, p, _ := w.restore(then); string(p.Tables["topics"]) != "1" {
			w.Errorf("a restore to the second epoch has the topics %s", p.Tables["topics"])
		}
	})
}

func TestAFrozenBucketHoldsTheFiles(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(1).start()
		w.bucket.Set(buckettest.Frozen)
		before := w.bucket.Requests()
		m.put(4 * perFile)
		slave := m.copy(m.end()).start()
		elapse(time.Hour)
		st := m.Status()
		if st.GetBehindBytes() != 4*fileSize || st.GetBehind().AsDuration() != time.Hour ||
			st.GetCompleteOffset() != recordSize || w.bucket.Requests()-before > 5 { // Each task waits in one request.
			w.Errorf("%v after %d requests", st, w.bucket.Requests()-before)
		}
		if a, b := m.retain(2*fileSize, false), slave.retain(2*fileSize, false); a != 0 || b != 0 {
			w.Errorf("files are removed before %d and %d", a, b)
		}
		w.bucket.Set(buckettest.None)
		elapse(2 * interval)
		m.well()
		w.restores(m, 0)
		if a, b := m.retain(2*fileSize, false), slave.retain(2*fileSize, false); a != 2*fileSize || b != a {
			w.Errorf("files are removed before %d and %d", a, b)
		}
	})
}

// Config sync gives up its role when the storage's status is late, and a decision about a long log takes its time.
func TestAStatusDoesNotWaitForADecision(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(1).start()
		if err := m.session.Load().withInventory(func(*bucketInventory, archive.Log) { m.well() }); err != nil {
			w.Error(err)
		}
	})
}

func TestEachFailureIsLoggedOnce(t *testing.T) {
	for _, e := range []*errdefs.Error{
		bucket.ErrDenied, bucket.ErrNoBucket, bucket.ErrFull, bucket.ErrThrottled, bucket.ErrTimeout,
	} {
		t.Run(e.Reason, func(t *testing.T) {
			inWorld(t, func(w *world) {
				m := w.newMaster().start()
				w.bucket.FailWith(e)
				w.bucket.Set(buckettest.LostAnswer)
				m.put(2*perFile + 1).change(func() { m.topics++ })
				elapse(20 * time.Minute)
				f := m.Status().GetFailure()
				if f.GetReason() != e.Reason || f.GetMessage() != e.Msg || f.GetRemedy() != e.Remedy ||
					m.lines("\n") != 1 || m.lines(e.Remedy) != 1 ||
					m.opts.Bucket.(*failureCountingBucket).failureCount.Load() < 40 {
					w.Errorf("%v\n%s", f, m.logged.String())
				}
				w.bucket.Set(buckettest.None)
				elapse(2 * longestRetry)
				m.well()
				w.restores(m, 0)
				if m.lines("\n") != 2 || m.lines("works again") != 1 || len(w.all(archive.KindPack)) != 2 {
					w.Errorf("%d packs\n%s", len(w.all(archive.KindPack)), m.logged.String())
				}
			})
		})
	}
}

func TestAFullDiskLeavesAGap(t *testing.T) {
	for name, worked := range map[string]bool{"later": true, "from the start": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				m, from := w.newMaster().put(perFile), int64(fileSize)
				if !worked {
					w.bucket.Set(buckettest.Failing)
					from = 0
				}
				m.start()
				w.bucket.Set(buckettest.Failing)
				m.put(4*perFile+1).retain(3*fileSize, true)
				elapse(time.Minute)
				w.bucket.Set(buckettest.None)
				elapse(2 * time.Minute)
				w.restores(m, 3*fileSize)
				next := m.copy(m.end()).promote().start()
				for _, n := range []*node{m, next} {
					st := n.Status()
					if g := st.GetGaps(); len(g) != 1 || g[0].GetFromOffset() != from || g[0].GetToOffset() != 3*fileSize ||
						st.GetStartOffset() != 0 || m.lines("level=ERROR") != 1 {
						w.Errorf("%v\n%s", st, m.logged.String())
					}
				}
			})
		})
	}
}

func TestTurningItOnForAnOlderLog(t *testing.T) {
	inWorld(t, func(w *world) {
		w.options.BacklogBytesPerSecond = fileSize
		m := w.newMaster().put(perFile).promote().put(21*perFile + 1)
		m.change(func() { m.first = 2 * fileSize }).promote().start()
		elapse(9 * time.Second)
		if st := m.Status(); len(w.all(archive.KindIndex)) != 10 || st.GetNewestPoint() != nil ||
			st.GetBehindBytes() != 10*fileSize+recordSize {
			w.Errorf("%d indexes, %v", len(w.all(archive.KindIndex)), st)
		}
		elapse(15 * time.Second)
		w.restores(m, 2*fileSize)
		if st := m.well(); st.GetStartOffset() != 2*fileSize || len(st.GetGaps()) > 0 || m.lines("\n") > 0 ||
			len(w.all(archive.KindTail)) > 0 {
			w.Errorf("%v with %d tails\n%s", st, len(w.all(archive.KindTail)), m.logged.String())
		}
		m.put(20 * perFile) // New messages do not wait.
		elapse(interval)
		m.well()
	})
}

func TestANewMasterWithOlderFilesKeepsTheFloor(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(3 * perFile).start()
		next := m.copy(m.end())
		m.retain(2*fileSize, false)
		elapse(time.Minute)
		m.stop()
		next.promote().put(1).start().well()
		w.restores(next, 2*fileSize)
		if name, _, _ := w.restore(archive.End); name.Epoch.Number != 2 {
			w.Errorf("the point is %v", name)
		}
	})
}

func TestExpiredSegmentsAreNoGapWhileTheQueuesCatchUp(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(3 * perFile).start()
		m.retain(2*fileSize, false)
		elapse(time.Minute)
		m.stop()
		for _, n := range slices.Concat(w.all(archive.KindPoint), w.all(archive.KindIndex)) {
			if n.From == 0 {
				_ = w.objects.Delete(w.Context(), n)
			}
		}
		m.promote().change(func() { m.unreadable = recordSize }).start()
		m.change(func() { m.unreadable = 0 })
		elapse(2 * interval)
		if m.well(); len(w.all(archive.KindGap)) > 0 {
			w.Errorf("the gaps are %v", w.all(archive.KindGap))
		}
	})
}

func TestADamagedMarkStopsUploadsAndRemovals(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(2 * perFile).start()
		m.stop()
		w.bucket.Set(buckettest.FlippedBit)
		mark, _, _ := w.objects.Write(w.Context(), archive.Name{Kind: archive.KindMark, Epoch: m.history.Last().Key(), Time: nowMillis()},
			object.EncodeMark(w.all(archive.KindIndex)))
		w.bucket.Set(buckettest.None)
		m.promote().put(1).start()
		elapse(5 * time.Minute)
		f := m.Status().GetFailure()
		if f.GetReason() != "ARCHIVE_MARK_DAMAGED" || !strings.Contains(f.GetMessage(), w.objects.Key(mark)) ||
			m.lines("\n") != 1 || m.retain(fileSize, false) != 0 || len(w.all(archive.KindTail)) > 0 {
			w.Errorf("%v\n%s", f, m.logged.String())
		}
		if err := w.objects.Delete(w.Context(), mark); err != nil {
			w.Fatal(err)
		}
		elapse(2 * longestRetry)
		m.well()
		w.restores(m, 0)
	})
}

func TestAnEmptiedBucketIsFilledAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(2 * perFile).start()
		for key := range w.bucket.Objects() {
			if err := w.bucket.Delete(w.Context(), key); err != nil {
				w.Fatal(err)
			}
		}
		elapse(2 * time.Minute)
		m.put(1)
		elapse(time.Minute)
		m.well()
		w.restores(m, 0)
	})
}

func TestAnIdleGroupIsQuiet(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(2*perFile + 1).start()
		slaves := []*node{m.copy(m.end()).start(), m.copy(m.end()).start()}
		slaves[1].put(2 * perFile) // Its files are due, and stay.
		before := w.bucket.Requests()
		for end := time.Now().Add(9 * time.Hour); time.Now().Before(end); {
			for _, n := range append(slaves, m) {
				n.retain(n.end()-n.end()%fileSize, false)
			}
			elapse(time.Minute)
		}
		// The pauses of a slave whose retention waits are random. The shortest ones give this number.
		const most = 312
		if n := w.bucket.Requests() - before; n > most {
			w.Errorf("%d requests in nine hours", n)
		}
	})
}

func TestAQuietMasterLetsGoOfItsBuffers(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.newMaster().put(perFile + 1)
		a, err := New(Options{
			Node: m, Tables: m, UploadInterval: interval, OnArchiveFound: func() {}, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			w.Fatal(err)
		}
		s := newSession(a, w.objects, m.State())
		u, p := &uploader{session: s}, &segmentWriter{session: s, stopping: true}
		for _, holds := range []bool{true, true, false} {
			if err := errors.Join(u.step(w.Context()), p.step(w.Context()), u.step(w.Context())); err != nil {
				w.Fatal(err)
			}
			tail, segment := cap(u.buffers.Window(0, 0)), cap(p.buffers.Window(0, 0))
			if tail > 0 != holds || segment > 0 != holds {
				w.Errorf("at %v the tasks hold %d and %d bytes", time.Now(), tail, segment)
			}
			elapse(buffersAge / 2)
		}
	})
}

// notedPast is a RangeTracker that counts the calls of Recheck.
type notedPast struct{ to, doubts atomic.Int64 }

func (p *notedPast) Archived() archive.Range              { return archive.Range{To: p.to.Load()} }
func (p *notedPast) Extend(_ epochs.Key, r archive.Range) { p.to.Store(max(p.to.Load(), r.To)) }
func (p *notedPast) Recheck()                             { p.doubts.Add(1) }

func TestAnIdleMasterNoticesAnEmptiedBucketAndRecordsNoGap(t *testing.T) {
	inWorld(t, func(w *world) {
		past := &notedPast{}
		w.options.ArchivedRange = past
		m := w.newMaster().put(3 * perFile).start()
		m.retain(2*fileSize, false)
		elapse(time.Minute)
		for key := range w.bucket.Objects() {
			_ = w.bucket.Delete(w.Context(), key)
		}
		elapse((idleMasterCheckIntervals + 1) * interval)
		if gaps := w.all(archive.KindGap); len(gaps) > 0 || past.doubts.Load() != 1 {
			w.Errorf("%d doubts, and the gaps %v", past.doubts.Load(), gaps)
		}
		w.restores(m, 2*fileSize)
	})
}
