package archiver

import (
	"maps"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
)

// keep gives topics their reserve.time in days. 0 is the default, and -1 deletes a topic.
func (n *node) keep(days map[string]int) *node {
	return n.change(func() {
		n.topics++
		maps.Copy(n.days, days)
		maps.DeleteFunc(n.days, func(_ string, days int) bool { return days < 0 })
	})
}

// kept returns for each topic the first file of which the archive has its records. It fails if a later one is missing.
func (w *world) kept(files int64) map[string]int64 {
	w.Helper()
	first, count, packs := map[string]int64{}, map[string]int64{}, map[archive.Name]bool{}
	for _, n := range w.all(archive.KindPack) {
		packs[n] = true
	}
	for _, n := range w.all(archive.KindIndex) {
		for _, p := range must(w.objects.ReadIndex(w.Context(), n))(w).Packs() {
			for topic := range p.Topics {
				if at, seen := first[topic]; packs[p.Name] && (!seen || n.From/fileSize < at) {
					first[topic] = n.From / fileSize
				}
				if packs[p.Name] {
					count[topic]++
				}
			}
		}
	}
	for topic, at := range first {
		if count[topic] != files-at {
			w.Errorf("%s is in %d of the files from %d on", topic, count[topic], at)
		}
	}
	return first
}

// The log gets a file each day. A pack goes with the first pass that is more than a day after its retention
// and the window have passed.
func TestThreeTopicsWithThreeTimesThatChangeMidway(t *testing.T) {
	inWorld(t, func(w *world) {
		w.options.UploadInterval, w.options.RestoreWindow, w.options.Retention = 10*time.Minute, day, 7*day
		m := w.newMaster()
		m.names = []string{"A", "B", "C", "D"}
		m.keep(map[string]int{"A": 5, "B": 0, "C": 100, "D": 16}).start()
		live := func(days int, want map[string]int64) {
			w.Helper()
			for range days {
				next := time.Now().Add(day)
				m.put(perFile).retain(max(m.end()-fileSize, 0), false)
				elapse(time.Until(next))
			}
			if got := w.kept(m.end() / fileSize); !maps.Equal(got, want) {
				w.Errorf("after %d days the topics begin in the files %v, want %v", m.end()/fileSize, got, want)
			}
			w.restores(m, m.State().CommitLog.First)
		}
		live(12, map[string]int64{"A": 5, "B": 3, "C": 0, "D": 0})
		// The longer time saves what is marked already, and the deleted topic keeps the time that its indexes note.
		m.keep(map[string]int{"A": 50, "C": 9, "D": -1})
		elapse(2 * time.Hour)
		for topic, want := range map[string]time.Duration{"A": 50 * day, "B": 7 * day, "D": 0} {
			if got, ok := m.retentions.Load().ofExistingTopic(topic); ok != (want > 0) || ok && got != want.Milliseconds() {
				w.Errorf("%s is kept for %d ms, %v", topic, got, ok)
			}
		}
		live(9, map[string]int64{"A": 5, "B": 12, "C": 11, "D": 4})
	})
}

func TestNoRetentionIsKnownBeforeATableIsRead(t *testing.T) {
	a := &Archiver{opts: Options{Tables: FileTables{}, Retention: time.Hour}}
	if _, known := a.retentionsOf(nil).ofExistingTopic("orders"); known {
		t.Error("the default counts although the topic may have a longer retention")
	}
	if keep, known := a.retentionsOf(map[string]time.Duration{}).ofExistingTopic("orders"); !known || keep != 3_600_000 {
		t.Errorf("an empty table gives %d, %v", keep, known)
	}
}

func TestExpiryDoesNotReadWhatALongRetentionKeepsInEachPass(t *testing.T) {
	inWorld(t, func(w *world) {
		const files = 60
		w.options.UploadInterval, w.options.RestoreWindow, w.options.Retention = 10*time.Minute, day, time.Hour
		m := w.newMaster()
		m.names = []string{"A", "B"}
		m.keep(map[string]int{"A": 0, "B": 365}).put(files * perFile).start()
		elapse(time.Hour)
		m.retain(m.end()-fileSize, false)
		elapse(10 * day)
		before := w.bucket.Requests(buckettest.Get)
		elapse(day)
		if n := w.bucket.Requests(buckettest.Get) - before; n > 12 { // Each pass reads the marks of old records.
			w.Errorf("%d objects were read in a day", n)
		}
		if got := w.kept(files); got["A"] != files-1 || got["B"] != 0 {
			w.Errorf("the topics begin in the files %v", got)
		}
		m.keep(map[string]int{"B": 1})
		elapse(3 * day)
		if got := w.kept(files); got["B"] != files-1 {
			w.Errorf("with a shorter time, the topics begin in the files %v", got)
		}
	})
}
