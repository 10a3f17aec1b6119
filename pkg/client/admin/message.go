package admin

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/compression"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Message is a stored message of a broker group.
type Message struct {
	Broker string
	*client.StoredMessage

	// Delivery says what has become of a delayed or half message. A search for an id in all topics sets it, and so does
	// Cluster.WithDeliveryState.
	Delivery client.DeliveryState
	// Due is when a delayed message is or was to be delivered. It is set with Delivery, except by nodes of 0.9.0.
	Due time.Time
}

func (m Message) property(name string) string { return m.GetMessage().GetProperties()[name] }

// ID returns the id that the producer got.
func (m Message) ID() string {
	return cmp.Or(m.property(record.PropertyUniqueKey), m.GetOffsetMessageId())
}

// LiteTopic returns the name of the message's lite topic, or "".
func (m Message) LiteTopic() string { return m.property(rocketmq.PropertyLiteTopic) }

// Priority returns the message's priority in decimal, or "" if it has none.
func (m Message) Priority() string { return m.property(rocketmq.PropertyPriority) }

// litePlace returns the light queue of a message that was read from its parent topic, and its offset in that queue.
func (m Message) litePlace() (queue string, offset int64, ok bool) {
	queue = rocketmq.LiteQueue(m.GetMessage().GetTopic(), m.LiteTopic())
	offset, err := strconv.ParseInt(m.property(record.PropertyInnerMultiQueueOffset), 10, 64)
	return queue, offset, err == nil && offset >= 0 && rocketmq.CheckLiteTopic(m.LiteTopic()) == nil &&
		m.property(record.PropertyInnerMultiDispatch) == queue
}

// TraceID returns the id of the trace in which the message was sent, or "" if none was recorded.
func (m Message) TraceID() string {
	for _, name := range [...]string{record.PropertyTraceParent, "TRACE_CONTEXT"} {
		carrier := propagation.MapCarrier{record.PropertyTraceParent: m.property(name)}
		span := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
		if span.IsValid() && span.IsSampled() {
			return span.TraceID().String()
		}
	}
	return ""
}

// Body returns the body as the application gave it: what its client has compressed is decompressed. Where that fails,
// it returns the stored bytes and false.
func (m Message) Body() (body []byte, plain bool) {
	return compression.Undo(m.GetMessage().GetBody(), m.GetMessage().GetSysFlag())
}

// Destination returns the topic that the message is in. For a delayed or a half message it returns the topic that it
// waits for, and true.
func (m Message) Destination() (topic string, waits bool) {
	topic = m.GetMessage().GetTopic()
	if to := m.property("REAL_TOPIC"); to != "" && isWaitingRoom(topic) {
		return to, true
	}
	return topic, false
}

// IsCopy reports whether the message is a retry or a dead letter that a consumer group has made of another one.
func (m Message) IsCopy() bool {
	topic, _ := m.Destination()
	return ofConsumerGroup(topic)
}

// WithDeliveryState returns a delayed or half message with its Delivery. That only adds to what the caller has read, so
// it stays unknown after a failure.
func (c *Cluster) WithDeliveryState(ctx context.Context, m Message) Message {
	if _, waits := m.Destination(); !waits {
		return m
	}
	if b, err := c.Broker(m.Broker); err == nil {
		if r, err := c.readerOf(b); err == nil {
			m.Delivery, m.Due, _ = r.unchecked.DeliveryState(ctx, m.GetOffset())
		}
	}
	return m
}

var deliveryWords = map[client.DeliveryState]string{
	storagev1.DeliveryState_DELIVERY_STATE_DELAYED:       "not delivered yet",
	storagev1.DeliveryState_DELIVERY_STATE_DELIVERED:     "delivered",
	storagev1.DeliveryState_DELIVERY_STATE_RECALLED:      "recalled",
	storagev1.DeliveryState_DELIVERY_STATE_OPEN:          "transaction open",
	storagev1.DeliveryState_DELIVERY_STATE_COMMITTED:     "committed",
	storagev1.DeliveryState_DELIVERY_STATE_ROLLED_BACK:   "rolled back",
	storagev1.DeliveryState_DELIVERY_STATE_GIVEN_UP:      "given up",
	storagev1.DeliveryState_DELIVERY_STATE_TOPIC_DELETED: "deleted with its topic",
}

// DeliveryWords says what has become of a delayed or half message. It returns "" for any other message.
func (m Message) DeliveryWords() string {
	if _, waits := m.Destination(); !waits {
		return ""
	}
	return cmp.Or(deliveryWords[m.Delivery], "outcome unknown")
}
