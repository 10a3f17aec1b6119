package catalogue

import (
	"context"
	"errors"
	"slices"
	"unsafe"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
)

// blockRef is a block of a pack, clipped to the node's history.
type blockRef struct {
	object.Block
	pack archive.Name
}

func (b blockRef) endQueueOffset() int64 { return b.First + b.Count }
func (b blockRef) cacheKey() cacheKey {
	return cacheKey{kind: kindRecords, id: objectID(b.pack), offset: b.At}
}

func sliceMemory[T any](s []T) int64 { return int64(cap(s)) * int64(unsafe.Sizeof(s[0])) }

// retryIfDamaged repeats a request whose answer is damaged, as that may have happened on the way.
func retryIfDamaged[T any](request func() (T, error)) (T, error) {
	value, err := request()
	if errors.Is(err, object.ErrDamaged) {
		return request()
	}
	return value, err
}

func (r reader) segmentsOf(ctx context.Context, p page) ([]segment, error) {
	key := cacheKey{kind: kindPage, id: p.serial}
	return fetchSpec[[]segment]{key, p.fileSize, func(context.Context) ([]segment, int64, error) {
		_, segments, err := r.readPage(p)
		if err != nil {
			if r.snapshot == r.view.Load() { // The indexer loads the pages again, and builds what is broken.
				r.needsReload.Store(true)
				r.wakeIndexer.Send()
			}
			return nil, 0, errDisk.Wrap(err)
		}
		return segments, 2*p.fileSize + sliceMemory(segments), nil
	}}.get(ctx, &r.objectCache)
}

// blockRunsOf returns the runs of a queue in a page that have not expired, and belong to an extent.
func (r reader) blockRunsOf(ctx context.Context, p page, q queueKey, e queueExtent) ([]blockRun, error) {
	load := func(ctx context.Context) (runs []blockRun, size int64, err error) {
		segments, err := r.segmentsOf(ctx, p)
		for i := range segments {
			segments[i].eachRun(func(of queueKey, run blockRun) {
				if run.segmentPosition = int32(i); of == q && run.blockCount > 0 {
					runs = append(runs, run)
				}
			})
		}
		return runs, sliceMemory(runs), err
	}
	key := cacheKey{kind: kindRuns, id: p.serial, queue: q}
	runs, err := fetchSpec[[]blockRun]{key: key, load: load}.get(ctx, &r.queueCache)
	for len(runs) > 0 && runs[0].logOffset < e.firstRunLogOffset {
		runs = runs[1:]
	}
	return runs, err
}

func (r reader) segmentIndexOf(ctx context.Context, s *segment) (object.Index, error) {
	// The topics of each pack become a map.
	n, cost := s.Object, 4*s.indexSize
	source := r.snapshot.sourceAt(s.From)
	load := func(ctx context.Context) (object.Index, int64, error) {
		index, err := retryIfDamaged(func() (object.Index, error) { return source.Archive.ReadIndex(ctx, n) })
		if r.observeFetch(ctx, n, err); errors.Is(err, object.ErrDamaged) {
			err = faultError(n, causeDamaged)
		}
		return index, cost, err
	}
	return fetchSpec[object.Index]{cacheKey{kind: kindIndex, id: objectID(n)}, cost, load}.get(ctx, &r.objectCache)
}

func (r reader) readPackRange(ctx context.Context, pack archive.Name, p object.Place) ([]byte, error) {
	data, err := retryIfDamaged(func() ([]byte, error) { return r.snapshot.sourceAt(pack.From).Archive.ReadPlace(ctx, pack, p) })
	r.observeFetch(ctx, pack, err)
	return data, err
}

func (r reader) packRecordMap(ctx context.Context, p *object.Pack) ([]byte, error) {
	n, place := p.Name, p.Map
	key := cacheKey{kind: kindMap, id: objectID(n)}
	return fetchSpec[[]byte]{key, place.Size, func(ctx context.Context) ([]byte, int64, error) {
		data, err := r.readPackRange(ctx, n, place)
		return data, place.Size, err
	}}.get(ctx, &r.objectCache)
}

