package light

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// Tally counts the outcomes of sends, pulls or deliveries. The zero value is ready, and safe for concurrent use.
type Tally struct {
	mu     sync.Mutex
	counts Counts
}

// Counts are the outcomes that a Tally has seen.
type Counts struct {
	Good, Failed int
	FirstError   error
	Times        []time.Duration // of the good ones
}

// Add counts a good outcome that took so long.
func (t *Tally) Add(took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts.Good++
	t.counts.Times = append(t.counts.Times, took)
}

// Fail counts a failure.
func (t *Tally) Fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts.Failed++
	t.counts.FirstError = cmp.Or(t.counts.FirstError, err)
}

// Good returns the number of good outcomes since the last Take.
func (t *Tally) Good() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts.Good
}

// Take returns the counts, and begins again at zero.
func (t *Tally) Take() Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.counts
	t.counts = Counts{}
	return c
}

// Percentile returns the time that so many percent of the good outcomes do not exceed; 0 if there are none.
func (c Counts) Percentile(percent int) time.Duration {
	if len(c.Times) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(c.Times))[(len(c.Times)-1)*percent/100]
}
