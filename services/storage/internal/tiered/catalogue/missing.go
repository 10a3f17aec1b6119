package catalogue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// This file deals with parts of the log that the archive has had, and lacks without an explanation. Each such part is a
// segment with a fault, so its readers wait while all others are served.

// While objects are missing, the pause between two searches for them grows within these bounds.
const minSearchPause, maxSearchPause = time.Second, time.Minute

// lacksIndex reports whether the segment stands for bytes for which the bucket has listed no index.
func (s *segment) lacksIndex() bool { return s.Object.Sum == [16]byte{} }

func (s *segment) hasMissingObject() bool {
	return s.faultyObject.Kind != "" && s.faultCause == causeMissing
}

// needsReplacement reports whether another upload of the segment's bytes would be better.
func (s *segment) needsReplacement() bool {
	return s.hasMissingObject() || s.faultCause == causeDamaged || s.faultCause == causeRecords
}

// joinCovers joins segments and other covers.
func joinCovers(segments []segment, others ...archive.Cover) archive.Cover {
	cover := slices.Concat(others...)
	for _, s := range segments {
		cover = append(cover, s.Piece)
	}
	slices.SortFunc(cover, func(a, b archive.Piece) int { return cmp.Compare(a.From, b.From) })
	return cover
}

func covers(c archive.Cover, r archive.Range) bool {
	_, lacks := c.Lacks(r)
	return !lacks
}

func (k *indexer) historyOf(source SourceArchive) epochs.History {
	if source.History == nil {
		return k.epochHistory
	}
	return source.History
}

// gapsOf returns the ranges of a source, beyond an offset, in which a missing object makes no reader wait.
func (k *indexer) gapsOf(ctx context.Context, source SourceArchive, from int64) (archive.Cover, error) {
	var names []archive.Name
	err := source.Archive.List(ctx, archive.KindGap, from, func(n archive.Name, _ int64) bool {
		names = append(names, n)
		return true
	})
	gaps := archive.CoverOf(k.historyOf(source), names, archive.KindGap)
	for _, r := range source.UnrecordedGaps {
		gaps = append(gaps, archive.Piece{Range: r})
	}
	return joinCovers(nil, gaps), err
}

// addHoleSegments adds a segment for each part of a range that has neither a segment nor a gap, and has not expired.
func (k *indexer) addHoleSegments(
	ctx context.Context, source SourceArchive, r archive.Range, chosen []segment, gaps archive.Cover,
) ([]segment, error) {
	if covers(joinCovers(chosen, gaps), r) {
		return chosen, nil
	}
	h := k.historyOf(source)
	expired, err := source.Archive.Expired(ctx, h)
	if err != nil {
		return nil, err
	}
	gone := k.withoutExpectedRanges(expired.Cover(h), expired.Unrecorded.Below)
	for _, hole := range joinCovers(chosen, gaps, gone).Holes(r) {
		index := archive.Name{Kind: archive.KindIndex, Range: hole, Epoch: h.Last().Key()}
		chosen = append(chosen, segment{Piece: archive.Piece{Range: hole, Object: index}})
	}
	slices.SortFunc(chosen, func(a, b segment) int { return cmp.Compare(a.From, b.From) })
	return chosen, nil
}

// eachListedSegment calls use with what the sources list for a range. It returns how far they account for it.
func (k *indexer) eachListedSegment(ctx context.Context, r archive.Range, use func(segment)) (int64, error) {
	for r.From < r.To {
		source := k.currentView.sourceAt(r.From)
		chosen, to, err := k.chooseSegments(ctx, source, r.Intersect(source.Range))
		if err != nil || to == r.From {
			return r.From, err
		}
		for _, s := range chosen {
			use(s)
		}
		r.From = to
	}
	return r.From, nil
}

// faultySegments returns the segments of a faulty page that pass a test.
func (k *indexer) faultySegments(p page, test func(*segment) bool) ([]segment, error) {
	if !p.faulty {
		return nil, nil
	}
	segments, err := k.readSegments(p)
	return slices.DeleteFunc(segments, func(s segment) bool { return !test(&s) }), err
}

