package expiry

import (
	"context"
	"log/slog"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// WithoutExpiredOffsets returns a table of consumer offsets without the offsets that may be of an earlier incarnation
// of a lite topic, as they would hide its messages. An expiry that the local table has not applied yet is left to
// ApplyUpTo.
func (e *Expirer) WithoutExpiredOffsets(ctx context.Context, imported *table.Table) (*table.Table, error) {
	queues := liteQueuesWithOffsets(imported)
	if len(queues) == 0 {
		return imported, nil
	}
	lives, err := e.Storage.AllLiteQueues(ctx)
	if err != nil {
		return nil, err
	}
	ends := make(map[string]int64, len(queues)) // the highest offset that counts in each queue
	for _, queue := range queues {
		ends[queue] = lives[queue].GetMaxQueueOffset()
	}
	for from := imported.AppliedLiteExpiries(); from < e.AppliedExpiries(); {
		expired, next, removed, err := e.readExpiryRecords(ctx, from, e.AppliedExpiries())
		if err != nil {
			return nil, err
		}
		if from = next; removed {
			expired, from = queues, e.AppliedExpiries()
		}
		for _, queue := range expired {
			if _, known := ends[queue]; known {
				ends[queue] = 0
			}
		}
	}
	b, dropped := table.NewBuilder(entry.ConsumerOffsets), 0
	for row := range imported.Ascend("") {
		queue, _, _ := entry.SplitOffsetKey(row.Key)
		offsets, _ := row.Value.(*entry.Offsets)
		at, _ := offsets.Get(0)
		if end, isLite := ends[queue]; isLite && at.Offset > end {
			dropped++
		} else if err := b.Add(row); err != nil {
			return nil, err
		}
	}
	if dropped > 0 {
		e.Log.Warn("an import leaves out offsets of lite topics that may have expired since the export",
			slog.Int("offsets", dropped))
	}
	return b.Table(imported.Version(), imported.VersionForm(), imported.UnknownFields()), nil
}
