package archiver

import (
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
)

func TestAGapLeavesOutWhatTailsHave(t *testing.T) {
	rest := archive.Range{From: 6 * recordSize, To: 2 * fileSize}
	for name, tc := range map[string]struct {
		secondTail buckettest.Fault
		gaps       []archive.Range
	}{
		"sound tails":    {buckettest.None, []archive.Range{rest}},
		"a damaged tail": {buckettest.FlippedBit, []archive.Range{{From: 2 * recordSize, To: 4 * recordSize}, rest}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				m := w.newMaster().start()
				for _, fault := range []buckettest.Fault{buckettest.None, tc.secondTail, buckettest.None} {
					w.bucket.Set(fault)
					m.put(2)
					elapse(interval)
				}
				w.bucket.Set(buckettest.Failing)
				m.put(3*perFile).retain(rest.To, true)
				w.bucket.Set(buckettest.None)
				elapse(2 * time.Minute)
				m.well()
				removed := archive.Range{To: rest.To}
				gaps := archive.CoverOf(m.history, w.all(archive.KindGap), archive.KindGap).Within(removed)
				unpacked := archive.CoverOf(m.history, w.all(archive.KindIndex), archive.KindIndex).Holes(removed)
				if !slices.Equal(gaps, tc.gaps) || !slices.Equal(unpacked, tc.gaps) {
					w.Errorf("the gaps are %v, and no segment has %v; want %v", gaps, unpacked, tc.gaps)
				}
			})
		})
	}
}
