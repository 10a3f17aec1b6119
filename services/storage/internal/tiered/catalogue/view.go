package catalogue

import (
	"maps"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
)

// view is the catalogue at one moment. It does not change once it is published, except for verifiedEpoch.
type view struct {
	pages []page
	// extentIndex has the position of each queue's extent, so that loading a run takes only one lookup.
	extentIndex map[queueKey]int
	extents     []queueExtent
	// sources follow each other, and the last one is the group's own archive. They are nil until the bucket has answered.
	sources []Source
	// fault is the first fault among the segments. A segment whose index has never been read may have any message:
	// unreadStarts has the first offsets of these segments, and unreadIndexErr the fault of one.
	fault, unreadIndexErr *errdefs.Error
	unreadStarts          []int64
	// hasMissing says that an object is missing or damaged. Either can pass, as when the archive is being copied.
	hasMissing bool
	// hasDamagedRecords says that a segment has damaged records, so that a master may upload it again.
	hasDamagedRecords bool
	// verifiedEpoch is the id of the last epoch of a history that the pages are known to fit.
	verifiedEpoch atomic.Uint64
}

// queueExtent is what the archive has of a queue since the queue last restarted at offset 0.
type queueExtent struct {
	// first is the lowest queue offset that has not expired, and end follows the highest one.
	first, end int64
	// firstRunAt and lastRunAt are the log offsets of the queue's first unexpired run and of its last run.
	firstRunAt, lastRunAt int64
	hasUnexpired          bool
}

// indexedEnd returns the offset up to which the view knows the log.
func (v *view) indexedEnd() int64 {
	if len(v.pages) == 0 {
		return 0
	}
	return v.pages[len(v.pages)-1].To
}

// pageAt returns the position of the page with a log offset, or the number of pages.
func (v *view) pageAt(offset int64) int {
	return sort.Search(len(v.pages), func(i int) bool { return v.pages[i].To > offset })
}

func (v *view) sourceAt(offset int64) Source {
	return v.sources[slices.IndexFunc(v.sources, func(s Source) bool { return s.To > offset })]
}

func (v *view) clone() *view {
	return &view{
		pages: slices.Clone(v.pages), extentIndex: maps.Clone(v.extentIndex), extents: slices.Clone(v.extents),
		sources: v.sources, hasMissing: v.hasMissing, hasDamagedRecords: v.hasDamagedRecords,
		fault: v.fault, unreadIndexErr: v.unreadIndexErr, unreadStarts: slices.Clone(v.unreadStarts),
	}
}

// addSegment adds the next segment of the log, which lies in a page, to the view.
func (v *view) addSegment(p *page, s *segment) {
	if s.cause == causeRecords {
		p.faulty, v.hasDamagedRecords = true, true
	}
	if s.faultyObject.Kind != "" {
		err := faultOf(s.faultyObject, s.cause)
		if p.hasUnexpired, p.faulty = true, true; v.fault == nil {
			v.fault = err
		}
		v.hasMissing = v.hasMissing || s.cause != causeCold
		if len(s.encodedRuns) == 0 {
			v.unreadIndexErr, v.unreadStarts = err, append(v.unreadStarts, s.From)
		}
	}
	s.eachRun(func(q queueKey, r blockRun) {
		i, known := v.extentIndex[q]
		if !known {
			i, v.extents = len(v.extents), append(v.extents, queueExtent{})
			v.extentIndex[q] = i
		}
		e := &v.extents[i]
		if !e.hasUnexpired || r.first < e.end { // If the offset goes back, the earlier messages are of a deleted topic.
			e.first, e.firstRunAt, e.hasUnexpired = r.first, r.logOffset, r.blockCount > 0
		}
		e.end, e.lastRunAt, p.hasUnexpired = r.end, r.logOffset, p.hasUnexpired || r.blockCount > 0
	})
}

// checkIndexed returns an error if a range of the log has a segment of which the view knows nothing.
func (v *view) checkIndexed(r archive.Range) error {
	if i, _ := slices.BinarySearch(v.unreadStarts, r.From); i < len(v.unreadStarts) && v.unreadStarts[i] < r.To {
		return v.unreadIndexErr
	}
	return nil
}

func (v *view) extent(q queueKey) queueExtent {
	if i, known := v.extentIndex[q]; known {
		return v.extents[i]
	}
	return queueExtent{}
}
