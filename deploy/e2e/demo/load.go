package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

// topic is where the demo's own messages go.
const topic = "TandemDemo"

const workers = 8

// startLoad puts messages from several workers until it is stopped.
func (s *story) startLoad(ctx context.Context) *rig.Load {
	s.sent.TakeStatuses() // left over from the end of the last load
	load := &rig.Load{}
	for range workers {
		load.Repeat(ctx, 0, func(ctx context.Context) { s.sent.PutNext(ctx, s.writer) })
	}
	return load
}

// takeStatuses returns the statuses of puts since the last call.
func (s *story) takeStatuses() string {
	counts := map[string]int{}
	for status, n := range s.sent.TakeStatuses() {
		if status == rig.Unknown || status == rig.NotStored {
			status = "no answer"
		}
		counts[status] += n
	}
	var out []string
	first := []string{"PUT_OK", "FLUSH_SLAVE_TIMEOUT", "SLAVE_NOT_AVAILABLE"}
	for _, status := range append(first, slices.Sorted(maps.Keys(counts))...) {
		if counts[status] > 0 {
			out = append(out, fmt.Sprintf("%s %d", status, counts[status]))
		}
		delete(counts, status)
	}
	return cmp.Or(strings.Join(out, ", "), "puts wait")
}