// dropOutdatedPages finds the first page for whose missing or damaged bytes the bucket now has other indexes, or an
// explanation. It drops that page and the later ones, so that they are built again.
func (k *indexer) dropOutdatedPages(ctx context.Context) error {
	for _, p := range k.currentView.pages {
		faulty, err := k.faultySegments(p, (*segment).needsReplacement)
		if err != nil {
			return err
		} else if len(faulty) == 0 {
			continue
		}
		var now []segment
		span := archive.Range{From: faulty[0].From, To: faulty[len(faulty)-1].To}
		to, err := k.eachListedSegment(ctx, span, func(s segment) { now = append(now, s) })
		if err != nil {
			return err
		}
		unexplained := joinCovers(now)
		if slices.ContainsFunc(faulty, func(old segment) bool {
			replaces := func(s segment) bool { return s.Overlaps(old.Range) && !s.lacksIndex() && s.Object != old.Object }
			// The runs of a segment say more than a listing does, so the sweep decides whether they have expired.
			explained := len(old.encodedRuns) == 0 && old.To <= to && !covers(unexplained, old.Range)
			return explained || slices.ContainsFunc(now, replaces)
		}) {
			return k.loadView(ctx, p.From)
		}
	}
	return nil
}

// scheduleMissingSearch sets when the indexer looks for missing objects next.
func (k *indexer) scheduleMissingSearch(stepBegan time.Time) {
	if k.currentView == nil || !k.currentView.hasMissingOrDamaged {
		k.objectsMissingSince, k.nextSearch = time.Time{}, time.Time{}
	} else if !stepBegan.Before(k.nextSearch) {
		k.objectsMissingSince = cmp.Or(k.objectsMissingSince, stepBegan)
		k.nextSearch = time.Now().Add(missingSearchPause(time.Since(k.objectsMissingSince), time.Since(stepBegan)))
	}
}

// missingSearchPause grows with the time for which objects have been missing. Slow searches let it grow beyond
// maxSearchPause, to ten times their duration; only gradually, as one timed-out request also makes a search slow.
func missingSearchPause(missingFor, searchTook time.Duration) time.Duration {
	return max(minSearchPause, min(missingFor/8, max(maxSearchPause, 10*searchTook), quietTime))
}

// RequestFullSweep has all pages compared with the bucket, which may have lost objects. It does not wait.
func (c *Catalogue) RequestFullSweep() {
	c.needsFullSweep.Store(true)
	c.wakeIndexer.Send()
}

// missingRangesReport is the indexer's answer to [Catalogue.MissingRanges].
type missingRangesReport struct {
	missing      []archive.Range
	missingBytes int64
	err          error
}

// MissingRanges compares all pages with the bucket. It returns the ranges before the local log in which objects are
// missing without an explanation, and an [archive.BlockGap] for each damaged block of the packs in which a read has met
// one. They are in the order of the log. The size counts the bytes of those ranges and blocks.
func (c *Catalogue) MissingRanges(ctx context.Context) (_ []archive.Range, size int64, _ error) {
	answer := make(chan missingRangesReport, 1)
	select {
	case c.missingReportRequests <- answer:
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	select {
	case s := <-answer:
		return s.missing, s.missingBytes, s.err
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
}

func (k *indexer) findMissing(ctx context.Context) missingRangesReport {
	older := archive.Range{To: k.opts.Node.First()}
	if older.To == 0 {
		return missingRangesReport{}
	}
	k.needsFullSweep.Store(true)
	if err := k.step(ctx); err != nil && (!errors.Is(err, ErrBehind) || k.unsweptFromOffset != archive.End) {
		return missingRangesReport{err: err}
	} else if k.currentView == nil || k.currentView.sources == nil || k.currentView.indexedEnd() < older.To {
		return missingRangesReport{err: ErrBehind}
	}
	damaged, err := k.damagedBlocks(ctx)
	if err != nil {
		return missingRangesReport{err: err}
	}
	var missing []segment
	for _, p := range k.currentView.pages {
		some, err := k.faultySegments(p, (*segment).hasMissingObject)
		if err != nil {
			return missingRangesReport{err: err}
		}
		missing = append(missing, some...)
	}
	// A node without these pages would also miss the ranges whose explanation the bucket has lost.
	_, err = k.eachListedSegment(ctx, older, func(s segment) {
		if s.lacksIndex() {
			missing = append(missing, s)
		}
	})
	out := missingRangesReport{missing: joinCovers(missing).Within(older), err: err}
	for _, r := range out.missing {
		out.missingBytes += r.To - r.From
	}
	for _, b := range damaged {
		if b.Log.From < older.To {
			out.missing, out.missingBytes = append(out.missing, archive.BlockGap(b.Log.From)), out.missingBytes+b.Size
		}
	}
	slices.SortFunc(out.missing, func(a, b archive.Range) int { return cmp.Compare(a.From, b.From) })
	return out
}
