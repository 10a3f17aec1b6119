package mqadmin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file turns the lag of consumer groups into the offsets that RocketMQ's tools read.

// consumeStats answers with a consumer group's offsets in the requested topics, or else in all its topics.
// As in RocketMQ, a topic that the running members have dropped is left out, unless topicList names it.
func (h *Handlers) consumeStats(ctx context.Context, r *request) (answer, error) {
	brokers, group, topic := r.TargetBrokers(), r.GroupField("consumerGroup"), r.Fields["topic"]
	if r.Err != nil {
		return answer{}, r.Err
	}
	named := strings.FieldsFunc(r.Fields["topicList"], func(c rune) bool { return c == ';' })
	withDropped := len(named) > 0
	if len(named) == 0 && topic != "" {
		named = []string{topic}
	}
	pulled := h.lazyPulledOffsets(ctx, group)
	rows, errs := route.AskAll(brokers, func(b *broker) ([]queueProgress, error) {
		byTopic, err := fetchLagsByTopic(ctx, b, group, named)
		if err != nil {
			return nil, err
		}
		if !withDropped {
			maps.DeleteFunc(byTopic, isUnsubscribed)
		}
		return h.groupProgress(ctx, r, b, group, byTopic, pulled)
	})
	if err := cmp.Or(errs...); err != nil {
		return answer{}, err
	}
	tps, err := meanMessageRate(ctx, brokers, readMessages, topic, group)
	return answer{Body: consumeStatsBody(slices.Concat(rows...), tps)}, err
}

// lagsByTopic has the rows of a group's lag, by topic.
type lagsByTopic = map[string][]*config.Lag

func isUnsubscribed(_ string, lags []*config.Lag) bool {
	return slices.ContainsFunc(lags, (*config.Lag).GetUnsubscribed)
}

// fetchLagsByTopic returns a group's lag in these topics. An empty list means all topics in which it has offsets.
func fetchLagsByTopic(ctx context.Context, b *broker, group string, topics []string) (lagsByTopic, error) {
	byTopic, prefix := lagsByTopic{}, ""
	for _, topic := range topics {
		byTopic[topic] = nil
	}
	if len(topics) == 1 {
		prefix = topics[0]
	}
	err := b.ConfigClient().Offsets().LagOfAllQueues(ctx, group, prefix, func(lag *config.Lag) error {
		if lags, named := byTopic[lag.GetTopic()]; named || len(topics) == 0 {
			byTopic[lag.GetTopic()] = append(lags, lag)
		}
		return nil
	})
	return byTopic, err
}

// queueLags returns a group's lag in every read queue of its topics, as RocketMQ lists them: tools take an empty
// answer for an error, and connectors begin at these offsets. Tools also fail at a topic that has no route.
func (h *Handlers) queueLags(
	ctx context.Context, r *request, b *broker, group string, byTopic lagsByTopic,
) (all []*config.Lag, _ error) {
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if !r.Caller.SeesIn(group, topic) {
			continue
		}
		t, err := h.core.Topic(ctx, topic)
		if err != nil && !errors.Is(err, route.ErrNoTopic) {
			return nil, err
		}
		if data, there := t.QueuesAt(b.Broker); there {
			lags, err := withMissingQueueLags(ctx, b, group, data.Config, byTopic[topic])
			if err != nil {
				return nil, err
			}
			all = append(all, lags...)
		}
	}
	return all, nil
}

