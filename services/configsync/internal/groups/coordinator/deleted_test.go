package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/deletion"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func (r *rig) marks() *deletion.Deleter {
	waits := func(_ context.Context, group string) (bool, error) { return group == "waiting", nil }
	return &deletion.Deleter{
		Tables: r.tables, Leader: r, ListQueues: r.ListBounds, HasWaitingRetries: waits,
		NotifyGroupOfReset: r.c.ApplyReset, NotifyOfDeletion: r.c.AnnounceDeletion,
		RecordDeletion: func(context.Context, string, bool) (int64, error) { return 0, nil },
	}
}

// clean runs a new cleaner for a while.
func (r *rig) clean(d time.Duration) {
	ctx, cancel := context.WithTimeout(r.t.Context(), d)
	defer cancel()
	r.must((&deletion.Cleaner{Deleter: r.marks(), Coordinator: r.c, Log: slog.New(slog.DiscardHandler)}).Run(ctx))
}

func (r *rig) deleteTopic(name string) {
	r.must(r.marks().DeleteTopic(r.t.Context(), name, registry.Precondition{}))
}

func (r *rig) commitOffset(topic, group string, offset int64) {
	_, err := r.tables.CommitOffsets(r.t.Context(), []table.Commit{{Topic: topic, Group: group, Offset: offset}}, false)
	r.must(err)
}

// expectOffsets compares the keys under which the table has an offset.
func (r *rig) expectOffsets(want ...string) {
	r.t.Helper()
	var got []string
	r.must(r.tables.FlushCommits(r.ctx()))
	for e := range r.tables.Snapshot(entry.ConsumerOffsets).Ascend("") {
		if e.Value.(*entry.Offsets).HasAnyOffset() {
			got = append(got, e.Key)
		}
	}
	r.check(slices.Equal(got, want), "offsets under %v, want %v", got, want)
}

// expectNoState checks what a slave or a restart would get.
func (r *rig) expectNoState() {
	r.t.Helper()
	st, err := r.c.snapshotFile.Latest().DecodeOnWriterClock(inflight.Reader{})
	r.must(err)
	r.check(len(st.Subscriptions)+st.Meta.Losses.Len()+st.Meta.FilterCounts.Len()+st.Meta.StartTimes.Len() == 0, "%+v", st)
}

const topicMark, goneMark = "@CID_RMQ_SYS_TANDEM_DELETED", "@CID_RMQ_SYS_TANDEM_GONE"

func TestADeletedTopicLeavesNoOffsetAndNoState(t *testing.T) {
	simulate(t, func(r *rig) {
		_, err := r.tables.PutTopic(r.t.Context(), entry.NewTopic("%RETRY%G_T"), registry.Precondition{})
		r.must(err)
		r.put("T", 0, 6)
		r.put("%RETRY%G_T", 0, 2)
		r.settle(later, time.Hour, r.lease(&request{})...)
		r.retain(1)
		r.commitOffset("T", "plain", 3)
		r.commitOffset("T", storedName(table.LastResetTargetKey("T", "plain")), 2)
		r.commitOffset("T2", "plain", 3)
		r.deleteTopic("T")
		r.restart(r.snapshot())
		r.clean(time.Minute)
		r.expectOffsets("%RETRY%G_T"+topicMark, "%RETRY%G_T"+goneMark, "T2@plain", "T"+topicMark, "T"+goneMark)
		r.expectNoState()

		r.setTopic(func(*entry.TopicConfig) {})
		r.put("T", 0, 1)
		r.expect(&request{}, 6) // neither the old messages nor their retries
	})
}

func TestAnOlderSnapshotDoesNotBringADeletedTopicBack(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		r.ack(r.expect(&request{}, 0, 1)...)
		older := r.snapshot()
		r.deleteTopic("T")
		r.clean(time.Minute)
		r.setTopic(func(*entry.TopicConfig) {})
		r.put("T", 0, 1)
		r.restart(older)
		r.expect(&request{}, 2)
	})
}

func TestAGroupThatStillReadsADeletedTopicKeepsItsOffsets(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 1)
		r.ack(r.expect(&request{}, 0)...)
		r.commitOffset("T", "beyond", 2)
		r.commitOffset("T", "stopped", 1)
		r.deleteTopic("T")
		go r.clean(time.Minute)
		r.expect(&request{Wait: seconds(61)})
		r.expectOffsets("T"+topicMark, "T"+goneMark, "T@G", "T@beyond")
	})
}

func TestATopicThatIsCreatedAgainAtOnceKeepsItsOffsets(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		r.commitOffset("T", "G", 1)
		r.deleteTopic("T")
		r.after(9*time.Second, func() { r.setTopic(func(*entry.TopicConfig) {}) })
		r.clean(time.Minute)
		r.expectOffsets("T"+topicMark, "T@G")
	})
}

