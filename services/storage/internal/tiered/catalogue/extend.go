package catalogue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

const (
	// segmentsPerBatch is about how many segments are listed at a time, and parallelReads how many indexes are read.
	segmentsPerBatch, parallelReads = 1024, 8
	// segmentCost is about what a segment takes in a page besides its runs.
	segmentCost = 160
)

// indexNextBatch adds the next batch of segments below an offset to the catalogue.
func (k *indexer) indexNextBatch(ctx context.Context, target int64) error {
	from, source := k.currentView.indexedEnd(), k.currentView.sourceAt(k.currentView.indexedEnd())
	if from == 0 {
		k.recordSweepTime(time.Now())
	}
	added, to, err := k.chooseSegments(ctx, source, archive.Range{From: from, To: min(target, source.To)})
	if err != nil {
		return err
	} else if to == from {
		return ErrBehind.With("archived", from).With("needed", target)
	}
	check, err := k.newChecker(ctx, source, added)
	if err != nil {
		return err
	}
	w := &viewBuilder{
		indexer: k, nextView: k.currentView.clone(), openPage: page{Range: archive.Range{From: from, To: from}},
	}
	if n := len(w.nextView.pages) - 1; n >= 0 && w.nextView.pages[n].fileSize < int64(k.pageSize) {
		w.openPage, w.nextView.pages = w.nextView.pages[n], w.nextView.pages[:n]
		if w.pageSegments, err = k.readSegments(w.openPage); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(added, parallelReads) {
		if err = check.buildAllBlockRuns(ctx, some); err != nil {
			// What has been read is kept, or a bucket that fails now and then would never let a batch end.
			to = w.openPage.To
			break
		}
		if err := w.add(some); err != nil {
			return err
		}
	}
	if w.openPage.To = to; to == from {
		return err
	} else if err := w.flushPage(); err != nil {
		return err
	}
	k.commitView(w.nextView)
	return err
}

// viewBuilder adds segments to a view that is not published yet.
type viewBuilder struct {
	*indexer
	nextView     *view
	openPage     page
	pageSegments []segment
}

func (w *viewBuilder) add(segments []segment) error {
	for i, s := range segments {
		if w.openPage.fileSize >= int64(w.pageSize) {
			if err := w.flushPage(); err != nil {
				return err
			}
		}
		w.nextView.addSegment(&w.openPage, &s)
		w.pageSegments, w.openPage.To = append(w.pageSegments, s), s.To
		w.openPage.fileSize += int64(len(s.encodedRuns) + 10*len(s.expiredPackIDs) + segmentCost)
		segments[i].encodedRuns = nil
	}
	return nil
}

func (w *viewBuilder) flushPage() error {
	err := w.writePage(&w.openPage, w.pageSegments)
	w.nextView.pages = append(w.nextView.pages, w.openPage)
	w.openPage, w.pageSegments = page{Range: archive.Range{From: w.openPage.To, To: w.openPage.To}}, nil
	return err
}

// segmentsFinalBelow returns the offset below which a source gets no further segments. That is the first offset of a
// restore point, or the end of what the archive has had of the removed files. Points are listed before the segments,
// which are older.
func (k *indexer) segmentsFinalBelow(ctx context.Context, source SourceArchive) (floor int64, err error) {
	if source.History != nil {
		return source.To, nil
	}
	if had := k.opts.ArchivedRange(); had.From < min(had.To, k.opts.Node.First()) {
		floor = min(had.To, k.opts.Node.First())
	}
	err = source.Archive.List(ctx, archive.KindPoint, remote.Everything, func(n archive.Name, _ int64) bool {
		if n.IsPointOf(k.epochHistory) {
			floor = max(floor, n.From)
		}
		return !n.IsPointOf(k.epochHistory)
	})
	return floor, err
}

// chooseSegments returns the segments at the beginning of a range, and the offset up to which that list is final.
func (k *indexer) chooseSegments(
	ctx context.Context, source SourceArchive, r archive.Range,
) (chosen []segment, to int64, err error) {
	floor, err := k.segmentsFinalBelow(ctx, source)
	if err != nil {
		return nil, 0, err
	}
	absent, err := k.gapsOf(ctx, source, r.From)
	if err != nil {
		return nil, 0, err
	}
	var indexes []archive.Name
	sizes, fileSize := map[archive.Name]int64{}, k.opts.Node.FileSize()
	err = source.Archive.List(ctx, archive.KindIndex, r.From, func(n archive.Name, size int64) bool {
		if len(indexes) == segmentsPerBatch { // No segment crosses the end of a log file.
			r.To = min(r.To, (n.To+fileSize-1)/fileSize*fileSize)
		}
		indexes, sizes[n] = append(indexes, n), size
		return n.From < r.To
	})
	if err != nil {
		return nil, 0, err
	}
	// Of two uploads of the same bytes the later one counts, as a master repeats a segment that has lost a pack.
	slices.SortFunc(indexes, func(a, b archive.Name) int { return cmp.Compare(b.Time, a.Time) })
	h := k.historyOf(source)
	cover := archive.CoverOf(h, indexes, archive.KindIndex)
	for to = r.From; to < r.To; {
		var best archive.Piece
		for ; len(cover) > 0 && cover[0].From <= to; cover = cover[1:] {
			if p := cover[0]; p.To > best.To || p.To == best.To && p.Object.Time > best.Object.Time {
				best = p
			}
		}
		if best.To > to {
			best.From, to = to, best.To
			chosen = append(chosen, segment{Piece: best, indexSize: sizes[best.Object]})
			continue
		}
		hole := archive.Range{From: to, To: r.To}
		if len(cover) > 0 {
			hole.To = min(hole.To, cover[0].From)
		}
		if open, ok := absent.Lacks(archive.Range{From: max(to, floor), To: hole.To}); ok {
			to = open.From
			break
		}
		to = hole.To
	}
	r.To = to
	if chosen, err = addIndexlessSegments(ctx, source.Archive, h, r, chosen, absent); err == nil {
		chosen, err = k.addHoleSegments(ctx, source, r, chosen, absent)
	}
	return chosen, to, err
}

// addIndexlessSegments adds the segments in a range that have packs, but neither an index nor a gap. Expiry deletes an
// index only after its packs, so the bucket has lost it. The name of such an index has no sum.
func addIndexlessSegments(
	ctx context.Context, objects *remote.Archive, h epochs.History, r archive.Range,
	chosen []segment, gaps archive.Cover,
) ([]segment, error) {
	known := joinCovers(chosen, gaps)
	hole, ok := known.Lacks(r)
	if !ok {
		return chosen, nil
	}
	var indexes []archive.Name
	err := objects.List(ctx, archive.KindPack, hole.From, func(n archive.Name, _ int64) bool {
		n.Kind, n.Sum = archive.KindIndex, [16]byte{}
		if len(indexes) == 0 || n != indexes[len(indexes)-1] {
			indexes = append(indexes, n)
		}
		return n.From < r.To
	})
	for _, p := range archive.CoverOf(h, indexes, archive.KindIndex) {
		for {
			if hole, ok = known.Lacks(archive.Range{From: max(p.From, r.From), To: min(p.To, r.To)}); !ok {
				break
			}
			chosen, r.From = append(chosen, segment{Piece: archive.Piece{Range: hole, Object: p.Object}}), hole.To
		}
	}
	slices.SortFunc(chosen, func(a, b segment) int { return cmp.Compare(a.From, b.From) })
	return chosen, err
}

// segmentChecker compares segments with what a source has.
type segmentChecker struct {
	*indexer
	source SourceArchive
	// listedPackIDs has the ids of the packs, by the name of their index without its sum.
	listedPackIDs map[archive.Name][]uint64
	// These are fetched only if an object is missing. That is after the listing, so they explain each deletion.
	fetchMarkedIDs    func() (map[uint64]bool, error)
	fetchGaps         func() (archive.Cover, error)
	fetchExpiryRecord func() (archive.Expired, error)
}

// fetchOnce is like sync.OnceValues for a request. Its callers wait for each other only until the context ends.
func fetchOnce[T any](ctx context.Context, request func() (T, error)) func() (T, error) {
	lock, once := syncx.NewLock(), sync.OnceValues(request)
	return func() (none T, _ error) {
		if err := lock.Acquire(ctx); err != nil {
			return none, err
		}
		defer lock.Release()
		return once()
	}
}

func segmentKeyOf(n archive.Name) archive.Name {
	n.Kind, n.Sum = "", [16]byte{}
	return n
}

// newChecker returns a checker that knows which packs the archive has of segments, which must be sorted by offset.
func (k *indexer) newChecker(ctx context.Context, source SourceArchive, segments []segment) (*segmentChecker, error) {
	c := &segmentChecker{indexer: k, source: source, listedPackIDs: map[archive.Name][]uint64{}}
	c.fetchMarkedIDs = fetchOnce(ctx, func() (map[uint64]bool, error) { return k.idsMarkedForDeletion(ctx) })
	c.fetchGaps = fetchOnce(ctx, func() (archive.Cover, error) { return k.gapsOf(ctx, source, 0) })
	c.fetchExpiryRecord = fetchOnce(ctx, func() (archive.Expired, error) {
		return source.Archive.Expired(ctx, k.historyOf(source))
	})
	if len(segments) == 0 {
		return c, nil
	}
	var last int64
	for _, s := range segments {
		last = max(last, s.Object.To)
	}
	return c, source.Archive.List(ctx, archive.KindPack, segments[0].From, func(n archive.Name, _ int64) bool {
		c.listedPackIDs[segmentKeyOf(n)] = append(c.listedPackIDs[segmentKeyOf(n)], objectID(n))
		return n.To <= last
	})
}

func (c *segmentChecker) buildAllBlockRuns(ctx context.Context, segments []segment) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelReads)
	for i := range segments {
		g.Go(func() error { return c.buildBlockRuns(ctx, &segments[i]) })
	}
	return g.Wait()
}

