package mqadmin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file has the questions about a consumer group that only RocketMQ's admin library asks.

func (h *Handlers) groupQueryTypes() []requests.Type {
	return []requests.Type{
		{
			Code: 343, Name: "QUERY_TOPICS_BY_CONSUMER", Handler: h.topicsOfGroup,
			Right: requests.OnGroup(authz.See, "group").WithNote(answerIsFiltered),
			About: "list the topics in which a group has offsets",
		},
		{
			Code: 345, Name: "QUERY_SUBSCRIPTION_BY_CONSUMER", Handler: h.subscriptionOfGroup,
			Right: requests.OnGroupAndTopic(authz.See, "group"), About: "get the filter of a running group",
		},
		{
			Code: 303, Name: "QUERY_CONSUME_TIME_SPAN", Handler: h.consumeTimeSpans,
			Right: requests.OnGroupAndTopic(authz.See, "group"),
			About: "get the times of a topic's first, last and last consumed messages",
		},
	}
}

func (h *Handlers) topicsOfGroup(ctx context.Context, r *request) (answer, error) {
	brokers, group := r.TargetBrokers(), r.GroupField("group")
	if r.Err != nil {
		return answer{}, r.Err
	}
	lists, errs := route.AskAll(brokers, func(b *broker) ([]string, error) {
		byTopic, err := fetchLagsByTopic(ctx, b, group, nil)
		return slices.Collect(maps.Keys(byTopic)), err
	})
	names := append([]string{}, slices.Concat(lists...)...)
	names = slices.DeleteFunc(names, func(topic string) bool { return !r.Caller.SeesIn(group, topic) })
	slices.Sort(names)
	if err := cmp.Or(errs...); err != nil {
		return answer{}, err
	}
	return wire.JSONAnswer(object{"topicList": slices.Compact(names)})
}

// subscriptionOfGroup leaves the subscription out if no running member has one for the topic.
func (h *Handlers) subscriptionOfGroup(ctx context.Context, r *request) (answer, error) {
	group, topic := r.GroupField("group"), r.TopicField("topic")
	if r.Err != nil {
		return answer{}, r.Err
	}
	described, err := h.describeGroup(ctx, group)
	if err != nil {
		return answer{}, err
	}
	body := object{"group": group, "topic": topic}
	for _, m := range described.GetMembers() {
		for _, sub := range m.GetSubscriptions() {
			if sub.GetTopic() == topic {
				body["subscriptionData"] = object{"topic": topic, "subString": sub.GetFilter()}
			}
		}
	}
	for _, p := range described.GetPullers() {
		for _, sub := range p.GetSubscriptions() {
			if sub.GetTopic() == topic {
				body["subscriptionData"] = subscriptionJSON(topic, sub.GetExpression(), sub.GetSql())
			}
		}
	}
	return wire.JSONAnswer(body)
}

// queueTimeSpan is RocketMQ's QueueTimeSpan. Its times are in ms, and -1 if there is no such message.
type queueTimeSpan struct {
	Queue        wire.MessageQueue `json:"messageQueue"`
	First        int64             `json:"minTimeStamp"`
	Last         int64             `json:"maxTimeStamp"`
	LastConsumed int64             `json:"consumeTimeStamp"`
	// Delay is the age of the next message to consume, or 0.
	Delay int64 `json:"delayTime"`
}

func (h *Handlers) consumeTimeSpans(ctx context.Context, r *request) (answer, error) {
	group, topic := r.GroupField("group"), r.TopicField("topic")
	byBroker, err := h.queueDataByBroker(ctx, r, topic, h.core.CurrentTopic)
	if err != nil {
		return answer{}, err
	}
	spans := []queueTimeSpan{}
	for b, data := range byBroker {
		more, err := fetchTimeSpans(ctx, b, group, data.Config)
		if err != nil {
			return answer{}, err
		}
		spans = append(spans, more...)
	}
	return wire.JSONAnswer(object{"consumeTimeSpanSet": spans})
}

// fetchTimeSpans takes a group's offset to be the queue's end less its lag, as consumeStats does.
func fetchTimeSpans(ctx context.Context, b *broker, group string, t *config.Topic) ([]queueTimeSpan, error) {
	byTopic, err := fetchLagsByTopic(ctx, b, group, []string{t.GetName()})
	if err != nil {
		return nil, err
	}
	lags, err := withMissingQueueLags(ctx, b, group, t, byTopic[t.GetName()])
	if err != nil {
		return nil, err
	}
	bounds, err := fetchQueueBounds(ctx, b, t.GetName())
	if err != nil {
		return nil, err
	}
	const times = 4 // The first, the last, the last consumed and the next message each have one.
	var rows []queueProgress
	for _, lag := range lags {
		at, held := b.MessageQueue(t.GetName(), lag.GetQueueId()), bounds[lag.GetQueueId()]
		next := max(lag.GetMaxOffset()-lag.GetLag(), held.min)
		for _, offset := range [times]int64{held.min, held.max - 1, max(next-1, held.min), next} {
			rows = append(rows, queueProgress{queue: at, ConsumerOffset: offset + 1})
		}
	}
	err = fillLastStoreTimes(ctx, b, rows)
	var spans []queueTimeSpan
	for row := range slices.Chunk(rows, times) {
		at := func(i int) int64 { return cmp.Or(row[i].LastConsumedStoreTime, -1) }
		span := queueTimeSpan{Queue: row[0].queue, First: at(0), Last: at(1), LastConsumed: at(2)}
		if next := at(3); next > 0 {
			span.Delay = max(time.Now().UnixMilli()-next, 0)
		}
		spans = append(spans, span)
	}
	return spans, err
}
