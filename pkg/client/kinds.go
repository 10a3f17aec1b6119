package client

import (
	"strconv"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// SetLiteTopic makes a message enter a lite topic of its topic, which must be set already and have the type LITE.
// A lite topic is in order within one broker group, so send all its messages to the same one. The proxies use
// the broker group in which Reader.Queues finds the queue rocketmq.LiteQueue.
func SetLiteTopic(m *Message, name string) error {
	if err := rocketmq.CheckLiteTopic(name); err != nil {
		return err
	}
	if !rocketmq.CanBeLiteParent(m.GetTopic()) {
		return errdefs.Invalid("topic", "%.127q cannot have lite topics", m.GetTopic()).
			WithRemedy("name a topic of the type %s", rocketmq.TypeLite)
	}
	setProperty(m, rocketmq.PropertyLiteTopic, name)
	setProperty(m, record.PropertyInnerMultiDispatch, rocketmq.LiteQueue(m.GetTopic(), name))
	return nil
}

// SetPriority gives a message a priority, and the queue for it in a topic of the type PRIORITY that has so many write
// queues. A larger number is more urgent.
func SetPriority(m *Message, priority, writeQueues int32) error {
	if priority < 0 {
		return errdefs.Invalid("priority", "%d is negative", priority).WithRemedy("use 0 or more")
	}
	setProperty(m, rocketmq.PropertyPriority, strconv.Itoa(int(priority)))
	m.QueueId = new(rocketmq.PriorityQueue(priority, writeQueues))
	return nil
}

func setProperty(m *Message, name, value string) {
	if m.Properties == nil {
		m.Properties = map[string]string{}
	}
	m.Properties[name] = value
}