// withMissingQueueLags adds the read queues that lags lacks, at the offsets from which the group would read them.
func withMissingQueueLags(
	ctx context.Context, b *broker, group string, t *config.Topic, lags []*config.Lag,
) (_ []*config.Lag, err error) {
	if len(lags) == 1 && lags[0].GetLite() != nil { // a lite group reads no queue of its parent topic
		return lags, nil
	}
	var ends map[int32]offsetRange
	offsets, listed := map[int32]int64{}, map[int32]bool{}
	if len(lags) == 0 { // else only queues without any message are missing
		if ends, err = fetchQueueBounds(ctx, b, t.GetName()); err == nil {
			offsets, err = groupStartOffsets(ctx, b, group, t.GetName())
		}
	}
	for _, lag := range lags {
		listed[lag.GetQueueId()] = true
	}
	for id := range config.ServedQueues(t) {
		if held := ends[id]; !listed[id] {
			lags = append(lags, &config.Lag{
				Topic: t.GetName(), QueueId: id, MaxOffset: held.max, Lag: max(0, held.max-max(held.min, offsets[id])),
			})
		}
	}
	return lags, err
}

// groupStartOffsets returns the offsets that a deleted group has left behind, or else the ends of a deleted topic.
func groupStartOffsets(ctx context.Context, b *broker, group, topic string) (map[int32]int64, error) {
	held, err := b.ConfigClient().Offsets().Query(ctx, group, topic)
	if err == nil && len(held) == 0 {
		held, err = b.ConfigClient().Offsets().Starts(ctx, group, topic)
	}
	offsets := map[int32]int64{}
	for _, at := range held {
		offsets[at.GetQueueId()] = at.GetOffset()
	}
	return offsets, err
}

// maxHeads is how many messages a storage describes in one call.
const maxHeads = 1024

// describeTimeout bounds the wait for a coordinator that does not answer.
const describeTimeout = time.Second

// queueProgress is RocketMQ's OffsetWrapper. Tools take the lag and the messages in flight as differences between its
// offsets, so the group's offset is shown as the end less its lag: that is also right for gRPC consumers, and after
// retention. Waiting retries are shown as if they were in their queue.
type queueProgress struct {
	queue wire.MessageQueue

	BrokerOffset          int64
	ConsumerOffset        int64
	LastConsumedStoreTime int64 // in ms since 1970; 0: there is none
	PullOffset            int64
}

// consumeStatsBody returns RocketMQ's ConsumeStats.
func consumeStatsBody(rows []queueProgress, tps float64) []byte {
	var table wire.OffsetTable
	for _, row := range rows {
		table.AddObject(row.queue,
			wire.NamedNumber{Name: "brokerOffset", Value: row.BrokerOffset},
			wire.NamedNumber{Name: "consumerOffset", Value: row.ConsumerOffset},
			wire.NamedNumber{Name: "lastTimestamp", Value: row.LastConsumedStoreTime},
			wire.NamedNumber{Name: "pullOffset", Value: row.PullOffset})
	}
	return table.Answer(fmt.Sprintf(`"consumeTps":%.2f,`, tps)).Body
}

// pulledOffsetsFunc returns how far a group has pulled. The other proxies are asked only if needed, and only once.
type pulledOffsetsFunc func() map[wire.MessageQueue]int64

func (h *Handlers) lazyPulledOffsets(ctx context.Context, group string) pulledOffsetsFunc {
	return sync.OnceValue(func() map[wire.MessageQueue]int64 { return h.options.PulledOffsets(ctx, group) })
}

// groupProgress returns how far a group has got in all read queues of some topics.
func (h *Handlers) groupProgress(
	ctx context.Context, r *request, b *broker, group string, byTopic lagsByTopic, pulled pulledOffsetsFunc,
) (rows []queueProgress, _ error) {
	lags, err := h.queueLags(ctx, r, b, group, byTopic)
	if err != nil {
		return nil, err
	}
	leased := sync.OnceValue(func() map[queue]int64 { return leasedCountsByQueue(ctx, b, group) })
	for _, lag := range lags {
		row := queueProgress{queue: b.MessageQueue(lag.GetTopic(), lag.GetQueueId())}
		row.BrokerOffset = lag.GetMaxOffset() + lag.GetRetries().GetMessages()
		row.ConsumerOffset = row.BrokerOffset - lag.GetLag()
		row.PullOffset = row.ConsumerOffset
		if lag.GetLag() > 0 {
			row.PullOffset += inFlightCount(lag, leased(), pulled()[row.queue]-row.ConsumerOffset)
		}
		rows = append(rows, row)
	}
	return rows, fillLastStoreTimes(ctx, b, rows)
}

