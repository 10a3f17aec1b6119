package archiver

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestAPromotedStandbyNotesASecondHistory(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.newMaster().put(1).start()
		elapse(time.Minute)
		standby := old.copy(old.end()).promote()
		standby.history[len(standby.history)-1].Epoch = epochs.GenerationFloor(1) + 1
		standby.start()
		elapse(time.Minute)
		standby.wellWithNotes()
		old.put(1)
		elapse(2 * time.Minute)
		old.stop()
		standby.wellWithNotes("ARCHIVE_AMBIGUOUS")
		dismissal := archive.Name{Kind: archive.KindEpoch, Range: archive.Range{To: nowMillis()}, Epoch: old.history.Last().Key()}
		_, _, _ = w.objects.Write(w.Context(), dismissal, object.EncodeHistory(old.history))
		elapse(2 * interval)
		standby.wellWithNotes()
	})
}

func TestAClockAheadBeforeASwitchMakesNoSecondHistory(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.newMaster().put(1).start()
		elapse(time.Minute)
		old.stop()
		pointAhead := func() {
			n := archive.Name{
				Kind: archive.KindPoint, Range: archive.Range{To: old.end()}, Epoch: old.history.Last().Key(),
				Time: time.Now().AddDate(1, 0, 0).UnixMilli(),
			}
			if _, _, err := w.objects.Write(w.Context(), n, object.Point{FileSize: fileSize}.Encode()); err != nil {
				w.Fatal(err)
			}
		}
		pointAhead()
		standby := old.copy(old.end()).promote()
		standby.history[len(standby.history)-1].Epoch = epochs.GenerationFloor(1) + 1
		standby.start()
		elapse(3 * time.Minute)
		standby.wellWithNotes()
		pointAhead() // The old site goes on after all.
		elapse(2 * time.Minute)
		standby.wellWithNotes("ARCHIVE_AMBIGUOUS")
	})
}
