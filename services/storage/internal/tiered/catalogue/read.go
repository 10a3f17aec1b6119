package catalogue

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	// A consumer that has read n consecutive blocks gets n more fetched ahead, within these bounds.
	aheadBlocks, aheadBytes = 32, 8 << 20
	// maxStreaks is after how many further blocks a consumer's readStreak may be forgotten.
	maxStreaks = 8192
)

var errNotLoaded = store.ErrArchiveUnavailable.WithMsg("the catalogue of the archive does not reach the local log yet")

// reader answers one call from a view, for a log with a first offset.
type reader struct {
	*Catalogue
	snapshot      *view
	localLogStart int64
}

// serveRead tries to answer a call from the caches. Otherwise it runs the call in the background, so that all its
// fetches happen even if the caller does not wait.
func serveRead[T any](
	ctx context.Context, c *Catalogue, k cacheKey, call func(context.Context, reader) (T, error),
) (T, error) {
	try := func(ctx context.Context) (value T, size int64, err error) {
		for {
			first := c.opts.Node.First()
			v := c.viewIfReadableTo(first)
			if v == nil {
				c.wakeUrgently.Send()
				return value, 0, errNotLoaded
			}
			// A newer view may explain a failure, and may have what has left the log meanwhile.
			value, err = call(ctx, reader{c, v, first})
			if now := c.opts.Node.First(); now == first && v == c.viewIfIndexedTo(now) {
				return value, 0, err
			}
		}
	}
	k.id = uint64(c.opts.Node.First()) // An answer for an earlier first offset lacks messages.
	value, _, err := try(watermark.NoWait)
	if err == error(errPending) { //nolint:errorlint // Other errors have the same reason.
		value, err = fetchSpec[T]{key: k, load: try}.get(ctx, &c.pendingReads)
	}
	switch {
	case err == nil, errors.Is(err, store.ErrNoRecord), errors.Is(err, store.ErrArchiveUnavailable):
		return value, err
	case errors.Is(err, object.ErrDamaged):
		return value, store.ErrArchiveDamaged.Wrap(err)
	}
	return value, store.ErrArchiveUnavailable.Wrap(err)
}

// Read implements store.Archive.
func (c *Catalogue) Read(ctx context.Context, topic string, queueID int32, offset int64) (store.Archived, error) {
	q := queueKey{topic, queueID}
	return serveRead(ctx, c, cacheKey{kind: kindRead, offset: offset, queue: q},
		func(ctx context.Context, r reader) (store.Archived, error) {
			for at := offset; ; {
				b, ok, err := r.findBlock(ctx, q, at, math.MinInt64)
				if !ok {
					return store.Archived{First: store.NotArchived}, err
				}
				r.trackStreakAndReadAhead(q, at, b)
				from := max(at, b.First)
				if records, err := r.recordsOf(ctx, b, from); !errors.Is(err, errGivenUp) {
					return store.Archived{First: from, Records: records}, err
				}
				at = b.endQueueOffset()
			}
		})
}

// SearchByTime implements store.Archive.
func (c *Catalogue) SearchByTime(ctx context.Context, topic string, queueID int32, storeTime int64) (int64, error) {
	q := queueKey{topic, queueID}
	return serveRead(ctx, c, cacheKey{kind: kindSearch, offset: storeTime, queue: q},
		func(ctx context.Context, r reader) (int64, error) {
			for from := int64(0); ; {
				b, ok, err := r.findBlock(ctx, q, from, storeTime)
				if !ok {
					return store.NotArchived, err
				} else if b.Oldest >= storeTime {
					return b.First, nil
				}
				records, err := r.recordsOf(ctx, b, b.First)
				if errors.Is(err, object.ErrDamaged) || errors.Is(err, errGivenUp) {
					return b.First, nil
				} else if err != nil {
					return store.NotArchived, err
				}
				var v record.View
				if i := slices.IndexFunc(records, func(data []byte) bool {
					return record.Decode(data, &v) != nil || v.StoreTimestamp >= storeTime
				}); i >= 0 {
					return b.First + int64(i), nil
				}
				from = b.endQueueOffset() // The block's later records were truncated.
			}
		})
}

