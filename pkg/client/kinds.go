package client

import (
	"strconv"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// SetLiteTopic addresses m to the lite topic with the given name. A lite topic is a lightweight queue below a parent
// topic. m.Topic must already name that parent, which must have the type LITE.
//
// A lite topic keeps its order only within one broker group, so send all its messages to the same broker group.
// Tandem's proxies choose the broker group that already has the lite topic. To find it, call Reader.Queues in each
// broker group with the name that rocketmq.LiteQueue returns.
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

// SetPriority sets the priority of m, and chooses the queue for that priority. A larger number is more urgent. The
// topic must have the type PRIORITY, and writeQueues is its number of write queues. A priority above the highest queue
// id uses the last queue.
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
