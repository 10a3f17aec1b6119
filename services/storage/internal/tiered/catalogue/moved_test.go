package catalogue

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
)

func (w *world) objectsOfFile(file int64) []archive.Name {
	all := slices.Concat(w.list(archive.KindPack), w.list(archive.KindIndex))
	return slices.DeleteFunc(all, func(n archive.Name) bool { return n.From/w.fileSize != file })
}

// moveArchiveOfRelease5 lets the first file expire without a record, and goes on at an address that lacks another file.
// It returns the objects at the former address.
func (w *world) moveArchiveOfRelease5(lacking int64) map[string][]byte {
	point := archive.Name{
		Kind: archive.KindPoint, Range: archive.Range{From: w.end(), To: w.end()}, Epoch: w.history.Last().Key(),
		Time: time.Now().UnixMilli(),
	}
	w.stop()
	w.write(point, object.Point{FileSize: w.fileSize}.Encode())
	w.delete(w.objectsOfFile(0)...)
	w.each(func(m *message) { m.gone = m.at < w.fileSize })
	w.must(w.fs.RemoveAll(folder))
	w.start().verify(qa)
	w.stop()
	objects := w.bucket.Objects()
	w.delete(w.objectsOfFile(lacking)...)
	w.formerURL, w.url = w.url, "there"
	for range 2 {
		w.start()
		pass(maxSearchPause)
		w.skipsNothing(qa)
		w.wantFailure("ARCHIVE_OBJECT_MISSING")
		w.formerURL = w.url
	}
	return objects
}

func TestAHalfCopiedArchiveOfRelease5SkipsNothing(t *testing.T) {
	for _, lacking := range []int64{1, 4, 9} {
		inWorld(t, func(t *testing.T, w *world) {
			for key, data := range w.moveArchiveOfRelease5(lacking) {
				w.must(w.bucket.Put(t.Context(), key, data))
			}
			pass(maxSearchPause)
			w.wantFailure("")
			w.verify(qa)
			if _, err := w.fs.Stat(filepath.Join(folder, "expected")); err == nil {
				t.Error("the list of the expected ranges outlasts the move")
			}
		})
	}
}

func TestWhatAMoveHasLostCanBeGivenUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.moveArchiveOfRelease5(1)
		lost := archive.Range{From: w.fileSize, To: 2 * w.fileSize}
		if missing, _, err := w.MissingRanges(t.Context()); err != nil || !slices.Equal(missing, []archive.Range{lost}) {
			t.Fatalf("%v is missing: %v", missing, err)
		}
		w.write(archive.PartsOf(w.history, archive.KindGap, lost, 1)[0], nil)
		w.each(func(m *message) { m.gone = m.at < lost.To })
		pass(maxSearchPause)
		w.wantFailure("")
		w.verify(qa)
	})
}
