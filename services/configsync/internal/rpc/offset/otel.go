package offset

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	// maxMetricSeries bounds the series of each metric, see chooseSeries.
	maxMetricSeries = 1000
	// measureTimeout bounds what a scrape waits for the storage.
	measureTimeout = 2 * time.Second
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
		ends := storageclient.NewBoundsCache(s.queues)
		rows := s.newBacklogRows(ends, lite)
		rows.chooseGroups(maxMetricSeries)
		ctx, cancel := context.WithTimeout(ctx, measureTimeout)
		defer cancel()
		var lags []topicLag
		if err := rows.sumByTopic(ctx, rows.isChosen, func(l topicLag) { lags = append(lags, l) }); err != nil {
			return fmt.Errorf("measure consumer lag: %w", err)
		}
		s.observeGroups(ctx, o, groups, lags, ends)
		s.storeTimeCache.fillOldestTimes(ctx, s.queues, epoch, lags)
		groups.observeAges(o, lags)
		groups.observeCounts(o, lags)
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
	rank            int64 // the rank of the group's activity
	messageCounts   [countKinds]int64
	maxOffsetSum    int64                         // the sum of the queues' end offsets
	oldestPositions []storageclient.QueuePosition // the oldest unfinished message of each queue with lag
	oldestStoredAt  int64                         // the store time of the oldest message or waiting retry in ms, or 0
}

func (l topicLag) attributes() metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("consumer_group", l.group), attribute.String("topic", l.topic))
}

func (s *Service) newBacklogRows(ends *storageclient.BoundsCache, lite *liteRowBuilder) *lagRowBuilder {
	return &lagRowBuilder{
		service: s, boundsCache: ends, waitingRetries: &waitingRetryCache{storage: s.queues},
		liteRows: lite, backlogView: true,
	}
}

// sumByTopic calls visit with the lag of each chosen group in each of its topics.
func (r *lagRowBuilder) sumByTopic(ctx context.Context, chosen func(group string) bool, visit func(topicLag)) error {
	for at, offsets := range r.readers(chosen) {
		topic, group, _ := entry.SplitOffsetKey(at)
		lags, err := r.build(ctx, topic, group, offsets)
		if err != nil {
			return err
		}
		if len(lags) > 0 || offsets.HasAnyOffset() {
			sum := sumLags(group, topic, lags)
			sum.rank = r.service.rankOf(group)
			visit(sum)
		}
	}
	return nil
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
