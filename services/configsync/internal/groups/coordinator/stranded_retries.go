package coordinator

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/classic"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// The two kinds of consumers keep retries in different places. This file finds the retries that a group's present kind
// would not read; forward.go copies them.
//
//	%RETRY%group                                          ─▶ sharing members: %RETRY%group_topic
//	%RETRY%group_topic, and the failed messages of topic  ─▶ classic consumers:         %RETRY%group

// strandedRetries are the retries in one queue that the group's present kind of consumers would not read.
type strandedRetries struct {
	finalCommit table.Commit // commits the offset after the retries
	ranges      []inflight.UnfinishedRange
	// targetTopic returns the topic for the copy of a retry of origin; "": it belongs to another group.
	targetTopic   func(origin string) string
	originTopic   string // the original topic, for a message that names none
	inOriginTopic bool   // the queue belongs to the topic origin itself
}

// failurePause is the time after which a group's retries are tried again.
const failurePause = 10 * time.Second

// runRetryForwarding runs until ctx ends: a retry with a delay can reach its queue hours after the group has moved.
func (ld *leader) runRetryForwarding(ctx context.Context) {
	failed := map[string]time.Time{}
	for backoff.Sleep(ctx, saveInterval) {
		maps.DeleteFunc(failed, func(_ string, at time.Time) bool { return time.Since(at) >= failurePause })
		try := func(name string, find func() []strandedRetries) {
			if _, paused := failed[name]; !paused && len(find()) > 0 && ld.forwardGroupRetries(ctx, name, find) != nil {
				failed[name] = time.Now()
			}
		}
		for name, topics := range ld.classic.TopicsOfRetryReaders() {
			try(name, func() []strandedRetries { return ld.retriesOfSharingMembers(name, topics) })
		}
		for _, g := range ld.allGroups() {
			try(g.name, func() []strandedRetries { return ld.retriesOfClassic(g.name) })
		}
	}
}

// forwardGroupRetries forwards what find returns once no other call does so for the group. It logs a failure.
func (ld *leader) forwardGroupRetries(ctx context.Context, name string, find func() []strandedRetries) error {
	return ld.withStartOffsetLock(ctx, name, func(*group) (failure error) {
		for _, l := range find() {
			// A retry is duplicated if its offset is not committed, so the work goes on when the caller gives up.
			if err := ld.forwardStranded(context.WithoutCancel(ctx), l); err != nil {
				failure = err
				ld.opts.Log.Warn("retries cannot follow their group to the other protocol yet",
					slog.String("group", name),
					slog.String("topic", l.finalCommit.Topic), slog.Int("queue_id", int(l.finalCommit.QueueID)),
					slog.Any("error", err))
			}
		}
		return failure
	})
}

// forwardToClassic forwards the failed messages of a queue that a classic consumer is about to read. If that fails, or
// if the queue is ordered, the consumer begins at the first failed message.
func (ld *leader) forwardToClassic(ctx context.Context, name, topic string, id int32) {
	find := func() (failed []strandedRetries) {
		ld.withGroup(name, func(g *group) { failed = g.failedMessages(topic, id) })
		return failed
	}
	if len(find()) > 0 && ld.classic.ReadsRetryTopic(name) {
		_ = ld.forwardGroupRetries(ctx, name, find) // forwardGroupRetries logs the error.
	}
}

// failedMessages returns the failed messages that sharing members have left in an unordered queue of a topic.
func (g *group) failedMessages(topic string, id int32) []strandedRetries {
	sub, q := g.findQueue(topic, id)
	if q == nil || q.source != receipt.Original {
		return nil
	}
	sub.applyTables()
	spans, next := q.AttemptedRanges()
	if q.Ordered() || len(spans) == 0 {
		return nil
	}
	return []strandedRetries{{
		finalCommit: table.Commit{
			Topic: topic, Group: g.name, QueueID: id, Offset: next, RefuseIfReset: true, ResetEpoch: q.ResetEpoch(),
		},
		ranges: spans, originTopic: topic, inOriginTopic: true,
		targetTopic: func(string) string { return rocketmq.RetryPrefix + g.name },
	}}
}