// inFlightCount returns the part of a lag that consumers have been given, or -1 if the coordinator has not answered.
func inFlightCount(lag *config.Lag, leased map[queue]int64, pulled int64) int64 {
	if leased == nil && pulled <= 0 {
		return -1
	}
	at := queue{lag.GetTopic(), lag.GetQueueId()}
	if lag.GetLite() != nil {
		at = allLiteTopics
	}
	return min(max(leased[at], pulled), lag.GetLag())
}

// allLiteTopics is the key in the result of leasedCountsByQueue for all that the members of a lite group hold.
var allLiteTopics = queue{id: -1}

// leasedCountsByQueue returns how many unfinished messages of each queue a group's gRPC members have been given, or nil
// if the coordinator does not say so in time.
func leasedCountsByQueue(ctx context.Context, b *broker, group string) map[queue]int64 {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	described, err := b.Coordinator.Describe(ctx, group)
	if err != nil {
		b.LogFailure("DescribeGroup", err)
		return nil
	}
	counts := map[queue]int64{}
	for _, q := range described.GetQueues() {
		counts[queue{q.GetTopic(), q.GetQueueId()}] = int64(q.GetInFlight() + q.GetDue())
	}
	for _, m := range described.GetMembers() {
		counts[allLiteTopics] += int64(m.GetInFlight())
	}
	return counts
}

// fillLastStoreTimes sets LastConsumedStoreTime. `brokerConsumeStats` prints only the rows that have it.
func fillLastStoreTimes(ctx context.Context, b *broker, rows []queueProgress) error {
	lasts := make([]*storagev1.QueuePosition, len(rows))
	for i, row := range rows {
		lasts[i] = &storagev1.QueuePosition{
			Topic: row.queue.Topic, QueueId: row.queue.QueueID, QueueOffset: row.ConsumerOffset - 1,
		}
	}
	times, err := fetchStoreTimes(ctx, b, lasts)
	for i, at := range times {
		rows[i].LastConsumedStoreTime = at
	}
	return err
}

// fetchStoreTimes returns when the messages at some positions were stored, or 0 where there is none.
func fetchStoreTimes(ctx context.Context, b *broker, positions []*storagev1.QueuePosition) ([]int64, error) {
	var asked []int
	for i, at := range positions {
		if at.GetQueueOffset() >= 0 && at.GetQueueId() >= 0 {
			asked = append(asked, i)
		}
	}
	times := make([]int64, len(positions))
	for part := range slices.Chunk(asked, maxHeads) {
		req := &storagev1.GetHeadsRequest{}
		for _, i := range part {
			req.Positions = append(req.Positions, positions[i])
		}
		resp, err := brokers.LookUp(ctx, b, storagev1.MessageServiceClient.GetHeads, req)
		if err != nil {
			return nil, err
		}
		for i, head := range resp.GetHeads()[:min(len(part), len(resp.GetHeads()))] {
			times[part[i]] = head.GetStoreTimestamp()
		}
	}
	return times, nil
}

const (
	// brokerStatsTimeout bounds the work on brokerConsumeStats, for which mqadmin waits 50 s.
	brokerStatsTimeout = 30 * time.Second
	// parallelGroups bounds the consumer groups that brokerConsumeStats examines at a time.
	parallelGroups = 8
)

// groupConsumeStats is the part of one consumer group in the answer to brokerConsumeStats.
type groupConsumeStats struct {
	encodedJSON   []byte
	lag, inFlight int64
}

