package classic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// consumeStats gives a group's offsets in the topics that the request names, or else in those in which it has any.
// Tools take the lag as the difference from the end, so the group's offset is shown as the end less its lag: that is
// also right for gRPC consumers, and after retention. Waiting retries are shown as if they were in their queue.
func (s *Server) consumeStats(ctx context.Context, r *request) (answer, error) {
	brokers, group, topic := r.brokers(), r.group("consumerGroup"), r.Fields["topic"]
	if r.err != nil {
		return answer{}, r.err
	}
	named := strings.FieldsFunc(r.Fields["topicList"], func(c rune) bool { return c == ';' })
	if len(named) == 0 && topic != "" {
		named = []string{topic}
	}
	lags, errs := route.AskAll(brokers, func(b *broker) ([]*config.Lag, error) {
		return r.lagsAt(ctx, b, group, named)
	})
	err := cmp.Or(errs...)
	if err != nil {
		return answer{}, err
	}
	var table byQueue
	timed := 0
	for i, b := range brokers {
		for _, lag := range lags[i] {
			end := lag.GetMaxOffset() + lag.GetRetries().GetMessages()
			offset, last := end-lag.GetLag(), int64(0)
			timed++
			if timed <= maxTimed && lag.GetLite() == nil {
				if last, err = b.storeTime(ctx, queue{lag.GetTopic(), lag.GetQueueId()}, offset-1); err != nil {
					return answer{}, err
				}
			}
			table.add(messageQueue{b.Name, lag.GetQueueId(), lag.GetTopic()}, object{
				"brokerOffset": end, "consumerOffset": offset, "pullOffset": offset, "lastTimestamp": last,
			})
		}
	}
	tps, err := meanRate(ctx, brokers, readMessages, topic, group)
	return table.answer(fmt.Sprintf(`"consumeTps":%.2f,`, tps)), err
}

// lagsAt returns where a group stands in every read queue of its topics, as RocketMQ lists them: tools take an empty
// answer for an error, and connectors begin at these offsets. Tools also fail at a topic that has no route.
func (r *request) lagsAt(ctx context.Context, b *broker, group string, topics []string) (all []*config.Lag, _ error) {
	byTopic, prefix := map[string][]*config.Lag{}, ""
	if len(topics) == 1 {
		prefix = topics[0]
	}
	found := slices.Clone(topics)
	if err := b.Tables().Offsets().LagOfAllQueues(ctx, group, prefix, func(lag *config.Lag) error {
		byTopic[lag.GetTopic()] = append(byTopic[lag.GetTopic()], lag)
		if len(topics) == 0 {
			found = append(found, lag.GetTopic())
		}
		return nil
	}); err != nil {
		return nil, err
	}
	slices.Sort(found)
	for _, topic := range slices.Compact(found) {
		if !r.who.SeesIn(group, topic) {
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
func (b *broker) withAllQueues(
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
func (b *broker) startOffsets(ctx context.Context, group, topic string) (map[int32]int64, error) {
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
