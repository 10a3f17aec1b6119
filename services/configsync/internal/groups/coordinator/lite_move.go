package coordinator

import (
	"context"
	"math"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// moveLiteOffsets saves where a group goes on in lite topics, and waits a moment for the peers.
func (c *Coordinator) moveLiteOffsets(
	ctx context.Context, group, parent string, moves map[string]*configsyncv1.LiteStart,
) error {
	ld, err := c.requireLeader()
	if err != nil {
		return err
	}
	var last table.Commit
	err = c.WithExpiriesPaused(ctx, func() (err error) {
		last, err = ld.saveOffsetMoves(ctx, group, parent, moves)
		return err
	})
	if err == nil && last.Topic != "" {
		_ = c.opts.Confirmer.Await(ctx, replica.GroupStart) // A slow peer must not stop the member.
	}
	return err
}

// saveOffsetMoves returns an offset of the last change that it has saved, if any. A move forward is a commit. Any other
// move is a reset, which also ends the deliveries that are under way.
func (ld *leader) saveOffsetMoves(
	ctx context.Context, group, parent string, moves map[string]*configsyncv1.LiteStart,
) (last table.Commit, err error) {
	var commits []table.Commit
	var resets []table.Reset
	for name, start := range moves {
		topic := rocketmq.LiteQueue(parent, name)
		offset, err := ld.resolveLiteStart(ctx, topic, start)
		if err != nil {
			return last, storageError(err)
		}
		switch reached := ld.nextLiteOffset(group, topic); {
		case offset < reached:
			resets = append(resets, table.Reset{Topic: topic, Group: group, Offset: offset})
		case offset > reached:
			commits = append(commits, table.Commit{Topic: topic, Group: group, Offset: offset})
		}
	}
	if len(commits) > 0 {
		last, err = commits[0], ld.commit(ctx, commits, true)
	}
	if err != nil || len(resets) == 0 {
		return last, err
	}
	err = ld.resetOffsets(ctx, resets)
	at, _ := ld.opts.Tables.Snapshot(entry.ConsumerOffsets).Offset(resets[0].Topic, group, 0)
	return table.Commit{Topic: resets[0].Topic, Group: group, ResetEpoch: at.ResetEpoch}, err
}

// resolveLiteStart returns the offset of a place in a lite topic. It asks the storage, as the watch may not show the
// message that an application has sent just before it subscribed.
func (ld *leader) resolveLiteStart(ctx context.Context, topic string, start *configsyncv1.LiteStart) (int64, error) {
	ends, err := ld.opts.Storage.ListBounds(ctx, topic, 0)
	b := ends[topic][0]
	if err != nil || b.Max == 0 {
		return 0, err
	}
	offset := start.GetOffset()
	switch start.GetPlace().(type) {
	case *configsyncv1.LiteStart_Tail:
		offset = b.Max - start.GetTail()
	case *configsyncv1.LiteStart_Timestamp:
		offset, err = ld.opts.Storage.OffsetAtTime(ctx, topic, 0, start.GetTimestamp())
	}
	return min(max(offset, b.Min), b.Max), err
}

// nextLiteOffset returns the first offset of a lite topic that a group has never handed out. While messages are in
// flight it is beyond all offsets.
func (ld *leader) nextLiteOffset(group, topic string) int64 {
	reached := int64(math.MaxInt64)
	isOpen := ld.withSubscription(group, topic, false, func(sub *subscription) {
		if sub.applyTables(); sub.queues[0].OpenCount() == 0 {
			reached = sub.queues[0].NextNew()
		}
	})
	if !isOpen {
		return ld.savedLiteOffset(group, topic)
	}
	return reached
}
