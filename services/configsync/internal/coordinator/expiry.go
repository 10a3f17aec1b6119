package coordinator

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
	"github.com/tandemlog/tandem/services/internal/liteexpiry"
)

// This file joins package expiry to the leader.

const (
	// thoroughEvery is after how many rounds of the expiry the offsets without a queue are sought.
	thoroughEvery = 8
	// expiryPatience bounds the wait for the watch to bring an expiry.
	expiryPatience = 10 * time.Second
)

// expireLite runs the rounds of the expiry while the node leads.
func (ld *leader) expireLite(ctx context.Context) {
	e, failing := ld.o.Expiry, false
	for round := 0; e != nil && backoff.Sleep(ctx, e.Interval()); round++ {
		err := ld.expiring.Do(ctx, func() error { return e.Round(ctx, ld, round%thoroughEvery == 0) })
		if err != nil && !failing && ctx.Err() == nil {
			ld.o.Log.Warn("lite topics have not expired, the next round tries again", slog.Any("error", err))
		}
		failing = err != nil
	}
}

// TopicDeleted removes the lite topics of a topic that has just been deleted. The caller has left the role.
func (c *Coordinator) TopicDeleted(ctx context.Context, topic string) {
	ld, err := c.leading()
	if err != nil || c.o.Expiry == nil {
		return
	}
	if err := ld.expiring.Do(ctx, func() error { return c.o.Expiry.RemoveAll(ctx, ld, topic) }); err != nil {
		c.o.Log.Warn("the next round of the expiry removes the lite topics of a deleted topic",
			slog.String("topic", topic), slog.Any("error", err))
	}
}

// LiteParents implements expiry.Coordinator.
func (ld *leader) LiteParents() []string {
	ld.mu.RLock()
	defer ld.mu.RUnlock()
	return slices.Sorted(maps.Keys(ld.parents))
}

// DescribeLite implements expiry.Coordinator.
func (ld *leader) DescribeLite(parent, name string) (end int64, subscribers []string) {
	return ld.liteBounds(parent, name).Max, ld.liteReaders(parent, name)
}

// AwaitExpiries implements expiry.Coordinator.
func (ld *leader) AwaitExpiries(ctx context.Context, count int64) error {
	if err := ld.awaitEnds(ctx); err != nil {
		return err
	}
	return ld.expiries.WaitUntil(ctx, count, time.Now().Add(expiryPatience))
}

// followExpiries obeys the expiries that come before an answer of the watch, and reports whether it has. Until then,
// offsets of an earlier life could hide the messages in that answer.
func (ld *leader) followExpiries(ctx context.Context, ends storage.Ends) bool {
	count := ends.Max(liteexpiry.Topic, 0)
	if count <= ld.expiries.Load() || ld.o.Expiry == nil {
		return true
	}
	obey := func(queues []string, remove func() error) error {
		return ld.committing.Do(ctx, func() error {
			ld.forgetLite(queues...)
			return ld.change(remove)
		})
	}
	for pause, logged := retries(), false; ; logged = true {
		err := ld.o.Expiry.Follow(ctx, count, obey)
		if err == nil {
			ld.expiries.Advance(count)
			return true
		}
		if !pause.Wait(ctx) {
			return false
		}
		if !logged {
			ld.o.Log.Warn("new messages wait until the offsets of expired lite topics are removed",
				slog.Any("error", err))
		}
	}
}

// followExpiries has nothing to do, as a stand-in hands out no message of a lite topic.
func (*standIn) followExpiries(context.Context, storage.Ends) bool { return true }

func isOfLiteTopic(x saved) bool {
	_, name, _ := splitLite(x.topic)
	return name != ""
}

// dropExpired takes out what a snapshot has of lite topics that have expired since it was taken, at a time in ms
// since 1970. An expiry that the table has not obeyed yet is left to followExpiries.
func (s *session) dropExpired(ctx context.Context, st *state, taken int64) error {
	if s.o.Expiry == nil || s.obeyedExpiries() == 0 || !slices.ContainsFunc(st.subscriptions, isOfLiteTopic) {
		return nil
	}
	created, err := s.o.Expiry.Storage.LiteCreated(ctx)
	st.subscriptions = slices.DeleteFunc(st.subscriptions, func(x saved) bool {
		at, exists := created[x.topic]
		return isOfLiteTopic(x) && (!exists || at > taken)
	})
	return err
}

func (s *session) obeyedExpiries() int64 {
	return s.o.Tables.Snapshot(entry.ConsumerOffsets).LiteExpiries()
}

// undoExpiredMoves follows a move of a group in lite topics. If one has expired meanwhile, the move may have put an
// offset of its earlier life back. obeyed is obeyedExpiries before the move.
func (ld *leader) undoExpiredMoves(
	ctx context.Context, group, parent string, names iter.Seq[string], obeyed int64,
) error {
	if ld.obeyedExpiries() == obeyed {
		return nil
	}
	var resets []table.Reset
	for name := range names {
		topic := rocketmq.LiteQueue(parent, name)
		ends, err := ld.o.Storage.List(ctx, topic, 0)
		if err != nil {
			return unreachable(err)
		}
		if ld.savedLiteOffset(group, topic) > ends.Max(topic, 0) {
			resets = append(resets, table.Reset{Topic: topic, Group: group})
		}
	}
	return ld.write(ctx, resets)
}
