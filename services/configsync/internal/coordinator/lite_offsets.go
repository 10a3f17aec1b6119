package coordinator

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// A commit or a reset that is checked before an expiry can be saved after it. Its offset then lies beyond the end of
// the lite topic, and would hide the first messages of the next life. So the leader checks each offset that changes.
// A sound offset can be ahead of the watch too, and only the storage can tell the two apart.

const (
	// fewBeyond is up to how many lite topics the storage is asked for one by one, which spares it a list of all.
	fewBeyond = 100
	// finalWait bounds the wait until the queues have all of the log, and finalPause lies between two questions.
	finalWait, finalPause = time.Second, 100 * time.Millisecond
)

// isBeyondWatch reports whether a group's offset lies beyond the end that the watch has brought of a lite topic.
func (s *session) isBeyondWatch(topic, group string, offset int64) bool {
	parent, name, isLite := rocketmq.SplitLiteQueue(topic)
	return isLite && offset > s.liteBounds(parent, name).Max && !table.IsMark(group) &&
		rocketmq.CheckLiteTopic(name) == nil
}

// rewindBeyondEnd resets an offset to 0 if it lies beyond the end of its lite topic.
func (ld *leader) rewindBeyondEnd(ctx context.Context, all []table.Commit) error {
	if len(all) == 0 {
		return nil
	}
	if err := ld.awaitEnds(ctx); err != nil {
		return err
	}
	return ld.c.obeying.Do(ctx, func() error { // a reset must not follow the removal of its offset
		hasMoved := func(c table.Commit) bool {
			at, _ := ld.o.Tables.Snapshot(entry.ConsumerOffsets).Offset(c.Topic, c.Group, 0)
			return at.Offset != c.Offset || at.Resets != c.Resets
		}
		beyond, err := ld.beyondStorage(ctx, slices.DeleteFunc(all, func(c table.Commit) bool {
			return !ld.isBeyondWatch(c.Topic, c.Group, c.Offset) || hasMoved(c)
		}))
		var resets []table.Reset
		for _, c := range slices.DeleteFunc(beyond, hasMoved) {
			resets = append(resets, table.Reset{Topic: c.Topic, Group: c.Group})
		}
		if len(resets) == 0 {
			return err
		}
		ld.o.Log.Warn("offsets lie beyond the end of their lite topics, so the groups begin at the first message",
			slog.Int("offsets", len(resets)),
			slog.String("group", resets[0].Group), slog.String("topic", resets[0].Topic))
		return ld.write(ctx, resets)
	})
}

// beyondStorage returns the offsets that count more messages than the storage's log has. After a start, its queues may
// be shorter than that for a while.
func (ld *leader) beyondStorage(ctx context.Context, all []table.Commit) ([]table.Commit, error) {
	if len(all) <= fewBeyond {
		all = slices.DeleteFunc(all, func(c table.Commit) bool {
			ends, err := ld.o.Storage.List(ctx, c.Topic, 0)
			return err == nil && c.Offset <= ends.Max(c.Topic, 0)
		})
	}
	if len(all) == 0 {
		return nil, nil
	}
	log, err := ld.o.Storage.Log(ctx)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(finalWait); ; {
		ends, final, err := ld.o.Storage.Below(ctx, max(log.Written, log.Readable))
		switch {
		case err != nil:
			return nil, err
		case final:
			return slices.DeleteFunc(all, func(c table.Commit) bool { return c.Offset <= ends.Max(c.Topic, 0) }), nil
		case !time.Now().Before(deadline) || !backoff.Sleep(ctx, finalPause):
			return nil, errChanging.WithMsg("the queues lack messages of the log")
		}
	}
}
