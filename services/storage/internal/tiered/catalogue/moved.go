package catalogue

import (
	"encoding/json"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive"
)

// This file guards the move of an archive that 0.5.0 has written to. That release has kept no record of expiry, so
// in the bucket a segment that is not copied yet looks like an expired one. The pages for the former address tell the
// two apart.

// expectedFile keeps the rangesExpectedAfterMove until the archive's new address has all of them.
const expectedFile = "expected"

// rangesExpectedAfterMove are the ranges of a log that had unexpired messages at the former address of its archive.
type rangesExpectedAfterMove struct {
	LogID  uint64     `json:"log"`
	Ranges [][2]int64 `json:"ranges"`
}

func (e rangesExpectedAfterMove) toCover() (cover archive.Cover) {
	for _, r := range e.Ranges {
		cover = append(cover, archive.Piece{Range: archive.Range{From: r[0], To: r[1]}})
	}
	return cover
}

// loadExpectedRanges reads the saved ranges, and adds what the pages for the former address have. The pages are given
// by their first offsets.
func (k *indexer) loadExpectedRanges(pages map[int64]page) error {
	data, err := durable.ReadFile(k.opts.FS, filepath.Join(k.opts.PageFolder, expectedFile))
	if vfs.IsScarce(err) {
		return errDisk.Wrap(err)
	} else if log := k.epochHistory[0].ID; err != nil || json.Unmarshal(data, &k.expectedAfterMove) != nil ||
		k.expectedAfterMove.LogID != log {
		k.expectedAfterMove = rangesExpectedAfterMove{LogID: log}
	}
	if k.opts.FormerURL == "" || k.opts.FormerURL == k.opts.URL {
		return nil
	}
	kept, err := k.rangesAtFormerURL(pages)
	if err != nil || len(kept) == 0 {
		return err
	}
	all := joinCovers(nil, kept, k.expectedAfterMove.toCover())
	k.expectedAfterMove.Ranges = nil
	for _, r := range all.Within(archive.Range{To: archive.End}) {
		k.expectedAfterMove.Ranges = append(k.expectedAfterMove.Ranges, [2]int64{r.From, r.To})
	}
	data, _ = json.Marshal(k.expectedAfterMove) // It has only numbers.
	return k.writeFile(expectedFile, data)
}

// rangesAtFormerURL leaves out the segments whose retention has passed, as they may have expired since the last sweep.
func (k *indexer) rangesAtFormerURL(pages map[int64]page) (kept archive.Cover, err error) {
	now := time.Now().UnixMilli()
	for p, ok := pages[0]; ok; p, ok = pages[p.To] {
		var segments []segment
		if p, segments, err = k.readPage(p); vfs.IsScarce(err) {
			return nil, errDisk.Wrap(err)
		} else if err != nil || p.historyHash != historyFingerprint(k.opts.FormerURL, k.epochHistory, p.To) {
			break
		}
		for _, s := range segments {
			var isKept bool
			s.eachRun(func(_ queueKey, r blockRun) {
				isKept = isKept || r.blockCount > 0 && now-r.newestTime <= r.retentionMillis
			})
			if isKept {
				kept = append(kept, s.Piece)
			}
		}
	}
	return kept, nil //nolint:nilerr // A damaged page only ends what is known of the former address.
}

// withoutExpectedRanges takes those ranges out of the expired ones, below the offset up to which these are a guess.
func (k *indexer) withoutExpectedRanges(expired archive.Cover, guessedBelow int64) (rest archive.Cover) {
	var expected archive.Cover
	for _, r := range k.expectedAfterMove.toCover().Within(archive.Range{To: guessedBelow}) {
		expected = append(expected, archive.Piece{Range: r})
	}
	for _, p := range expired {
		for _, r := range expected.Holes(p.Range) {
			rest = append(rest, archive.Piece{Range: r})
		}
	}
	return rest
}

// dropExpectedIfArrived forgets the expected ranges once the new address has them all, so that they can expire.
func (k *indexer) dropExpectedIfArrived() {
	if n := len(k.expectedAfterMove.Ranges); n > 0 && !k.currentView.hasMissingOrDamaged &&
		k.currentView.indexedEnd() >= k.expectedAfterMove.Ranges[n-1][1] {
		k.expectedAfterMove.Ranges = nil
		k.commitView(k.currentView)
	}
}
