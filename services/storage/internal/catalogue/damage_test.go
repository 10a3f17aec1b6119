package catalogue

import (
	"errors"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

func TestADamagedBlockCanBeGivenUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		misses := func(want ...archive.Range) {
			t.Helper()
			if got, err := w.Missing(t.Context()); err != nil || !slices.Equal(got, want) {
				t.Fatalf("%v is missing, want %v: %v", got, want, err)
			}
		}
		damage := func(m *message) (restore func()) {
			t.Helper()
			restore = w.flip(w.packsOf("a", m.at)[0])
			if _, err := w.read(qa, m.offset); !errors.Is(err, store.ErrArchiveDamaged) {
				t.Fatalf("the read of a damaged block returns %v", err)
			}
			return restore
		}
		m, lost := w.firstIn(qa, 2), archive.Range{From: 2 * w.fileSize, To: 3 * w.fileSize}
		damage(w.firstIn(qa, 7))() // An object that is put back is not given up.
		damage(m)
		misses(lost)

		w.write(archive.PartsOf(w.history, archive.KindGap, lost, 1)[0], nil)
		for _, of := range w.archived(qa) {
			of.gone = of.at/w.fileSize == 2
		}
		for range 2 { // The decision outlasts a restart.
			pass(failurePause)
			w.verify(qa)
			w.verify(qb)
			if data, err := w.Record(t.Context(), m.at); data != nil || err != nil {
				t.Errorf("the record has %d bytes: %v", len(data), err)
			}
			misses()
			w.wantFailure("")
			w.start()
		}
	})
}
