package coordinator

import (
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// cappedOffsetTables are the tables of an acting master whose saved offsets belong to another epoch than its log. A
// slave takes the two separately, so a new master that is soon lost can leave either of them behind.
//
// The saved offsets count only in the part of the log that both epochs share. The acting master therefore works on a
// copy in memory that is lowered to the end of that part. Its commits stay in the copy, because they could name other
// messages in the log of the saved offsets. The next coordinator may deliver those messages again.
type cappedOffsetTables struct {
	Tables
	savedEpoch     int64
	endInSharedLog table.OffsetLimit

	commitMu sync.Mutex
	offsets  atomic.Pointer[table.Table]
}

func newCappedTables(all Tables, saved *table.Table, sharedEnd table.OffsetLimit) *cappedOffsetTables {
	t := &cappedOffsetTables{Tables: all, savedEpoch: saved.Version().Epoch, endInSharedLog: sharedEnd}
	t.offsets.Store(saved.WithOffsetsCapped(sharedEnd))
	return t
}

// Snapshot implements Tables.
func (t *cappedOffsetTables) Snapshot(k entry.Kind) *table.Table {
	if k == entry.ConsumerOffsets {
		return t.offsets.Load()
	}
	return t.Tables.Snapshot(k)
}

// Offsets implements Tables.
func (t *cappedOffsetTables) Offsets(topic, group string) []entry.QueueOffset {
	if offsets := t.offsets.Load().Offsets(topic, group); offsets != nil {
		return slices.Collect(offsets.All())
	}
	return nil
}

// Offset implements Tables.
func (t *cappedOffsetTables) Offset(topic, group string, queue int32) (entry.QueueOffset, bool) {
	return t.offsets.Load().Offset(topic, group, queue)
}

// AllOffsets implements Tables.
func (t *cappedOffsetTables) AllOffsets(from string) iter.Seq2[string, *entry.Offsets] {
	return table.NonInternalOffsets(t.offsets.Load().Ascend(from))
}

// CommitAsActingMaster implements Tables.
func (t *cappedOffsetTables) CommitAsActingMaster(ctx context.Context, _, expiries int64, cs []table.Commit) error {
	if starts := t.firstCommitsToSave(cs); len(starts) > 0 {
		if err := t.Tables.CommitAsActingMaster(ctx, t.savedEpoch, expiries, starts); err != nil {
			return err
		}
	}
	t.commitMu.Lock()
	defer t.commitMu.Unlock()
	edit := t.offsets.Load().Edit(t.savedEpoch, 0)
	for _, c := range cs {
		edit.CommitOffset(c)
	}
	next, _ := edit.Finish()
	t.offsets.Store(next)
	return nil
}

// firstCommitsToSave returns the commits in queues without a saved offset, lowered to the shared part of the log. They
// must be saved, or the next master would take the group for a new one, and might start it at the end.
func (t *cappedOffsetTables) firstCommitsToSave(cs []table.Commit) (starts []table.Commit) {
	saved := t.Tables.Snapshot(entry.ConsumerOffsets)
	for _, c := range cs {
		at, exists := saved.Offset(c.Topic, c.Group, c.QueueID)
		if (!exists || at.Offset == entry.NoOffset) && !table.IsLiteTopicQueue(c.Topic) {
			c.Offset = min(c.Offset, t.endInSharedLog(c.Topic, c.QueueID))
			starts = append(starts, c)
		}
	}
	return starts
}