// blocksOf returns the blocks that a run consists of.
func (r reader) blocksOf(ctx context.Context, q queueKey, of blockRun) ([]blockRef, error) {
	p := r.snapshot.pages[r.snapshot.pageIndexAt(of.logOffset)]
	load := func(ctx context.Context) (blocks []blockRef, size int64, err error) {
		segments, err := r.segmentsOf(ctx, p)
		if err != nil {
			return nil, 0, err
		}
		s := &segments[of.segmentPosition]
		index, err := r.segmentIndexOf(ctx, s)
		if err != nil {
			return nil, 0, err
		}
		mapOf := func(p *object.Pack) ([]byte, error) { return r.packRecordMap(ctx, p) }
		failed, err := s.eachBlock(index, q.topic, mapOf, func(p *object.Pack, b object.Block) {
			if b.Topic == q.topic && b.Queue == q.id && b.Log.From >= of.logOffset && len(blocks) < int(of.blockCount) {
				b.Topic = q.topic
				blocks = append(blocks, blockRef{b, p.Name})
			}
		})
		if errors.Is(err, object.ErrDamaged) {
			err = faultError(failed, causeDamaged)
		}
		return blocks, sliceMemory(blocks), err
	}
	return fetchSpec[[]blockRef]{key: cacheKey{kindBlocks, p.serial, of.logOffset, q}, load: load}.
		get(ctx, &r.queueCache)
}

// eachBlock calls f for the blocks of queues within the segment, in the order of the log for each queue. With a topic,
// it leaves out the packs that lack it. It returns the name of the pack at which it fails.
func (s *segment) eachBlock(
	index object.Index, topic string, mapOf func(*object.Pack) ([]byte, error), f func(*object.Pack, object.Block),
) (archive.Name, error) {
	for _, part := range index {
		for i := range part.Packs {
			p := &part.Packs[i]
			if _, has := p.Topics[topic]; !has && topic != "" || !part.Overlaps(s.Range) {
				continue
			}
			blocks, err := s.clippedPackBlocks(part, p, mapOf)
			if err != nil {
				return p.Name, err
			}
			for _, b := range blocks {
				if b.Topic != "" && b.Queue != object.NoQueue {
					f(p, b)
				}
			}
		}
	}
	return archive.Name{}, nil
}

// clippedPackBlocks returns the blocks of a pack, as far as they lie within the segment.
func (s *segment) clippedPackBlocks(part object.Part, p *object.Pack, mapOf func(*object.Pack) ([]byte, error)) (
	[]object.Block, error,
) {
	if s.From <= part.From && part.To <= s.To {
		return p.Blocks()
	}
	if !slices.Contains(s.expiredPackIDs, objectID(p.Name)) {
		data, err := mapOf(p)
		if err != nil {
			return nil, err
		}
		return p.BlocksWithin(data, s.Range)
	}
	// The pack's map of records has expired, so only the first record of each block has a known log offset.
	blocks, err := p.Blocks()
	for i := range blocks {
		blocks[i].Count = 1
	}
	return slices.DeleteFunc(blocks, func(b object.Block) bool { return b.Log.From < s.From || b.Log.From >= s.To }), err
}

// blockRecords is all records of a block, and the queue offset of the first one.
type blockRecords struct {
	firstQueueOffset int64
	records          [][]byte
}

func (r reader) blockFetch(b blockRef) fetchSpec[blockRecords] {
	// An allocation is rounded up by a quarter at most, and each record takes a slice.
	mem := b.Size + b.Size/4 + b.Count*int64(unsafe.Sizeof([]byte(nil)))
	return fetchSpec[blockRecords]{b.cacheKey(), mem, func(ctx context.Context) (all blockRecords, _ int64, err error) {
		data, err := r.readBlock(ctx, r.snapshot.sourceAt(b.pack.From), b)
		r.fetchedBytes.Add(int64(len(data)))
		var v record.View
		for rest := data; len(rest) > 0 && record.Decode(rest, &v) == nil; rest = rest[v.Size:] {
			if len(all.records) == 0 {
				all = blockRecords{v.QueueOffset, make([][]byte, 0, min(b.Count, b.Size))}
			}
			all.records = append(all.records, rest[:v.Size:v.Size])
		}
		return all, sliceMemory(data) + sliceMemory(all.records), err
	}}
}

// recordsOf returns the records of a block from a queue offset on.
func (r reader) recordsOf(ctx context.Context, b blockRef, from int64) ([][]byte, error) {
	all, err := r.blockFetch(b).get(ctx, &r.blockCache)
	if err != nil {
		return nil, err
	}
	if from < all.firstQueueOffset || b.endQueueOffset() > all.firstQueueOffset+int64(len(all.records)) {
		return nil, object.ErrDamaged.With("object", b.pack).With("at", b.At)
	}
	return all.records[from-all.firstQueueOffset : b.endQueueOffset()-all.firstQueueOffset], nil
}
