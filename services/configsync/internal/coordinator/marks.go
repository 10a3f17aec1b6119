package coordinator

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
	"github.com/tandemlog/tandem/services/internal/ctxlock"
	"github.com/tandemlog/tandem/services/internal/position"
)

// This file keeps what the coordinator notes about resets; holds.go has the other kind of table.Mark.

// rescanTime is how often the table is searched although it has no new reset: a peer's offsets can bring older ones.
const rescanTime = 30 * time.Second

// marks is the state behind the marks of a leader.
type marks struct {
	lock ctxlock.Lock // held while marks are written; it guards heldUntil
	// heldUntil is how far a slave must have the log before the Held marks go, bytes; 0: there are none.
	heldUntil int64
}

// write saves marks, or removes offsets.
func (ld *leader) write(ctx context.Context, all []table.Reset) error {
	if len(all) == 0 {
		return nil
	}
	return ld.change(func() error {
		_, err := ld.o.Tables.ResetOffsets(ctx, all)
		return err
	})
}

// resetMark returns the marks of a group's last reset in a queue, or nil if they are missing. Marks are written as
// resets, so marks that belong to a reset have a higher number than it has.
func (s *session) resetMark(q groupQueue, resets uint32) *position.ResetMark {
	offsets := s.o.Tables.Snapshot(entry.ConsumerOffsets)
	to, _ := offsets.Offset(q.topic, table.ResetTo.Of(q.group), q.id)
	if to.Resets <= resets || to.Offset == entry.NoOffset {
		return nil
	}
	end, _ := offsets.Offset(q.topic, table.ResetEnd.Of(q.group), q.id)
	return &position.ResetMark{To: to.Offset, End: end.Offset}
}

// markResets notes the resets of a group in a topic that have no marks yet. That is before the first commit of a puller
// can follow them. A failure only prolongs the doubt about pullers that connect anew.
func (ld *leader) markResets(ctx context.Context, group, topic string) {
	err := ld.marks.lock.Do(ctx, func() error {
		unmarked := slices.DeleteFunc(ld.o.Tables.Offsets(topic, group), func(at entry.QueueOffset) bool {
			wasReset := at.Resets != 0 && at.Offset != entry.NoOffset
			return !wasReset || ld.resetMark(groupQueue{group, topic, at.Queue}, at.Resets) != nil
		})
		if len(unmarked) == 0 {
			return nil
		}
		ends, err := ld.o.Storage.List(ctx, topic, 0)
		if err != nil {
			return err
		}
		var all []table.Reset
		for _, at := range unmarked {
			end := ends.Max(topic, at.Queue)
			all = append(all,
				table.Reset{Topic: topic, Group: table.ResetTo.Of(group), Queue: at.Queue, Offset: at.Offset},
				table.Reset{Topic: topic, Group: table.ResetEnd.Of(group), Queue: at.Queue, Offset: end})
		}
		return ld.write(ctx, all)
	})
	if err != nil {
		ld.o.Log.Debug("a reset is not marked", slog.String("group", group), slog.Any("error", err))
	}
}

// tend looks after resets and marks while the node leads.
func (ld *leader) tend(ctx context.Context) {
	var seen uint32
	var scanned time.Time
	for backoff.Sleep(ctx, saveInterval) {
		offsets := ld.o.Tables.Snapshot(entry.ConsumerOffsets)
		held := false
		if offsets.ResetEpoch() != seen || time.Since(scanned) >= rescanTime {
			held, seen, scanned = ld.scan(offsets, seen), offsets.ResetEpoch(), time.Now()
		}
		if err := ld.releaseHolds(ctx, held); err != nil {
			ld.o.Log.Debug("held offsets are not released", slog.Any("error", err))
		}
		if err := ld.endBroadcastResets(ctx); err != nil {
			ld.o.Log.Debug("the offsets of a broadcasting group are not removed", slog.Any("error", err))
		}
	}
}

// scan tells pullers of the resets that came by an import or from a peer, and reports whether an offset is held. It
// offers the lite topics that were reset after the reset epoch seen.
func (ld *leader) scan(offsets *table.Table, seen uint32) (held bool) {
	for e := range offsets.Ascend("") {
		queues, _ := e.Value.(*entry.Offsets)
		topic, group, _ := entry.SplitOffsetKey(e.Key)
		if table.Held.Is(group) {
			held = held || queues.Any()
		} else if epoch := queues.Resets(); epoch > 0 {
			ld.pullers.moved(group, epoch, ld.now())
			if epoch > seen {
				ld.liteMoved(group, topic)
			}
		}
	}
	return held
}

// endBroadcastResets removes the offsets that were only there to tell broadcasting pullers of a reset.
func (ld *leader) endBroadcastResets(ctx context.Context) error {
	var all []table.Reset
	for q, reset := range ld.followers.expire(ld.now() - position.AwayTime.Milliseconds()) {
		at, _ := ld.offsetIn(q)
		group := ld.groupAt(ctx, q, at)
		if group.Resets == reset.resets && group.IsAtReset() && !ld.pullers.serve(q.group) && !ld.hasMembers(q.group) {
			all = append(all, table.Reset{Topic: q.topic, Group: q.group, Queue: q.id, Offset: entry.NoOffset})
		}
	}
	return ld.write(ctx, all)
}