// FirstAfterLogOffset implements store.Archive. It reads only pages, so that a new master does not wait for the bucket.
func (c *Catalogue) FirstAfterLogOffset(ctx context.Context, topic string, queueID int32, offset int64) (int64, error) {
	q, r := queueKey{topic, queueID}, reader{Catalogue: c, localLogStart: c.opts.Node.First()}
	if r.snapshot = c.viewIfIndexedTo(r.localLogStart); r.snapshot == nil {
		c.wakeUrgently.Send()
		return 0, errNotLoaded
	}
	e, ok, err := r.extentOf(r.snapshot, q, r.localLogStart)
	from, found := offset, blockRun{first: store.NotArchived, logOffset: r.localLogStart}
	if err == nil && offset < r.snapshot.indexedEnd() {
		from, err = r.segmentStart(ctx, offset)
	}
	if err == nil && ok && e.lastRunLogOffset >= from {
		var first blockRun
		if first, ok, err = r.findRun(ctx, q, e, func(r blockRun) bool { return r.logOffset >= from }); ok {
			found = first
		}
	}
	return found.first, cmp.Or(err, r.snapshot.checkNoUnreadIndex(archive.Range{From: from, To: found.logOffset}))
}

// segmentStart returns where the segment with a log offset begins. In a gap it returns the offset.
func (r reader) segmentStart(ctx context.Context, offset int64) (int64, error) {
	segments, err := r.segmentsOf(ctx, r.snapshot.pages[r.snapshot.pageIndexAt(offset)])
	for _, s := range segments {
		if s.From <= offset && offset < s.To {
			return s.From, nil
		}
	}
	return offset, err
}

// Record implements store.Archive.
func (c *Catalogue) Record(ctx context.Context, offset int64) ([]byte, error) {
	return serveRead(ctx, c, cacheKey{kind: kindRecord, offset: offset}, func(ctx context.Context, r reader) ([]byte, error) {
		if offset < 0 || offset >= r.snapshot.indexedEnd() {
			return nil, store.ErrNoRecord.With("offset", offset)
		}
		segments, err := r.segmentsOf(ctx, r.snapshot.pages[r.snapshot.pageIndexAt(offset)])
		i := slices.IndexFunc(segments, func(s segment) bool { return s.From <= offset && offset < s.To })
		if i < 0 || segments[i].packCount == 0 && segments[i].faultyObject.Kind == "" && !segments[i].hasUnexpired() {
			return nil, err
		}
		b, ok, err := r.blockAtLogOffset(ctx, &segments[i], offset)
		if !ok {
			return nil, err
		}
		all, err := r.blockFetch(b).get(ctx, &r.blockCache)
		if errors.Is(err, errGivenUp) {
			return nil, nil
		}
		var v record.View
		for _, data := range all.records {
			if record.Decode(data, &v) == nil && v.PhysicalOffset == offset {
				return data, nil
			}
		}
		if err == nil {
			err = store.ErrNoRecord.With("offset", offset)
		}
		return nil, err
	})
}

// blockAtLogOffset returns the block with the record there. If the record has expired, ok is false and err nil.
func (r reader) blockAtLogOffset(ctx context.Context, s *segment, offset int64) (b blockRef, ok bool, err error) {
	index, err := r.segmentIndexOf(ctx, s)
	if err != nil {
		return b, false, err
	}
	var failed error
	absent := error(store.ErrNoRecord.With("offset", offset))
	part := index[slices.IndexFunc(index, func(p object.Part) bool { return offset < p.To })]
	for _, p := range part.Packs {
		blocks, err := p.Blocks()
		if err == nil && !slices.ContainsFunc(blocks, func(b object.Block) bool {
			return b.Topic != "" && b.Log.From <= offset && offset < b.Log.To
		}) {
			continue
		}
		if slices.Contains(s.expiredPackIDs, objectID(p.Name)) {
			absent = nil
			continue
		}
		data, err := r.packRecordMap(ctx, &p)
		if err == nil {
			b.Block, ok, err = p.FindBlock(data, offset)
		}
		if b.pack = p.Name; ok {
			return b, true, nil
		}
		failed = cmp.Or(failed, err) // It does not matter if another pack has the record.
	}
	return b, false, cmp.Or(failed, absent)
}

