package wire

import (
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	// MaxQueueID is the highest number of a queue.
	MaxQueueID = 1<<16 - 2
	// MaxIDLength bounds a message id.
	MaxIDLength = 255
	// TraceTopic is the topic to which clients write their message traces.
	TraceTopic = "RMQ_SYS_TRACE_TOPIC"
	// ToolsGroup is the consumer group with which mqadmin reads. The table of groups does not have it.
	ToolsGroup = "TOOLS_CONSUMER"
	// BodyFlags are the bits of a system flag that describe the body and the tag.
	BodyFlags = 0x703
)

// Properties (RocketMQ: MessageConst).
const (
	PropProducerGroup = "PGROUP"
	PropRegion        = "MSG_REGION"
	propCluster       = "CLUSTER"

	region = "DefaultRegion"
)

// ReplyTopicSuffix follows the cluster's name in the topic that replies are sent to.
const ReplyTopicSuffix = "_REPLY_TOPIC"

// InnerProducerGroup is the group that every Java client has for its own sends.
const InnerProducerGroup = "CLIENT_INNER_PRODUCER"

// IsRetryTopic reports whether a topic holds the retries of a consumer group.
func IsRetryTopic(topic string) bool { return strings.HasPrefix(topic, rocketmq.RetryPrefix) }

// CheckClientID refuses an id that is empty or too long.
func CheckClientID(id string) error {
	if id == "" || len(id) > rocketmq.MaxClassicClientID {
		return errdefs.Invalid("clientID", "has %d bytes, not 1 to %d", len(id), rocketmq.MaxClassicClientID).
			WithRemedy("give the client a shorter instanceName")
	}
	return nil
}

// IsProducerGroup reports whether a name is a legal producer group of an application.
func IsProducerGroup(group string) bool {
	at, _ := rocketmq.Illegal(group)
	return at < 0 && group != "" && len(group) <= rocketmq.MaxGroup && group != InnerProducerGroup
}

// RealTopic returns the topic to which a message was sent, also while the message waits in an internal topic.
func RealTopic(v *record.View) string {
	if rocketmq.IsInternalTopic(string(v.Topic)) {
		return PropertyOf(v, "REAL_TOPIC")
	}
	return string(v.Topic)
}