func TestAnEarlierDeletionRemovesNoOffsetsWhenTheTableLacksTheTopic(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		r.deleteTopic("T")
		r.after(30*time.Second, func() { r.setTopic(func(*entry.TopicConfig) {}) })
		r.clean(time.Minute)
		r.commitOffset("T", "stopped", 2)
		r.put("T", 0, 1)
		r.must(r.tables.DeleteTopic(r.t.Context(), "T", registry.Precondition{})) // as an import does
		r.clean(time.Minute)
		r.expectOffsets("T"+topicMark, "T@stopped")
	})
}

func TestARetryTopicThatAnotherGroupReadsIsNotDeleted(t *testing.T) {
	simulate(t, func(r *rig) {
		_, err := r.tables.PutTopic(r.t.Context(), entry.NewTopic("%RETRY%G_T"), registry.Precondition{})
		r.must(err)
		r.commitOffset("T", "G", 0)
		r.commitOffset("%RETRY%G_T", "G_T", 0)
		r.deleteTopic("T")
		r.clean(time.Minute)
		r.expectOffsets("%RETRY%G_T@G_T")
		r.check(r.tables.Snapshot(entry.Topics).Topic("%RETRY%G_T") != nil, "the retry topic of group G_T is gone")
	})
}

func TestADeletedGroupKeepsOnlyItsOffsets(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(*entry.GroupConfig) {})
		r.put("T", 0, 2)
		r.settle(later, time.Hour, r.expect(&request{}, 0, 1)...)
		marks := r.marks()
		r.must(marks.DeleteGroup(r.t.Context(), "G", registry.Precondition{}))
		pass(time.Minute)
		r.check(r.c.session.Load().usage.subscriptions.Load() == 0, "the subscription stays")
		r.expectOffsets("T@G", "rmq_sys_TANDEM_DELETED@G")

		r.commitOffset("T", storedName(table.SkippedBacklogEndKey("T", "G")), 1)
		resets, err := marks.OffsetRemovals(r.t.Context(), "G")
		r.must(err)
		_, err = r.tables.ResetOffsets(r.t.Context(), resets)
		r.must(err)
		r.c.OnOffsetsRemoved(resets)
		r.setGroup(func(*entry.GroupConfig) {})
		r.must(marks.DeleteGroup(r.t.Context(), "G", registry.Precondition{}))
		pass(saveInterval)
		r.expectOffsets()
		r.expectNoState()
	})
}

func TestADroppedBacklogDoesNotComeBack(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		r.expect(&request{MaxMessages: 1}, 0)
		r.put("T", 1, 2)
		r.commitOffset("T", "deleted", 1)
		r.must(r.marks().DeleteGroup(r.t.Context(), "deleted", registry.Precondition{}))
		r.deleteTopic("T")
		r.setTopic(func(*entry.TopicConfig) {}) // A producer is faster.
		r.put("T", 0, 1)
		r.must(r.marks().DropBacklog(r.t.Context(), "T"))
		pass(2 * time.Minute)
		r.expect(&request{}, 3)
		r.check(r.marks().IsGroupDeleted("deleted"), "a deleted group is back")
	})
}

func TestOnlyTheDrainedRetryTopicsOfDeletedGroupsGo(t *testing.T) {
	simulate(t, func(r *rig) {
		cases := []struct {
			topic, group string
			offset       int64
			stays        bool
		}{
			{"%RETRY%a", "a", 2, false},
			{"%RETRY%a_T", "a", 2, false},
			{"%DLQ%a", "a", 2, true},
			{"%RETRY%a_b", "a_b", 2, true},
			{"%RETRY%behind", "behind", 1, true},
			{"%RETRY%waiting", "waiting", 2, true},
			{"%RETRY%dropped", "dropped", 1, false},
		}
		for _, c := range cases {
			_, err := r.tables.PutTopic(r.t.Context(), entry.NewTopic(c.topic), registry.Precondition{})
			r.must(err)
			r.put(c.topic, 0, 2)
			r.commitOffset(c.topic, c.group, c.offset)
		}
		for _, group := range []string{"a", "behind", "waiting", "dropped"} {
			r.must(r.marks().DeleteGroup(r.t.Context(), group, registry.Precondition{}))
		}
		r.must(r.marks().DeleteRetryTopics(r.t.Context(), "dropped"))
		r.must(r.marks().DeleteRetryTopics(r.t.Context(), "a_b")) // It is not deleted.
		r.clean(time.Minute)
		for _, c := range cases {
			stays := r.tables.Snapshot(entry.Topics).Topic(c.topic) != nil
			r.check(stays == c.stays, "%s stays: %t", c.topic, stays)
		}
	})
}

// storedName returns the name that a mark has in the place of a group.
func storedName(m table.InternalOffsetKey) string {
	_, name := m.TopicAndGroup()
	return name
}

// failingTables stand for a node that crashes after it has made a number of changes.
type failingTables struct {
	deletion.Tables

	left int
}

var errCrashed = errors.New("the node has crashed")

func (f *failingTables) change(apply func() error) error {
	if f.left--; f.left < 0 {
		return errCrashed
	}
	return apply()
}

func (f *failingTables) DeleteTopic(ctx context.Context, name string, c registry.Precondition) error {
	return f.change(func() error { return f.Tables.DeleteTopic(ctx, name, c) })
}

