package slavetrace

import (
	"slices"
	"sort"
	"time"
)

// keptSamples is how many of its last samples a timeline keeps at least; it keeps twice as many at most. The dispatcher
// is seldom more than a few appends behind.
const keptSamples = 8192

// sample says when the log reached an offset.
type sample struct {
	offset int64
	at     time.Time
}

// timeline has the samples of one stage, such as the write, in ascending order.
type timeline struct {
	startOffset int64 // It knows nothing of the log up to this offset.
	samples     []sample
}

func (t *timeline) restart(from int64) { t.startOffset, t.samples = from, t.samples[:0] }

func (t *timeline) endOffset() int64 {
	if len(t.samples) == 0 {
		return t.startOffset
	}
	return t.samples[len(t.samples)-1].offset
}

func (t *timeline) add(offset int64, at time.Time) {
	if offset <= t.endOffset() {
		return
	}
	if len(t.samples) == 2*keptSamples {
		t.startOffset = t.samples[keptSamples-1].offset
		t.samples = slices.Delete(t.samples, 0, keptSamples)
	}
	t.samples = append(t.samples, sample{offset, at})
}

// samplesAround returns the first sample at or beyond an offset, and the sample before it. An unknown sample is zero.
func (t *timeline) samplesAround(offset int64) (found, before sample) {
	if offset <= t.startOffset || offset > t.endOffset() {
		return sample{}, sample{}
	}
	i := sort.Search(len(t.samples), func(i int) bool { return t.samples[i].offset >= offset })
	if i > 0 {
		before = t.samples[i-1]
	}
	return t.samples[i], before
}