// brokerConsumeStats is consumeStats for all consumer groups of a broker group.
func (h *Handlers) brokerConsumeStats(ctx context.Context, r *request) (answer, error) {
	b := r.Broker()
	if r.Err != nil {
		return answer{}, r.Err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), brokerStatsTimeout)
	defer cancel()
	go func() { // a stopping proxy closes the connection, and must not wait for the answer
		select {
		case <-r.Disconnected():
			cancel()
		case <-ctx.Done():
		}
	}()
	byGroup, err := fetchLagsByGroup(ctx, b, r.Fields["isOrder"] == "true")
	if err != nil {
		return answer{}, err
	}
	all := make([]groupConsumeStats, len(byGroup))
	var work errgroup.Group
	work.SetLimit(parallelGroups)
	for i, group := range slices.Sorted(maps.Keys(byGroup)) {
		work.Go(func() (err error) {
			all[i], err = h.consumeStatsOfGroup(ctx, r, b, group, byGroup[group])
			return err
		})
	}
	if err := work.Wait(); err != nil {
		return answer{}, err
	}
	var texts [][]byte
	var total groupConsumeStats
	for _, g := range all {
		texts, total.lag, total.inFlight = append(texts, g.encodedJSON), total.lag+g.lag, total.inFlight+g.inFlight
	}
	address, _ := json.Marshal(r.BrokerAddress(b)) // A string cannot fail.
	return answer{Body: fmt.Appendf(nil,
		`{"brokerAddr":%s,"consumeStatsList":[%s],"totalDiff":%d,"totalInflightDiff":%d}`,
		address, bytes.Join(texts, []byte(",")), total.lag, total.inFlight)}, nil
}

// fetchLagsByGroup returns the lag of all consumer groups in the topics that they have not dropped.
func fetchLagsByGroup(ctx context.Context, b *broker, onlyOrdered bool) (map[string]lagsByTopic, error) {
	byGroup, ordered := map[string]lagsByTopic{}, map[string]bool{}
	if onlyOrdered {
		if err := b.ConfigClient().Topics().List(ctx, "", "", func(t *config.Topic) error {
			ordered[t.GetName()] = t.GetOrder()
			return nil
		}); err != nil {
			return nil, err
		}
	}
	err := b.ConfigClient().Offsets().LagOfAllQueues(ctx, "", "", func(lag *config.Lag) error {
		group, topic := lag.GetGroup(), lag.GetTopic()
		if lag.GetUnsubscribed() || onlyOrdered && !ordered[topic] {
			return nil
		}
		if byGroup[group] == nil {
			byGroup[group] = lagsByTopic{}
		}
		byGroup[group][topic] = append(byGroup[group][topic], lag)
		return nil
	})
	return byGroup, err
}

// consumeStatsOfGroup describes a group as RocketMQ does, with one ConsumeStats for each topic.
func (h *Handlers) consumeStatsOfGroup(
	ctx context.Context, r *request, b *broker, group string, lags lagsByTopic,
) (g groupConsumeStats, _ error) {
	rows, err := h.groupProgress(ctx, r, b, group, lags, h.lazyPulledOffsets(ctx, group))
	if err != nil {
		return g, err
	}
	byTopic := map[string][]queueProgress{}
	for _, row := range rows {
		byTopic[row.queue.Topic] = append(byTopic[row.queue.Topic], row)
		g.lag, g.inFlight = g.lag+row.BrokerOffset-row.ConsumerOffset, g.inFlight+row.PullOffset-row.ConsumerOffset
	}
	var bodies [][]byte
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		tps, err := meanMessageRate(ctx, []*broker{b}, readMessages, topic, group)
		if err != nil {
			return g, err
		}
		bodies = append(bodies, consumeStatsBody(byTopic[topic], tps))
	}
	name, _ := json.Marshal(group) // A string cannot fail.
	g.encodedJSON = fmt.Appendf(nil, "{%s:[%s]}", name, bytes.Join(bodies, []byte(",")))
	return g, nil
}
