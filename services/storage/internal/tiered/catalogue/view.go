package catalogue

import (
	"maps"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
)

// view is the catalogue at one moment. It does not change once it is published, except for verifiedEpochID.
type view struct {
	pages []page
	// extentPositions has the position of each queue's extent, so that loading a run takes only one lookup.
	extentPositions map[queueKey]int
	extents         []queueExtent
	// sources follow each other, and the last one is the group's own archive. They are nil until the bucket has answered.
	sources []SourceArchive
	// firstFault is the first fault among the segments. A segment whose index has never been read may have any message:
	// unreadSegmentStarts has the first offsets of these segments, and unreadIndexErr the fault of one.
	firstFault, unreadIndexErr *errdefs.Error
	unreadSegmentStarts        []int64
	// hasMissingOrDamaged says that an object is missing or damaged. Either can pass, as while the archive is copied.
	hasMissingOrDamaged bool
	// hasDamagedRecords says that a segment has damaged records, so that a master may upload it again.
	hasDamagedRecords bool
	// verifiedEpochID is the id of the last epoch of a history that the pages are known to fit.
	verifiedEpochID atomic.Uint64
}

// queueExtent is what the archive has of a queue since the queue last restarted at offset 0.
type queueExtent struct {
	// minQueueOffset is the lowest queue offset that has not expired, and end follows the highest one.
	minQueueOffset, endQueueOffset int64
	// firstRunLogOffset and lastRunLogOffset are the log offsets of the queue's first unexpired run and its last run.
	firstRunLogOffset, lastRunLogOffset int64
	hasUnexpired                        bool
}

// indexedEnd returns the offset up to which the view knows the log.
func (v *view) indexedEnd() int64 {
	if len(v.pages) == 0 {
		return 0
	}
	return v.pages[len(v.pages)-1].To
}

// pageIndexAt returns the position of the page with a log offset, or the number of pages.
func (v *view) pageIndexAt(offset int64) int {
	return sort.Search(len(v.pages), func(i int) bool { return v.pages[i].To > offset })
}

func (v *view) sourceAt(offset int64) SourceArchive {
	return v.sources[slices.IndexFunc(v.sources, func(s SourceArchive) bool { return s.To > offset })]
}

func (v *view) clone() *view {
	return &view{
		pages: slices.Clone(v.pages), extentPositions: maps.Clone(v.extentPositions), extents: slices.Clone(v.extents),
		sources: v.sources, hasMissingOrDamaged: v.hasMissingOrDamaged, hasDamagedRecords: v.hasDamagedRecords,
		firstFault: v.firstFault, unreadIndexErr: v.unreadIndexErr,
		unreadSegmentStarts: slices.Clone(v.unreadSegmentStarts),
	}
}

// addSegment adds the next segment of the log, which lies in a page, to the view.
func (v *view) addSegment(p *page, s *segment) {
	if s.faultCause == causeRecords {
		p.faulty, v.hasDamagedRecords = true, true
	}
	if s.faultyObject.Kind != "" {
		err := faultError(s.faultyObject, s.faultCause)
		if p.hasUnexpired, p.faulty = true, true; v.firstFault == nil {
			v.firstFault = err
		}
		v.hasMissingOrDamaged = v.hasMissingOrDamaged || s.faultCause != causeCold
		if len(s.encodedRuns) == 0 {
			v.unreadIndexErr, v.unreadSegmentStarts = err, append(v.unreadSegmentStarts, s.From)
		}
	}
	s.eachRun(func(q queueKey, r blockRun) {
		i, known := v.extentPositions[q]
		if !known {
			i, v.extents = len(v.extents), append(v.extents, queueExtent{})
			v.extentPositions[q] = i
		}
		e := &v.extents[i]
		if !e.hasUnexpired || r.first < e.endQueueOffset { // An offset that goes back means the topic was deleted.
			e.minQueueOffset, e.firstRunLogOffset, e.hasUnexpired = r.first, r.logOffset, r.blockCount > 0
		}
		e.endQueueOffset, e.lastRunLogOffset, p.hasUnexpired = r.end, r.logOffset, p.hasUnexpired || r.blockCount > 0
	})
}

// checkNoUnreadIndex returns an error if a range of the log has a segment of which the view knows nothing.
func (v *view) checkNoUnreadIndex(r archive.Range) error {
	if i, _ := slices.BinarySearch(v.unreadSegmentStarts, r.From); i < len(v.unreadSegmentStarts) &&
		v.unreadSegmentStarts[i] < r.To {
		return v.unreadIndexErr
	}
	return nil
}

func (v *view) extent(q queueKey) queueExtent {
	if i, known := v.extentPositions[q]; known {
		return v.extents[i]
	}
	return queueExtent{}
}