// buildBlockRuns makes the runs of a segment from its index. If an object fails for good, it records the fault instead.
func (c *segmentChecker) buildBlockRuns(ctx context.Context, s *segment) error {
	if s.lacksIndex() {
		s.faultyObject = s.Object
		return nil
	}
	objects, next := c.source.Archive, *s
	next.packCount = int64(len(c.listedPackIDs[segmentKeyOf(s.Object)]))
	next.faultyObject, next.faultCause = archive.Name{}, causeMissing
	failed := s.Object
	index, err := retryIfDamaged(func() (object.Index, error) { return objects.ReadIndex(ctx, s.Object) })
	if errors.Is(err, bucket.ErrNoObject) {
		return c.handleMissingIndex(s, next)
	} else if err == nil {
		err = c.classifyMissingPacks(&next, index)
	}
	runs := map[queueKey][]queueRun{}
	if err == nil {
		failed, err = next.eachBlock(index, "", func(p *object.Pack) ([]byte, error) {
			return retryIfDamaged(func() ([]byte, error) { return objects.ReadPlace(ctx, p.Name, p.Map) })
		}, func(p *object.Pack, b object.Block) {
			q := queueKey{b.Topic, b.Queue}
			runs[q] = addBlockToRuns(runs[q], b, p.Topics[b.Topic],
				slices.Contains(next.expiredPackIDs, objectID(p.Name)))
		})
	}
	if remote.Unreadable(err) {
		s.faultyObject, s.faultCause = failed, causeOf(err)
		return nil
	} else if err != nil {
		return err
	}
	var all []queueRun
	for _, some := range runs {
		all = append(all, some...)
	}
	next.setRuns(all)
	if next.faultyObject.Kind == "" && index.MayHaveDamage() {
		next.faultCause = causeRecords
	}
	*s = next
	return nil
}

