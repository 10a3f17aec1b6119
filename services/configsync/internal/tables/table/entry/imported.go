package entry

import (
	"cmp"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// MaxQueues bounds the queues of a topic, as in RocketMQ: the offsets of all of them fit into an entry.
const MaxQueues = 65_535

// jsonFieldNames maps the names of fields in the errors of Validate to their names in RocketMQ's files.
var jsonFieldNames = map[string]string{
	"read_queues": "readQueueNums", "write_queues": "writeQueueNums", "filter_type": "topicFilterType", "sys_flag": "topicSysFlag",
	"retry_queues": "retryQueueNums", "retry_max": "retryMaxTimes", "broker_id": "brokerId", "slow_broker_id": "whichBrokerWhenConsumeSlowly",
	"consume_timeout_minutes": "consumeTimeoutMinute", "retry_policy": "groupRetryPolicy", "topic": "name", "group": "name",
}

// ValidateImported checks an entry of an imported file. It allows what Validate allows, and what a broker writes beyond
// that: the priority bit, and the names that validateImportedName accepts.
func ValidateImported(key string, v Value) error {
	err := validateImported(key, v)
	e := errdefs.As(err)
	if e == nil {
		return err
	}
	field := e.Field
	if name := jsonFieldNames[field]; name != "" {
		field = name
	}
	e = e.WithMsg("%.200q: %s: %s", key, field, e.Msg).With("entry", key[:min(len(key), 200)]).With("entry_field", field)
	return e.WithRemedy("in the file, %s; or take the entry out of it", e.Remedy)
}

func validateImported(key string, v Value) error {
	switch v := v.(type) {
	case *TopicConfig:
		if err := validateImportedName("topic", key, maxImportedTopic); err != nil {
			return err
		}
		return v.validateFields(MaxQueues, 2*PermPriority)
	case *GroupConfig:
		if err := validateImportedName("group", key, rocketmq.MaxGroup); err != nil {
			return err
		}
		return v.validateFields()
	case *Offsets:
		if err := validateImportedKey(key); err != nil {
			return err
		}
		if n := len(v.queues); n > 0 && v.queues[n-1].Queue >= MaxQueues {
			return ErrOffset.WithField("queue").WithMsg("queue %d", v.queues[n-1].Queue).WithRemedy("count queues from 0 to %d", MaxQueues-1)
		}
	}
	return nil // a delay level has its key checked
}

// LMQGroupInKey is in the key of the offsets of a light group, whose name begins with %LMQ%.
const LMQGroupInKey = "@%LMQ%"

// LiteKeyPrefix begins the key of each offset in a lite topic.
const LiteKeyPrefix = rocketmq.LiteQueuePrefix

// validateImportedKey checks the names in topic@group. A broker does not check light groups and their queues.
func validateImportedKey(key string) error {
	if strings.Contains(key, LMQGroupInKey) {
		return nil
	}
	topic, group, _ := SplitOffsetKey(key)
	topic = rocketmq.ParentOrSelf(topic) // a broker does not check the lite topic that a classic producer names
	return cmp.Or(validateImportedName("topic", topic, maxImportedTopic),
		validateImportedName("group", group, rocketmq.MaxGroup))
}

// maxImportedTopic is the length of a retry topic of POP: %RETRY%, a group, a separator, a topic.
const maxImportedTopic = len(rocketmq.RetryPrefix) + rocketmq.MaxGroup + 1 + rocketmq.MaxTopic

// validateImportedName accepts ordinary names, the dots in topics that brokers name after hosts and clusters, and the
// plus sign in a retry topic of POP.
func validateImportedName(field, name string, limit int) error {
	plain := strings.NewReplacer(".", "-", "+", "-").Replace(name)
	return validateName(field, plain, limit)
}
