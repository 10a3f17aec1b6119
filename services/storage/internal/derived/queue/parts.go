package queue

import (
	"slices"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

const (
	// A part grows until it has minPartUnits units, and then until it has one partShare-th of its queue's bytes. So even
	// a queue with a billion units has only hundreds of parts.
	minPartUnits, partShare = 1024, 32
	// The bytes of a queue may be off by one errorShare-th.
	errorShare = 16
)

// parts has the bytes of a queue's messages, for ranges of queue offsets. Retention and truncation only remove parts,
// and need no reads. The units that no part covers have yet to be counted.
type parts struct {
	list  []summary.Part // It is in ascending order, and has no overlaps.
	bytes int64
}

// add takes a part that overlaps no other.
func (ps *parts) add(p summary.Part) {
	ps.bytes += p.Bytes
	i := len(ps.list)
	for i > 0 && ps.list[i-1].From > p.From {
		i--
	}
	if i > 0 {
		before := &ps.list[i-1]
		isSmall := p.To-before.From <= minPartUnits || before.Bytes+p.Bytes <= ps.bytes/partShare
		if before.To == p.From && isSmall {
			before.To, before.Bytes, before.LogEnd = p.To, before.Bytes+p.Bytes, p.LogEnd
			return
		}
	}
	ps.list = slices.Insert(ps.list, i, p)
}

// remove forgets the parts that meet a condition.
func (ps *parts) remove(condition func(summary.Part) bool) {
	ps.list, ps.bytes = slices.DeleteFunc(ps.list, condition), 0
	for _, p := range ps.list {
		ps.bytes += p.Bytes
	}
}

// beginAt forgets the parts below a queue offset. A part that lies only partly below stays, if it is too small to
// matter.
func (ps *parts) beginAt(lo int64) {
	if len(ps.list) == 0 || ps.list[0].From >= lo {
		return
	}
	ps.remove(func(p summary.Part) bool { return p.To <= lo })
	all := ps.bytes
	ps.remove(func(p summary.Part) bool { return p.From < lo && p.Bytes > (all-p.Bytes)/errorShare })
}

// firstGap returns the first range of [lo, hi) that no part covers. It is empty if there is none.
func (ps *parts) firstGap(lo, hi int64) (from, to int64) {
	for _, p := range ps.list {
		if p.From > lo {
			return lo, p.From
		}
		lo = max(lo, p.To)
	}
	return lo, hi
}

// bytesFrom estimates the bytes from a queue offset on. It follows beginAt.
func (ps *parts) bytesFrom(lo int64) int64 {
	if len(ps.list) == 0 || ps.list[0].From >= lo {
		return ps.bytes
	}
	first := ps.list[0]
	removed := float64(lo-first.From) / float64(first.To-first.From)
	return ps.bytes - int64(removed*float64(first.Bytes))
}
