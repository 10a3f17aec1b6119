package litehome

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// This file applies a subscriber's offset option to a lite topic with several parts. Each part counts its offsets from
// 0, so only the store times relate the parts to each other.

// OffsetsOfLastMessages returns the offset in each part from which the last n messages of all parts together are read.
func OffsetsOfLastMessages(ctx context.Context, parts []*LiteQueue, n int64) ([]int64, error) {
	// Bisection finds the millisecond in which the tail begins: at most n messages were stored at late or after it.
	var early, late, taken int64
	var earlier, starts []int64
	for _, p := range parts {
		late, earlier, starts = max(late, p.LastStoredAt+1), append(earlier, p.MinOffset), append(starts, p.MaxOffset)
	}
	for late-early > 1 && taken < n {
		middle := early + (late-early)/2
		offsets, count, err := offsetsAtTime(ctx, parts, middle)
		switch {
		case err != nil:
			return nil, err
		case count > n:
			early, earlier = middle, offsets
		default:
			late, starts, taken = middle, offsets, count
		}
	}
	for i := range starts { // The rest is taken from the messages of that millisecond.
		more := min(n-taken, starts[i]-earlier[i])
		starts[i], taken = starts[i]-more, taken+more
	}
	return starts, nil
}

// StartOffsetsForOffset returns the offset in each part from which a subscriber reads who names one offset. Several
// parts can have reached that offset. The part that has reached it first counts, so that no message is skipped.
func StartOffsetsForOffset(ctx context.Context, parts []*LiteQueue, offset int64) ([]int64, error) {
	named, since := -1, int64(0)
	starts := make([]int64, len(parts))
	for i, p := range parts {
		if starts[i] = offset; offset > p.MaxOffset {
			continue
		}
		before, err := p.messageAt(ctx, offset-1) // A message that retention has removed has the time 0.
		if err != nil {
			return nil, err
		}
		if named < 0 || before.GetStoreTimestamp() < since {
			named, since = i, before.GetStoreTimestamp()
		}
	}
	if named < 0 {
		return starts, nil
	}
	starts, _, err := offsetsAtTime(ctx, parts, since)
	if err == nil {
		starts[named] = offset
	}
	return starts, err
}

// offsetsAtTime returns where the messages begin that were stored at or after a time, and how many they are.
func offsetsAtTime(ctx context.Context, parts []*LiteQueue, millis int64) (starts []int64, count int64, _ error) {
	for _, p := range parts {
		resp, err := p.storage.SearchOffset(ctx,
			&storagev1.SearchOffsetRequest{Topic: p.name, StoreTimestamp: millis, Local: true})
		if err != nil {
			return nil, 0, err
		}
		start := min(resp.GetQueueOffset(), p.MaxOffset)
		starts, count = append(starts, start), count+p.MaxOffset-start
	}
	return starts, count, nil
}