// classifyMissingPacks finds out which missing packs of a segment have expired. Any other missing pack is a fault.
func (c *segmentChecker) classifyMissingPacks(s *segment, index object.Index) error {
	before := s.expiredPackIDs
	s.expiredPackIDs = nil
	for _, part := range index {
		for _, p := range part.Packs {
			id := objectID(p.Name)
			if !part.Overlaps(s.Range) || slices.Contains(c.listedPackIDs[segmentKeyOf(p.Name)], id) {
				continue
			}
			if slices.Contains(before, id) {
				s.expiredPackIDs = append(s.expiredPackIDs, id)
			} else if gone, err := c.isAbsenceExplained(s, id, p.Pack); err != nil {
				return err
			} else if gone {
				s.expiredPackIDs = append(s.expiredPackIDs, id)
			} else {
				s.faultyObject = p.Name
			}
		}
	}
	return nil
}

// isAbsenceExplained reports whether a missing object of a segment was marked for deletion or given up, or all its
// known contents have expired.
func (c *segmentChecker) isAbsenceExplained(s *segment, id uint64, contents ...archive.Pack) (bool, error) {
	if marked, err := c.fetchMarkedIDs(); err != nil || marked[id] {
		return err == nil, err
	}
	if gaps, err := c.fetchGaps(); err != nil || covers(gaps, s.Range) {
		return err == nil, err
	}
	expired, err := c.fetchExpiryRecord()
	kept := slices.ContainsFunc(contents, func(p archive.Pack) bool { return !expired.Explains(p) })
	return err == nil && len(contents) > 0 && !kept, err
}

// handleMissingIndex handles a segment whose index is missing. Expiry deletes an index only after all its packs.
func (c *segmentChecker) handleMissingIndex(s *segment, next segment) (err error) {
	var runs []queueRun
	var live []archive.Pack
	s.eachRun(func(q queueKey, r blockRun) {
		if r.blockCount > 0 {
			live = append(live, archive.Pack{
				Name: s.Object, Newest: r.newestTime, Topics: map[string]int64{q.topic: r.retentionMillis},
			})
		}
		r.blockCount = 0
		runs = append(runs, queueRun{q, r})
	})
	gone := len(runs) > 0 && len(live) == 0
	if !gone {
		gone, err = c.isAbsenceExplained(s, objectID(s.Object), live...)
	}
	if gone {
		next.expiredPackIDs, next.packCount = nil, 0
		next.setRuns(runs)
	} else {
		next.faultyObject = s.Object
	}
	*s = next
	return err
}
