package offset

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	// maxMetricSeries bounds the series of a scrape: the groups and topics with the most messages left.
	maxMetricSeries = 1000
	// measureTimeout bounds what a scrape waits for the storage.
	measureTimeout    = 2 * time.Second
	lossCheckInterval = 2 * time.Second
)

// RegisterMetrics makes the gauges of what ListLag says, by consumer group and topic. Only the node that leads has them, so that
// a sum over all nodes counts each message once.
func (s *Service) RegisterMetrics(m metric.Meter) error {
	if s.queues == nil {
		return nil // the ends of the queues are unknown
	}
	groups, all, err := newGroupMeters(m)
	if err != nil {
		return fmt.Errorf("make instruments: %w", err)
	}
	_, err = m.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		epoch, _, err := s.role.LeadingEpoch()
		if err != nil {
			return nil // another node measures
		}
		lite := s.newLiteRowBuilder("", false)
		uncounted := lite.computeAllLags(ctx)
		ctx, cancel := context.WithTimeout(ctx, measureTimeout)
		defer cancel()
		ends := storageclient.NewBoundsCache(s.queues)
		lags, err := s.topicLags(ctx, ends, lite)
		if err != nil {
			return fmt.Errorf("measure consumer lag: %w", err)
		}
		s.observeGroups(ctx, o, groups, lags, ends)
		s.storeTimeCache.fillOldestTimes(ctx, s.queues, epoch, lags)
		groups.observeAges(o, lags)
		for i, g := range groups.lagGauges {
			slices.SortFunc(lags,
				func(a, b topicLag) int { return cmp.Compare(b.messageCounts[i], a.messageCounts[i]) })
			for _, l := range lags[:min(len(lags), maxMetricSeries)] {
				if i == lagCount || l.messageCounts[i] > 0 {
					o.ObserveInt64(g, l.messageCounts[i], l.attributes())
				}
			}
		}
		return uncounted
	}, all...)
	return err
}

// These index the message counts of a group in a topic.
const (
	lagCount = iota
	hiddenCount
	removedCount
	countKinds
)

// topicLag is where a consumer group stands in a topic.
type topicLag struct {
	group, topic    string
	messageCounts   [countKinds]int64
	maxOffsetSum    int64                         // the sum of the queues' end offsets
	oldestPositions []storageclient.QueuePosition // the oldest unfinished message of each queue with lag
	oldestStoredAt  int64                         // the store time of the oldest message or waiting retry in ms, or 0
}

func (l topicLag) attributes() metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("consumer_group", l.group), attribute.String("topic", l.topic))
}

// topicLags returns the lags of all groups.
func (s *Service) topicLags(ctx context.Context, ends *storageclient.BoundsCache, lite *liteRowBuilder) ([]topicLag, error) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	var all []topicLag
	rows := &lagRowBuilder{
		service: s, boundsCache: ends, waitingRetries: &waitingRetryCache{storage: s.queues},
		liteRows: lite, backlogView: true,
	}
	for at, offsets := range s.offsetsWithRetryTopics("", "", lite.offsetKeys("")) {
		topic, group, _ := entry.SplitOffsetKey(at)
		if !lite.isGroupBound(topic, group) && (!offsets.HasAnyOffset() && !isClassicRetryTopic(topic, group) ||
			s.isGroupOrTopicDeleted(group, topic, offsets)) {
			continue
		}
		lags, err := rows.build(ctx, topic, group, offsets)
		if err != nil {
			return nil, err
		}
		if len(lags) > 0 || offsets.HasAnyOffset() {
			all = append(all, sumLags(group, topic, lags))
		}
	}
	return all, nil
}

func sumLags(group, topic string, lags []*configsyncv1.Lag) topicLag {
	sum := topicLag{group: group, topic: topic}
	for _, l := range lags {
		sum.maxOffsetSum += l.GetMaxOffset()
		if l.GetUnsubscribed() { // no alert is to fire for a topic that the group has dropped
			continue
		}
		sum.messageCounts[lagCount] += l.GetLag()
		if delayed := l.GetLite().GetMostDelayed(); len(delayed) > 0 {
			if stored := delayed[0].GetOldestStored(); stored != nil {
				sum.oldestStoredAt = stored.AsTime().UnixMilli()
			}
		} else if l.GetLag() > l.GetRetries().GetMessages() {
			sum.oldestPositions = append(sum.oldestPositions,
				storageclient.QueuePosition{Topic: topic, QueueID: l.GetQueueId(), Offset: max(l.GetOffset(), l.GetMinOffset())})
		}
		if stored := l.GetRetries().GetOldestStored(); stored != nil {
			sum.oldestStoredAt = stored.AsTime().UnixMilli()
		}
		sum.messageCounts[removedCount] += l.GetRemoved()
		if l.GetHidden() {
			sum.messageCounts[hiddenCount] += l.GetLag()
		}
	}
	return sum
}

// WatchRetentionLosses looks at all groups after retention has removed messages, so that their losses are logged
// without a call or a scrape. It returns nil when ctx ends.
func (s *Service) WatchRetentionLosses(ctx context.Context) error {
	for seen := int64(0); backoff.Sleep(ctx, lossCheckInterval); {
		if _, _, err := s.role.LeadingEpoch(); err != nil || s.queues == nil {
			continue
		}
		if log, err := s.queues.LogState(ctx); err == nil && log.FirstOffset != seen {
			if s.logRetentionLosses(ctx) == nil { // else the next look tries again
				seen = log.FirstOffset
			}
		}
	}
	return nil
}

func (s *Service) logRetentionLosses(ctx context.Context) error {
	lite := s.newLiteRowBuilder("", true)
	uncounted := lite.computeAllLags(ctx)
	_, err := s.topicLags(ctx, storageclient.NewBoundsCache(s.queues), lite)
	return cmp.Or(err, uncounted)
}