// retriesOfSharingMembers returns the retries that a group's sharing members have left for these topics.
func (ld *leader) retriesOfSharingMembers(name string, topics []string) (all []strandedRetries) {
	for _, topic := range topics {
		for _, source := range [...]receipt.Source{receipt.Retry, receipt.RetryV2} {
			stored := source.Topic(name, topic)
			if ld.opts.Tables.Snapshot(entry.Topics).Topic(stored) == nil {
				continue
			}
			// The classic consumers of group a_b have the same retry topic as the sharing members of group a in topic b.
			namesake := ld.opts.Tables.Snapshot(entry.Groups).Group(name + "_" + topic)
			if namesake != nil && len(ld.opts.Tables.Offsets(stored, name)) == 0 {
				continue
			}
			ld.endsWatch.need()
			all = append(all, ld.unreadRetries(name, stored, topic, func(origin string) string {
				if origin != topic {
					return ""
				}
				return rocketmq.RetryPrefix + name
			})...)
		}
	}
	return all
}

// retriesOfClassic returns the unread retries in %RETRY%group, if the group now belongs to its sharing members.
func (ld *leader) retriesOfClassic(name string) []strandedRetries {
	stored := rocketmq.RetryPrefix + name
	if ld.now() < classic.StartupWait || ld.classic.IsClassicGroup(name) || !ld.hasSharingMembers(name) {
		return nil
	}
	return ld.unreadRetries(name, stored, "", func(origin string) string {
		to, reads := receipt.Retry.Topic(name, origin), len(ld.opts.Tables.Offsets(origin, name)) > 0
		switch {
		case !reads && strings.HasSuffix(name, "_"+origin): // see retriesOfSharingMembers
			return ""
		case entry.ValidateTopicName(origin) != nil || len(to) > rocketmq.MaxRetryTopic, // no member could get it
			// A client chooses the origin, and must not reach the classic consumers of another group by it.
			!reads && ld.opts.Tables.Snapshot(entry.Groups).Group(name+"_"+origin) != nil:
			to, _ = deadLetterTopic(name)
		}
		return to
	})
}

// unreadRetries returns what a group has not finished in the queues of a retry topic.
func (ld *leader) unreadRetries(name, stored, origin string, target func(string) string) (all []strandedRetries) {
	ld.mu.RLock()
	queues := maps.Clone(ld.queueBounds[stored])
	ld.mu.RUnlock()
	for id, b := range queues {
		at, offsets := entry.QueueOffset{Queue: id, Offset: entry.NoOffset}, ld.opts.Tables.Offsets(stored, name)
		if i := slices.IndexFunc(offsets, func(q entry.QueueOffset) bool { return q.Queue == id }); i >= 0 {
			at = offsets[i]
		}
		if at.Offset == entry.NoOffset {
			b.Min = max(b.Min, ld.queueEndAtDeletion(stored, id))
		}
		if id < 0 || id >= entry.MaxQueues || max(at.Offset, b.Min) >= b.Max {
			continue
		}
		ld.recordUse(name, false)
		ld.coordinator.LagAndLoss(name, stored, at, b) // the commit would hide what retention has taken
		if spans := ld.unfinishedRanges(name, stored, at, b); len(spans) > 0 {
			all = append(all, strandedRetries{
				finalCommit: table.Commit{
					Topic: stored, Group: name, QueueID: id, Offset: b.Max, RefuseIfReset: true, ResetEpoch: at.ResetEpoch,
				},
				ranges: spans, originTopic: origin, targetTopic: target,
			})
		}
	}
	return all
}

func (ld *leader) unfinishedRanges(
	name, stored string, at entry.QueueOffset, b storageclient.Bounds,
) []inflight.UnfinishedRange {
	spans := []inflight.UnfinishedRange{{From: max(at.Offset, b.Min), To: b.Max}}
	ld.withGroup(name, func(g *group) {
		switch sub, q := g.findQueue(stored, at.Queue); {
		case q == nil:
		case q.source == receipt.Original: // its members subscribe to the retry topic by its name
			spans = nil
		default:
			sub.applyTables()
			spans = q.UnfinishedRanges(b.Max)
		}
	})
	return spans
}
