package classic

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// This file turns a group's lag into the offsets that RocketMQ's tools read.

// maxHeads is how many messages a storage describes in one call.
const maxHeads = 1024

// queueProgress is RocketMQ's OffsetWrapper. Tools take the lag and the messages in flight as differences between its
// offsets, so the group's offset is shown as the end less its lag: that is also right for gRPC consumers, and after
// retention. Waiting retries are shown as if they were in their queue.
type queueProgress struct {
	queue MessageQueue

	End        int64 `json:"brokerOffset"`
	Consumed   int64 `json:"consumerOffset"`
	LastStored int64 `json:"lastTimestamp"` // of the last consumed message, in ms since 1970; 0: there is none
	Pulled     int64 `json:"pullOffset"`
}

// statsBody returns RocketMQ's ConsumeStats.
func statsBody(rows []queueProgress, tps float64) []byte {
	var table OffsetTable
	for _, row := range rows {
		table.Add(row.queue, row)
	}
	return table.Answer(fmt.Sprintf(`"consumeTps":%.2f,`, tps)).Body
}

// groupTrails returns the trails of a group. The other proxies are asked only if they are needed, and only once.
type groupTrails func() map[MessageQueue][]trail

func (s *Server) trailsOnce(ctx context.Context, group string) groupTrails {
	return sync.OnceValue(func() map[MessageQueue][]trail { return s.trailsByQueue(ctx, group) })
}

// progressAt returns how far a group has got in all read queues of some topics.
func (r *Request) progressAt(
	ctx context.Context, b *Broker, group string, byTopic topicLags, trails groupTrails,
) (rows []queueProgress, _ error) {
	lags, err := r.lagsAt(ctx, b, group, byTopic)
	if err != nil {
		return nil, err
	}
	leased := sync.OnceValue(func() map[queue]int64 { return b.leased(ctx, group) })
	for _, lag := range lags {
		row := queueProgress{queue: MessageQueue{b.Name, lag.GetQueueId(), lag.GetTopic()}}
		row.End = lag.GetMaxOffset() + lag.GetRetries().GetMessages()
		row.Consumed = row.End - lag.GetLag()
		row.Pulled = row.Consumed
		if lag.GetLag() > 0 {
			row.Pulled += inFlight(lag, leased(), pulledTo(trails()[row.queue])-row.Consumed)
		}
		rows = append(rows, row)
	}
	return rows, b.addStoreTimes(ctx, rows)
}

// inFlight returns the part of a lag that consumers have been given, or -1 if the coordinator has not answered.
func inFlight(lag *config.Lag, leased map[queue]int64, pulled int64) int64 {
	if leased == nil && pulled <= 0 {
		return -1
	}
	at := queue{lag.GetTopic(), lag.GetQueueId()}
	if lag.GetLite() != nil {
		at = allLiteTopics
	}
	return min(max(leased[at], pulled), lag.GetLag())
}

// allLiteTopics is the key in the result of leased for all that the members of a lite group hold.
var allLiteTopics = queue{id: -1}

// leased returns how many unfinished messages of each queue a group's gRPC members have been given, or nil if the
// coordinator does not say so in time.
func (b *Broker) leased(ctx context.Context, group string) map[queue]int64 {
	ctx, cancel := context.WithTimeout(ctx, trailTime)
	defer cancel()
	described, err := b.Coordinator.Describe(ctx, group)
	if err != nil {
		b.s.logFailure("DescribeGroup", nil, err)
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

// pulledTo returns the offset after the messages that a queue's last classic reader has been given, or 0.
func pulledTo(trails []trail) int64 {
	trails = slices.DeleteFunc(slices.Clone(trails), func(t trail) bool { return t.IdleMs < 0 || t.Broadcasting })
	if len(trails) == 0 {
		return 0
	}
	last := slices.MinFunc(trails, func(a, b trail) int {
		return cmp.Or(cmp.Compare(a.IdleMs, b.IdleMs), cmp.Compare(b.Next, a.Next))
	})
	if !last.Validated.Known { // the consumer is being moved, and drops what it holds
		return 0
	}
	return last.Next
}

// addStoreTimes sets LastStored. `brokerConsumeStats` prints only the rows that have it.
func (b *Broker) addStoreTimes(ctx context.Context, rows []queueProgress) error {
	var timed []*queueProgress
	for i := range rows {
		if row := &rows[i]; row.Consumed > 0 && row.queue.QueueID >= 0 {
			timed = append(timed, row)
		}
	}
	for part := range slices.Chunk(timed, maxHeads) {
		req := &storagev1.GetHeadsRequest{}
		for _, row := range part {
			req.Positions = append(req.Positions,
				&storagev1.QueuePosition{Topic: row.queue.Topic, QueueId: row.queue.QueueID, QueueOffset: row.Consumed - 1})
		}
		resp, err := AtStorage(ctx, b, func(m storagev1.MessageServiceClient) (*storagev1.GetHeadsResponse, error) {
			return m.GetHeads(ctx, req)
		})
		if err != nil {
			return unlessUncounted(err)
		}
		for i, head := range resp.GetHeads()[:min(len(part), len(resp.GetHeads()))] {
			part[i].LastStored = head.GetStoreTimestamp()
		}
	}
	return nil
}
