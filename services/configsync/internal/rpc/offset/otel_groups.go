package offset

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// groupMeters are the instruments by consumer group, and by group and topic.
type groupMeters struct {
	lagGauges                           [countKinds]metric.Int64Observable
	lagAge, members, waitingDeadLetters metric.Int64Observable
	retries, deadLetters, filtered      metric.Int64Observable
}

func newGroupMeters(m metric.Meter) (_ *groupMeters, all []metric.Observable, err error) {
	const bound = "; 1,000 groups at most, first those that are in use."
	keep := func(i metric.Int64Observable, failure error) metric.Int64Observable {
		all, err = append(all, i), cmp.Or(err, failure)
		return i
	}
	gauge := func(name, unit, about string) metric.Int64Observable {
		return keep(m.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(about)))
	}
	counter := func(name, about string) metric.Int64Observable {
		return keep(m.Int64ObservableCounter(name, metric.WithUnit("{message}"), metric.WithDescription(about+bound)))
	}
	topicGauge := func(name, about string) metric.Int64Observable {
		return gauge(name, "{message}", about+"; 1,000 series at most, first those of groups in use.")
	}
	g := &groupMeters{
		lagGauges: [countKinds]metric.Int64Observable{
			topicGauge("tandem.consumer.lag.messages", "Messages that a consumer group has left in a topic"),
			topicGauge("tandem.consumer.hidden.messages", "Those of the lag that lie in queues which consumers may not read"),
			topicGauge("tandem.consumer.removed.messages", "Messages that retention took from a group since its last reset"),
		},
		lagAge: gauge("tandem.consumer.lag.age", "s",
			"Age of the oldest message that a consumer group has left in a topic; 1,000 series at most."),
		members: gauge("tandem.consumer.members", "{member}", "Members of a consumer group, of all protocols"+bound),
		waitingDeadLetters: gauge("tandem.consumer.dead.messages", "{message}",
			"Dead letters that were not resent"+bound),
		retries:     counter("tandem.consumer.retries", "Deliveries after a failure, by the kind of consumer"),
		deadLetters: counter("tandem.consumer.dead_letters", "Messages that have become dead letters"),
		filtered:    counter("tandem.consumer.filtered.messages", "Messages that the filter of sharing members has dropped"),
	}
	return g, all, err
}

func (g *groupMeters) observeAges(o metric.Observer, lags []topicLag) {
	now := time.Now().UnixMilli()
	age := func(l topicLag) int64 { return max(0, now-cmp.Or(l.oldestStoredAt, now)) }
	lags = slices.DeleteFunc(slices.Clone(lags),
		func(l topicLag) bool { return len(l.oldestPositions) > 0 && l.oldestStoredAt == 0 })
	for _, l := range chooseSeries(lags, func(l topicLag) (int64, [2]int64) { return l.rank, [2]int64{age(l)} }) {
		o.ObserveInt64(g.lagAge, age(l)/1000, l.attributes())
	}
}

func (g *groupMeters) observeCounts(o metric.Observer, lags []topicLag) {
	for i, gauge := range g.lagGauges {
		needsNone := func(l topicLag) bool { return i != lagCount && l.messageCounts[i] == 0 }
		all := slices.DeleteFunc(slices.Clone(lags), needsNone)
		weigh := func(l topicLag) (int64, [2]int64) { return l.rank, [2]int64{l.messageCounts[i]} }
		for _, l := range chooseSeries(all, weigh) {
			o.ObserveInt64(gauge, l.messageCounts[i], l.attributes())
		}
	}
}

// groupStats is where a consumer group stands in all its topics.
type groupStats struct {
	name                                 string
	rank                                 int64 // the rank of its activity
	lag, waitingDeadLetters, deadLetters int64
	hasRetryTopic                        bool  // it has an offset in %RETRY%group
	classicRetries                       int64 // the end of that topic
}

// observeGroups reports zeros too: a counter's first step shows only where its series was there before.
func (s *Service) observeGroups(
	ctx context.Context, o metric.Observer, g *groupMeters, lags []topicLag, ends *storageclient.BoundsCache,
) {
	groups := map[string]*groupStats{}
	of := func(name string) *groupStats {
		if groups[name] == nil {
			groups[name] = &groupStats{name: name, rank: s.rankOf(name)}
		}
		return groups[name]
	}
	for _, l := range lags {
		f := of(l.group)
		f.lag += l.messageCounts[lagCount]
		if l.topic == rocketmq.RetryPrefix+l.group {
			f.hasRetryTopic, f.classicRetries = true, l.maxOffsetSum
		}
	}
	queues, err := s.Coordinator.DeadLetterQueues(ctx, ends) // fails while the coordinator starts
	for _, q := range queues {
		// A group that was deleted with its offsets has no deletion marker.
		exists := groups[q.GetGroup()] != nil || s.tables.Snapshot(entry.Groups).Group(q.GetGroup()) != nil
		if exists && !s.deletions.IsGroupDeleted(q.GetGroup()) {
			f := of(q.GetGroup())
			f.waitingDeadLetters, f.deadLetters = f.waitingDeadLetters+q.GetWaiting(), f.deadLetters+q.GetEnd()
		}
	}
	all := slices.SortedFunc(maps.Values(groups), func(a, b *groupStats) int { return cmp.Compare(a.name, b.name) })
	weigh := func(f *groupStats) (int64, [2]int64) { return f.rank, [2]int64{f.waitingDeadLetters, f.lag} }
	for _, f := range chooseSeries(all, weigh) {
		name := attribute.String("consumer_group", f.name)
		group := metric.WithAttributes(name)
		members, retries, filtered := s.Coordinator.GroupCounters(f.name)
		o.ObserveInt64(g.members, members, group)
		o.ObserveInt64(g.filtered, filtered, group)
		if f.hasRetryTopic {
			o.ObserveInt64(g.retries, f.classicRetries, metric.WithAttributes(name, attribute.String("kind", "classic")))
		}
		if !f.hasRetryTopic || retries > 0 {
			o.ObserveInt64(g.retries, retries, metric.WithAttributes(name, attribute.String("kind", "sharing")))
		}
		if err == nil {
			o.ObserveInt64(g.waitingDeadLetters, f.waitingDeadLetters, group)
			o.ObserveInt64(g.deadLetters, f.deadLetters, group)
		}
	}
}
