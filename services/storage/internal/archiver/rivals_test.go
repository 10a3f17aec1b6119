package archiver

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/generation"
)

func TestAPromotedStandbyNotesASecondHistory(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.newMaster().put(1).start()
		elapse(time.Minute)
		standby := old.copy(old.end()).promote()
		standby.history[len(standby.history)-1].Epoch = generation.Floor(1) + 1
		standby.start()
		elapse(time.Minute)
		standby.wellWithNotes()
		old.put(1)
		elapse(2 * time.Minute)
		old.stop()
		standby.wellWithNotes("ARCHIVE_AMBIGUOUS")
		dismissal := archive.Name{Kind: archive.KindEpoch, Range: archive.Range{To: now()}, Epoch: old.history.Last().Key()}
		_, _, _ = w.objects.Write(w.Context(), dismissal, object.EncodeHistory(old.history))
		elapse(2 * interval)
		standby.wellWithNotes()
	})
}
