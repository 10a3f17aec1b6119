package classic

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// consumeStats gives a group's offsets in the topics that the request names, or else in those in which it has any.
// As in RocketMQ, a topic that the running members have dropped is left out, unless topicList names it.
func (s *Server) consumeStats(ctx context.Context, r *Request) (Answer, error) {
	brokers, group, topic := r.Brokers(), r.Group("consumerGroup"), r.Fields["topic"]
	if r.Err != nil {
		return Answer{}, r.Err
	}
	named := strings.FieldsFunc(r.Fields["topicList"], func(c rune) bool { return c == ';' })
	withDropped := len(named) > 0
	if len(named) == 0 && topic != "" {
		named = []string{topic}
	}
	trails := s.trailsOnce(ctx, group)
	rows, errs := route.AskAll(brokers, func(b *Broker) ([]queueProgress, error) {
		byTopic, err := b.lagsByTopic(ctx, group, named)
		if err != nil {
			return nil, err
		}
		if !withDropped {
			maps.DeleteFunc(byTopic, isDropped)
		}
		return r.progressAt(ctx, b, group, byTopic, trails)
	})
	if err := cmp.Or(errs...); err != nil {
		return Answer{}, err
	}
	tps, err := meanRate(ctx, brokers, readMessages, topic, group)
	return Answer{Body: statsBody(slices.Concat(rows...), tps)}, err
}

// topicLags has the rows of a group's lag, by topic.
type topicLags = map[string][]*config.Lag

func isDropped(_ string, lags []*config.Lag) bool {
	return slices.ContainsFunc(lags, (*config.Lag).GetUnsubscribed)
}

// lagsByTopic returns a group's lag in these topics, or without any in the topics in which it has offsets.
func (b *Broker) lagsByTopic(ctx context.Context, group string, topics []string) (topicLags, error) {
	byTopic, prefix := topicLags{}, ""
	for _, topic := range topics {
		byTopic[topic] = nil
	}
	if len(topics) == 1 {
		prefix = topics[0]
	}
	err := b.Tables().Offsets().LagOfAllQueues(ctx, group, prefix, func(lag *config.Lag) error {
		if lags, named := byTopic[lag.GetTopic()]; named || len(topics) == 0 {
			byTopic[lag.GetTopic()] = append(lags, lag)
		}
		return nil
	})
	return byTopic, err
}

// lagsAt returns where a group stands in every read queue of its topics, as RocketMQ lists them: tools take an empty
// answer for an error, and connectors begin at these offsets. Tools also fail at a topic that has no route.
func (r *Request) lagsAt(ctx context.Context, b *Broker, group string, byTopic topicLags) (all []*config.Lag, _ error) {
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if !r.Caller.SeesIn(group, topic) {
			continue
		}
		t, err := r.conn.s.core.Topic(ctx, topic)
		if err != nil && !errors.Is(err, route.ErrNoTopic) {
			return nil, err
		}
		if share, there := t.At(b.Broker); there {
			lags, err := b.withAllQueues(ctx, group, share.Config, byTopic[topic])
			if err != nil {
				return nil, err
			}
			all = append(all, lags...)
		}
	}
	return all, nil
}

// withAllQueues adds the read queues of a topic that lags lacks, at the offsets from which the group would read them.
func (b *Broker) withAllQueues(
	ctx context.Context, group string, t *config.Topic, lags []*config.Lag,
) (_ []*config.Lag, err error) {
	if len(lags) == 1 && lags[0].GetLite() != nil { // a lite group reads no queue of its parent topic
		return lags, nil
	}
	var ends map[int32]bounds
	offsets, listed := map[int32]int64{}, map[int32]bool{}
	if len(lags) == 0 { // else only queues without any message are missing
		if ends, err = b.queues(ctx, t.GetName()); err == nil {
			offsets, err = b.startOffsets(ctx, group, t.GetName())
		}
	}
	for _, lag := range lags {
		listed[lag.GetQueueId()] = true
	}
	for id := range t.GetReadQueues() {
		if held := ends[id]; !listed[id] {
			lags = append(lags, &config.Lag{
				Topic: t.GetName(), QueueId: id, MaxOffset: held.max, Lag: max(0, held.max-max(held.min, offsets[id])),
			})
		}
	}
	return lags, err
}

// startOffsets returns the offsets that a deleted group has left behind, or else the ends of a deleted topic.
func (b *Broker) startOffsets(ctx context.Context, group, topic string) (map[int32]int64, error) {
	held, err := b.Tables().Offsets().Query(ctx, group, topic)
	if err == nil && len(held) == 0 {
		held, err = b.Tables().Offsets().Starts(ctx, group, topic)
	}
	offsets := map[int32]int64{}
	for _, at := range held {
		offsets[at.GetQueueId()] = at.GetOffset()
	}
	return offsets, err
}
