package resend

import (
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
)

// A copy in a lite topic would reach every group that reads there, and would expire with the lite topic. So the copies
// for a lite group share one retry queue, and each of them names its lite topic in a property.

// maxIndexed bounds the unfinished messages that a LiteRetryIndex covers. Later copies wait for room.
const maxIndexed = 100_000

// LiteRetryIndex knows the lite topic of each unfinished copy in a lite group's retry queue. It is not saved, because
// the next coordinator reads the queue again. The lock that guards the queue also guards the index.
type LiteRetryIndex struct {
	group, parent string
	queue         *inflight.Queue
	resetEpoch    uint32

	nextOffset     int64              // the first offset that was not read
	offsetsByTopic map[string][]int64 // by lite topic, ascending
	topicByOffset  map[int64]string   // by offset
}

// NewLiteRetryIndex returns an empty index for a group's state in the retry queue of a parent topic.
func NewLiteRetryIndex(group, parent string, queue *inflight.Queue) *LiteRetryIndex {
	return &LiteRetryIndex{
		group: group, parent: parent, queue: queue, resetEpoch: queue.ResetEpoch(),
		offsetsByTopic: map[string][]int64{}, topicByOffset: map[int64]string{},
	}
}

// IsValidFor reports whether the index is valid for a queue. A reset can bring back copies that the index has dropped.
func (x *LiteRetryIndex) IsValidFor(queue *inflight.Queue) bool {
	return x != nil && x.queue == queue && x.resetEpoch == queue.ResetEpoch()
}

// NextReadRequest returns the read whose response Add needs next, or nil if the index is complete or full.
func (x *LiteRetryIndex) NextReadRequest() *storagev1.GetRequest {
	x.nextOffset = max(x.nextOffset, x.queue.FirstUnfinished())
	count := min(x.queue.ReadableEnd()-x.nextOffset, maxIndexed-x.queue.CountUnfinished(0, x.nextOffset), readMessages)
	if count <= 0 {
		return nil
	}
	return &storagev1.GetRequest{
		Topic: receipt.Retry.Topic(x.group, x.parent), QueueOffset: x.nextOffset, MaxMessages: int32(count), MaxBytes: readBytes,
	}
}

// Add enters the copies of a response. It leaves out the retries of another group whose retry topic has the same name.
func (x *LiteRetryIndex) Add(resp *storagev1.GetResponse) {
	for _, m := range resp.GetMessages() {
		offset, props := m.GetQueueOffset(), m.GetMessage().GetProperties()
		name := props[rocketmq.PropertyLiteTopic]
		if name != "" && props[rocketmq.PropertyRetryTopic] == x.parent && x.isUnfinished(offset) {
			name = strings.Clone(name) // The text may share its memory with the whole message.
			x.offsetsByTopic[name], x.topicByOffset[offset] = append(x.offsetsByTopic[name], offset), name
		}
	}
	x.nextOffset = max(x.nextOffset, resp.GetNextQueueOffset())
}

func (x *LiteRetryIndex) isUnfinished(offset int64) bool {
	return x.queue.CountUnfinished(offset, offset+1) > 0
}

// FirstUnfinished returns the offset of the first unfinished copy for a lite topic. It forgets the earlier copies.
func (x *LiteRetryIndex) FirstUnfinished(name string) (offset int64, found bool) {
	for i, offset := range x.offsetsByTopic[name] {
		if x.isUnfinished(offset) {
			x.offsetsByTopic[name] = x.offsetsByTopic[name][i:]
			return offset, true
		}
		delete(x.topicByOffset, offset)
	}
	delete(x.offsetsByTopic, name)
	return 0, false
}

// LiteTopicAt returns the lite topic of the copy at an offset, or "" if the index lacks it.
func (x *LiteRetryIndex) LiteTopicAt(offset int64) string { return x.topicByOffset[offset] }

// OfferDue calls offer with each lite topic whose first copy can be handed out.
func (x *LiteRetryIndex) OfferDue(now int64, offer func(name string)) {
	for name := range x.offsetsByTopic {
		if offset, found := x.FirstUnfinished(name); found {
			if isDue, _ := x.queue.IsOffsetDue(now, offset); isDue {
				offer(name)
			}
		}
	}
}
