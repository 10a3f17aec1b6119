package offset

import (
	"context"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
)

// storeTimeCache remembers when the oldest unfinished messages of the last scrape were stored. So a group that stands
// still, whose message may only be on the disk, costs one read, and groups at the same offset share one.
type storeTimeCache struct {
	mu         sync.Mutex
	epoch      int64 // the epoch whose log the positions refer to
	byPosition map[storageclient.QueuePosition]int64
}

// fillOldestTimes sets the store time of the oldest message of each lag. It leaves out what the storage has not
// answered in time, and the next call goes on there.
func (t *storeTimeCache) fillOldestTimes(ctx context.Context, queues StorageQueues, epoch int64, lags []topicLag) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.epoch != epoch {
		t.epoch, t.byPosition = epoch, nil
	}
	times := map[storageclient.QueuePosition]int64{}
	var missing []storageclient.QueuePosition
	for _, l := range lags {
		for _, at := range l.oldestPositions {
			if _, seen := times[at]; !seen {
				if times[at] = t.byPosition[at]; times[at] == 0 {
					missing = append(missing, at)
				}
			}
		}
	}
	for some := range slices.Chunk(missing, storageclient.MaxPositions) {
		found, err := queues.StoreTimes(ctx, some)
		if err != nil {
			break
		}
		for i, at := range some {
			times[at] = found[i]
		}
	}
	t.byPosition = times
	for i := range lags {
		for _, at := range lags[i].oldestPositions {
			if stored := times[at]; stored > 0 && (lags[i].oldestStoredAt == 0 || stored < lags[i].oldestStoredAt) {
				lags[i].oldestStoredAt = stored
			}
		}
	}
}
