package deletion

import (
	"context"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// DropBacklog moves all groups past the messages that a topic had at its last deletion, and past their retries. It is
// a reset, so that running consumers follow it. The caller must not hold Role.BeginWrite.
func (m *Deleter) DropBacklog(ctx context.Context, topic string) error {
	if m.ListQueues == nil {
		return nil
	}
	resets, err := m.backlogResets(ctx, topic)
	if err != nil {
		return err
	}
	// Saving a marker again gives the deletion a reset epoch, even if no group has an offset.
	var marker []table.Reset
	if ends := m.EndsAtDeletion(topic); len(ends) > 0 {
		marker = append(marker, table.EndsAtDeletionKey(topic).NewReset(ends[0].Queue, ends[0].Offset))
	} else if len(resets) == 0 {
		return nil
	}
	if err := m.Leader.BeginWrite(); err != nil {
		return err
	}
	epoch, err := m.Tables.ResetOffsets(ctx, append(marker, resets...))
	m.Leader.EndWrite()
	if err != nil {
		return err
	}
	for i, r := range resets {
		if i == 0 || r.Group != resets[i-1].Group {
			m.NotifyGroupOfReset(r.Group, epoch)
		}
	}
	m.NotifyOfDeletion(topic, epoch)
	return nil
}

func (m *Deleter) backlogResets(ctx context.Context, topic string) (all []table.Reset, _ error) {
	if err := m.Tables.FlushCommits(ctx); err != nil {
		return nil, err
	}
	offsets, starts := m.Tables.Snapshot(entry.ConsumerOffsets), m.EndsAtDeletion(topic)
	forward := func(r table.Reset) {
		if at, _ := offsets.Offset(r.Topic, r.Group, r.QueueID); max(at.Offset, 0) < r.Offset && r.Validate() == nil {
			all = append(all, r)
		}
	}
	for key, own := range offsets.ScanGroupOffsets(entry.OffsetKey(topic, "")) {
		if _, group, _ := entry.SplitOffsetKey(key); own.HasAnyOffset() {
			for _, start := range starts {
				forward(table.Reset{Topic: topic, Group: group, QueueID: start.Queue, Offset: start.Offset})
			}
		}
	}
	for e := range m.Tables.Snapshot(entry.Topics).ScanPrefix(rocketmq.RetryPrefix, "") {
		front, fits := strings.CutSuffix(strings.TrimPrefix(e.Key, rocketmq.RetryPrefix), topic)
		group := front[:max(len(front)-1, 0)]
		if !fits || !readsPopRetryTopic(offsets, group, e.Key) {
			continue
		}
		ends, err := m.ListQueues(ctx, e.Key, 0)
		if err != nil {
			return nil, storageclient.ErrUnreachable.Wrap(err)
		}
		for id, b := range ends[e.Key] {
			forward(table.Reset{Topic: e.Key, Group: group, QueueID: id, Offset: b.Max})
		}
	}
	return all, nil
}