func (f *failingTables) CommitOffsets(
	ctx context.Context, cs []table.Commit, wait bool,
) (counts registry.CommitCounts, err error) {
	err = f.change(func() (err error) { counts, err = f.Tables.CommitOffsets(ctx, cs, wait); return err })
	return counts, err
}

func (f *failingTables) ResetOffsets(ctx context.Context, rs []table.Reset) (epoch uint32, err error) {
	err = f.change(func() (err error) { epoch, err = f.Tables.ResetOffsets(ctx, rs); return err })
	return epoch, err
}

func TestACrashInADeletionLeavesTheTopicOrNoBacklog(t *testing.T) {
	for changes, done := 0, false; !done; changes++ {
		simulate(t, func(r *rig) {
			r.put("T", 0, 3)
			r.expect(&request{MaxMessages: 1}, 0)
			r.commitOffset("T", "away", 1)
			crashing := r.marks()
			crashing.Tables = &failingTables{r.tables, changes}
			_, err := crashing.DeleteTopicWithMessages(r.t.Context(), "T", registry.Precondition{})
			done = !errors.Is(err, errCrashed)
			if r.clean(5 * time.Second); r.tables.Snapshot(entry.Topics).Topic("T") != nil {
				r.check(!r.marks().IsTopicDeleted("T") && !done, "after %d changes: %v", changes, err)
				_, err = r.marks().DeleteTopicWithMessages(r.t.Context(), "T", registry.Precondition{})
			}
			r.must(err)
			r.check(r.marks().IsTopicDeleted("T"), "after %d changes the topic has no marker", changes)
			r.setTopic(func(*entry.TopicConfig) {})
			r.put("T", 0, 1)
			pass(2 * time.Minute)
			r.expect(&request{}, 3)
			at, _ := r.tables.Snapshot(entry.ConsumerOffsets).Offset("T", "away", 0)
			r.check(at.Offset == 3, "after %d changes a group is at %d", changes, at.Offset)
		})
	}
}

func TestARefusedDeletionDropsNothing(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 1)
		m := r.marks()
		m.RecordDeletion = nil // It must not be called.
		_, err := m.DeleteTopicWithMessages(r.t.Context(), "T", registry.Precondition{Etag: new(uint64(7))})
		r.check(errors.Is(err, registry.ErrPrecondition), "a stale etag gives %v", err)
		_, err = m.DeleteTopicWithMessages(r.t.Context(), "unknown", registry.Precondition{})
		r.check(errors.Is(err, registry.ErrNotFound), "an unknown topic gives %v", err)
		r.expectOffsets()
	})
}

func TestADeletionOnAFullDiskSaysWhatIsLeft(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		m, full := r.marks(), errors.New("the disk is full")
		m.RecordDeletion = func(context.Context, string, bool) (int64, error) { return 0, full }
		deleted, err := m.DeleteTopicWithMessages(r.t.Context(), "T", registry.Precondition{})
		r.check(deleted && errors.Is(err, full) && len(m.EndsAtDeletion("T")) == 1, "deleted: %v, %v", deleted, err)
		var repeated bool
		m.RecordDeletion = func(context.Context, string, bool) (int64, error) { repeated = true; return 0, nil }
		_, err = m.DeleteTopicWithMessages(r.t.Context(), "T", registry.Precondition{})
		r.check(repeated && errors.Is(err, registry.ErrNotFound), "the repeat has recorded it: %v, %v", repeated, err)
	})
}

func TestTheMessagesOfATopicWithoutAnEntryCanBeDeleted(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		r.must(r.tables.DeleteTopic(r.t.Context(), "T", registry.Precondition{})) // as RocketMQ leaves it
		m := r.marks()
		m.RecordDeletion = func(context.Context, string, bool) (int64, error) { return math.MaxInt64, nil }
		_, err := m.DeleteTopicWithMessages(r.t.Context(), "T", registry.Precondition{Etag: new(uint64(7))})
		r.check(errors.Is(err, registry.ErrNotFound) && !m.IsTopicDeleted("T"), "an etag gives %v", err)
		_, err = m.DeleteTopicWithMessages(r.t.Context(), "T", registry.Precondition{})
		r.must(err)
		r.setTopic(func(*entry.TopicConfig) {})
		r.put("T", 0, 1)
		r.expect(&request{}, 3)
	})
}

// The removal that follows would miss a sweep's first commit in a queue, and the deleted group would keep that offset.
func TestSubscriptionsAreDroppedOnlyAfterARunningSweep(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 1)
		r.ack(r.expect(&request{}, 0)...)
		sweep := r.c.session.Load().saver.commitLock
		r.must(sweep.Acquire(r.ctx()))
		r.after(time.Second, sweep.Release)
		began := time.Now()
		r.must(r.c.DropIdleSubscriptions(r.ctx(), "G"))
		r.check(time.Since(began) == time.Second, "they are dropped after %v, while the sweep takes 1s", time.Since(began))
	})
}
