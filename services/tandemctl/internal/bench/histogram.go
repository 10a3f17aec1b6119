package bench

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// A histogram's buckets: one for each nanosecond below 2*steps, then `steps` for each doubling, so that a bucket is at most
// 1/steps of its values wide, up to 2^topBit nanoseconds (more than half an hour).
const (
	stepBits = 6
	steps    = 1 << stepBits
	topBit   = 41
	buckets  = (topBit - stepBits + 1) * steps
)

// Histogram counts durations; its size does not grow. Add may be called concurrently, but not
// beside the other methods.
type Histogram struct {
	counts [buckets]atomic.Int64
	n, sum atomic.Int64
	most   atomic.Int64
}

// Add counts one duration.
func (h *Histogram) Add(d time.Duration) {
	v := max(int64(d), 0)
	h.counts[bucketOf(v)].Add(1)
	h.n.Add(1)
	h.sum.Add(v)
	for old := h.most.Load(); v > old && !h.most.CompareAndSwap(old, v); old = h.most.Load() {
	}
}

// bucketOf returns the bucket of a value, 0 or more.
func bucketOf(v int64) int {
	shift := max(bits.Len64(uint64(v))-stepBits-1, 0)
	return min(shift*steps+int(v>>shift), buckets-1)
}

// upTo returns the largest value of a bucket.
func upTo(bucket int) time.Duration {
	shift := max(bucket/steps-1, 0)
	return time.Duration(int64(bucket-shift*steps+1)<<shift - 1)
}

// Percentile returns a value that the part p, 0 to 1, does not exceed, to within a bucket.
func (h *Histogram) Percentile(p float64) time.Duration {
	rank, seen := int64(p*float64(h.n.Load())+0.999999), int64(0)
	for i := range h.counts {
		seen += h.counts[i].Load()
		if seen >= max(rank, 1) {
			return min(upTo(i), h.Max())
		}
	}
	return h.Max()
}

// Count returns how many durations were added.
func (h *Histogram) Count() int64 { return h.n.Load() }

// Max returns the longest duration.
func (h *Histogram) Max() time.Duration { return time.Duration(h.most.Load()) }

// Mean returns the average; 0 of none.
func (h *Histogram) Mean() time.Duration {
	return time.Duration(h.sum.Load() / max(h.n.Load(), 1))
}

// Span is a stretch of a histogram: what is above the one before it, up to and with this.
type Span struct {
	UpTo  time.Duration
	Count int64
}

// mostSpans bounds the lines of a printed histogram.
const mostSpans = 20

// Spans divides the values evenly by their logarithms, four stretches for each doubling or fewer where they would be too many.
func (h *Histogram) Spans() []Span {
	first, last := -1, 0
	for i := range h.counts {
		if h.counts[i].Load() > 0 {
			if first < 0 {
				first = i
			}
			last = i
		}
	}
	if first < 0 {
		return nil
	}
	width := steps / 4
	for last/width-first/width >= mostSpans {
		width *= 2
	}
	var all []Span
	for from := first / width * width; from <= last; from += width {
		s := Span{UpTo: upTo(min(from+width, buckets) - 1)}
		for i := from; i < min(from+width, buckets); i++ {
			s.Count += h.counts[i].Load()
		}
		all = append(all, s)
	}
	all[len(all)-1].UpTo = h.Max()
	return all
}