// findBlock returns the first block of a queue that has an offset from a given one on, and may have a record that was
// stored at or after a time.
func (r reader) findBlock(ctx context.Context, q queueKey, offset, time int64) (b blockRef, ok bool, err error) {
	var found blockRun
	e, ok, err := r.extentOf(r.snapshot, q, r.localLogStart)
	if ok && err == nil {
		found, ok, err = r.findRun(ctx, q, e, func(r blockRun) bool { return r.end > offset && r.newestTime >= time })
	}
	if err != nil {
		return b, false, err
	} else if !ok {
		return b, false, r.snapshot.checkNoUnreadIndex(archive.Range{To: r.localLogStart})
	}
	if found.first > offset {
		if err := r.snapshot.checkNoUnreadIndex(archive.Range{To: found.logOffset}); err != nil {
			return b, false, err
		}
	}
	blocks, err := r.blocksOf(ctx, q, found)
	if i := slices.IndexFunc(blocks, func(b blockRef) bool {
		return b.endQueueOffset() > offset && b.Newest >= time
	}); i >= 0 {
		return blocks[i], true, nil
	} else if err == nil {
		err = errDisk.WithMsg("a page of the catalogue does not fit its index")
	}
	return b, false, err
}

// findRun returns the first run of a queue that passes a test, which all later runs pass too.
func (r reader) findRun(
	ctx context.Context, q queueKey, e queueExtent, test func(blockRun) bool,
) (found blockRun, ok bool, err error) {
	for lo, hi := r.snapshot.pageIndexAt(e.firstRunLogOffset), r.snapshot.pageIndexAt(e.lastRunLogOffset)+1; lo < hi; {
		mid := (lo + hi) / 2
		var runs []blockRun
		next := mid
		for ; next < hi && len(runs) == 0; next++ { // A page without the queue decides nothing.
			if runs, err = r.blockRunsOf(ctx, r.snapshot.pages[next], q, e); err != nil {
				return found, false, err
			}
		}
		switch i := slices.IndexFunc(runs, test); {
		case len(runs) == 0:
			hi = mid
		case i < 0:
			lo = next
		case i > 0:
			return runs[i], true, nil
		default:
			found, ok, hi = runs[0], true, mid
		}
	}
	return found, ok, nil
}

// blockEnd is a queue offset at which a block ends.
type blockEnd struct {
	queue       queueKey
	queueOffset int64
}

// readStreak says how many consecutive blocks a consumer has read, and has the cache key of the last one.
type readStreak struct {
	blockCount int
	lastBlock  cacheKey
}

// trackStreakAndReadAhead records that a consumer reads a block. If it has just finished the block before, that block
// is released, and the next ones are fetched ahead.
func (r reader) trackStreakAndReadAhead(q queueKey, offset int64, b blockRef) {
	from, to := blockEnd{q, offset}, blockEnd{q, b.endQueueOffset()}
	r.mu.Lock()
	t, entered := r.readStreaks[0][from]
	if !entered {
		t, entered = r.readStreaks[1][from]
	}
	if len(r.readStreaks[0]) >= maxStreaks {
		r.readStreaks = [2]map[blockEnd]readStreak{{}, r.readStreaks[0]}
	}
	if _, tracked := r.readStreaks[0][to]; entered || !tracked {
		r.readStreaks[0][to] = readStreak{min(t.blockCount+1, aheadBlocks), b.cacheKey()}
	}
	r.mu.Unlock()
	if entered {
		r.blockCache.endLease(t.lastBlock)
		r.blockCache.getOrStartFetch(r.blockFetch(b).untyped(), false) // The current block is fetched first.
		r.fetchAhead(q, b, t.blockCount)
	}
}

// fetchAhead starts the fetches for some blocks after a given one, or for the pages and indexes that list them.
func (r reader) fetchAhead(q queueKey, after blockRef, blocks int) {
	ctx, e, room := watermark.NoWait, r.snapshot.extent(q), int64(aheadBytes)
	for _, p := range r.snapshot.pages[r.snapshot.pageIndexAt(after.Log.From) : r.snapshot.pageIndexAt(e.lastRunLogOffset)+1] {
		runs, err := r.blockRunsOf(ctx, p, q, e)
		for _, run := range runs {
			if run.end <= after.endQueueOffset() {
				continue
			}
			list, err := r.blocksOf(ctx, q, run)
			if err != nil {
				blocks, room = blocks-int(run.blockCount), room-int64(run.blockCount)*after.Size
			}
			for _, b := range list {
				if b.First >= after.endQueueOffset() {
					blocks, room = blocks-1, room-b.Size
					if blocks < 0 || room < 0 || r.blockCache.getOrStartFetch(r.blockFetch(b).untyped(), true) == nil {
						return
					}
				}
			}
			if blocks <= 0 || room <= 0 {
				return
			}
		}
		if err != nil { // The page is on its way, and counts as a block.
			if blocks--; blocks <= 0 {
				return
			}
		}
	}
}
