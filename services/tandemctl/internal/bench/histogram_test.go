package bench

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestHistogram(t *testing.T) {
	var h Histogram
	if h.Percentile(0.5) != 0 || h.Mean() != 0 || len(h.Spans()) != 0 {
		t.Error("an empty one is not empty")
	}
	r := rand.New(rand.NewPCG(1, 2))
	var all []time.Duration
	for range 20_000 {
		d := time.Duration(1) << r.IntN(36)
		d += time.Duration(r.Int64N(int64(d)))
		h.Add(d)
		all = append(all, d)
	}
	slices.Sort(all)
	for _, p := range []float64{0, 0.001, 0.5, 0.9, 0.99, 0.999, 1} {
		want := all[max(int(p*float64(len(all))+0.999999)-1, 0)]
		if got := h.Percentile(p); got < want || got > want+want/steps {
			t.Errorf("percentile %v: %v, want %v and at most 1/%d more", p, got, want, steps)
		}
	}
	sum, before := int64(0), time.Duration(0)
	for _, s := range h.Spans() {
		sum += s.Count
		if s.UpTo <= before {
			t.Errorf("a span ends at %v, the one before it at %v", s.UpTo, before)
		}
		before = s.UpTo
	}
	if sum != int64(len(all)) || len(h.Spans()) > mostSpans || before != all[len(all)-1] {
		t.Errorf("%d spans with %d, the last up to %v", len(h.Spans()), sum, before)
	}
	h.Add(1 << 50) // above all buckets
	h.Add(-1)
	if h.Percentile(1) != upTo(buckets-1) && h.Percentile(1) != 1<<50 {
		t.Errorf("%v", h.Percentile(1))
	}
}

// TestBuckets: each value is in a bucket that ends at it or above, and above the end of the bucket before.
func TestBuckets(t *testing.T) {
	for shift := range topBit {
		for _, d := range []int64{-1, 0, 1, 7} {
			v := max(int64(1)<<shift+d, 0)
			if i := bucketOf(v); int64(upTo(i)) < v || i > 0 && int64(upTo(i-1)) >= v {
				t.Errorf("%d is in bucket %d, up to %d", v, i, upTo(i))
			}
		}
	}
}
