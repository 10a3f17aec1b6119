package rocketmq

import (
	"strings"
	"unicode/utf8"
)

// PropertySender of a half message is the id of the producer to ask about it. RocketMQ ignores it.
const PropertySender = "TANDEM_PRODUCER"

// PropertySerial is a random number that makes a half message a transaction of its own. RocketMQ ignores it.
const PropertySerial = "TANDEM_SERIAL"

// MaxClassicClientID bounds the id of a classic client, bytes. RocketMQ has no bound, and applications choose a part
// of the id.
const MaxClassicClientID = 4096

// TopicRetiring is in the topic table of a broker group that is being retired: new topics are not created there. It has
// no messages, and RocketMQ ignores it.
const TopicRetiring = "TANDEM_RETIRING"

// StopsWhenRetired reports whether a topic takes no sends in a broker group that is being retired. Retries, dead
// letters and the system's topics go on, so that the group can drain.
func StopsWhenRetired(topic string) bool {
	return !IsInternalTopic(topic) && topic != TopicRetiring && topic != TopicWiped &&
		!strings.HasPrefix(topic, RetryPrefix) && !strings.HasPrefix(topic, DeadLetterPrefix)
}

// TopicWiped is in the topic table of a broker group, without any permission, from mqadmin's wipeWritePerm until its
// addWritePerm: routes lead no producer there. It has no messages, and RocketMQ ignores it.
const TopicWiped = "TANDEM_WRITE_PERM_WIPED"

// Fields that config sync adds to a topic's entry in topics.json. RocketMQ ignores them.
const (
	// FieldGraceQueues counts the write queues of the topic's old route, and FieldGraceEnd says until when they take
	// sends, in milliseconds since 1970.
	FieldGraceQueues = "tandemGraceQueues"
	FieldGraceEnd    = "tandemGraceEnd"
	// FieldElsewhere lists what other broker groups have of an ordered topic.
	FieldElsewhere = "tandemElsewhere"
)

// PropertyDeadID of a dead letter is the id of the message that it is a copy of.
const PropertyDeadID = "DLQ_ORIGIN_MESSAGE_ID"

// PropertyRetryTopic of a retry, and PropertyDeadTopic of a dead letter, name the topic that it is from.
const (
	PropertyRetryTopic = "RETRY_TOPIC"
	PropertyDeadTopic  = "DLQ_ORIGIN_TOPIC"
)

// PropertyResent of a retry names the dead letter that it is a copy of, as queue:offset. RocketMQ ignores it.
const PropertyResent = "TANDEM_RESENT"

// PropertyTestMessage marks a message that an operator has sent by hand, and names the tool. A storage writes the send
// of such a message to the audit log. RocketMQ ignores it.
const PropertyTestMessage = "TANDEM_TEST_MESSAGE"

// PropertyFirstTopic of a copy of a retry or a dead letter names the topic that the message was first in.
const PropertyFirstTopic = "TANDEM_FIRST_TOPIC"

// DropFalseOrigins removes from the properties of a copy each other origin than the ordinary topic that it is from.
// A producer can set them, and rights and resends would go by them.
func DropFalseOrigins(props map[string]string) {
	from := props[PropertyRetryTopic]
	for _, name := range [...]string{PropertyDeadTopic, PropertyFirstTopic} {
		if from != "" && from[0] != '%' && props[name] != from {
			delete(props, name)
		}
	}
}

// Topics that RocketMQ keeps for itself (TopicValidator).
const (
	TopicAutoCreate          = "TBW102"
	TopicSchedule            = "SCHEDULE_TOPIC_XXXX" // what waits for its delay; level n lies in queue n-1
	TopicTransactionHalf     = "RMQ_SYS_TRANS_HALF_TOPIC"
	TopicTransactionOp       = "RMQ_SYS_TRANS_OP_HALF_TOPIC"
	TopicTransactionCheckMax = "TRANS_CHECK_MAX_TIME_TOPIC"
	TopicSelfTest            = "SELF_TEST_TOPIC"
	TopicOffsetMoved         = "OFFSET_MOVED_EVENT"
	TopicTimer               = "rmq_sys_wheel_timer"
	SystemPrefix             = "rmq_sys_"
	RevivePrefix             = "rmq_sys_REVIVE_LOG_"      // before a cluster's name: the receipts of pop
	ReviveGroup              = "CID_RMQ_SYS_REVIVE_GROUP" // has the progress in them
	RetryPrefix              = "%RETRY%"                  // before a group's name
	DeadLetterPrefix         = "%DLQ%"                    // before a group's name
)

// SystemGroupPrefix begins the names of the consumer groups of RocketMQ's own programs, and of Tandem's.
const SystemGroupPrefix = "CID_RMQ_SYS_"

// Lengths of the longest names, bytes.
const (
	MaxTopic = 127
	MaxGroup = 255
	// MaxRetryTopic is for a topic that begins with RetryPrefix. Its records have a longer field for the name.
	MaxRetryTopic = 255
)

// IsInternalTopic reports whether only the store itself may write to the topic: what a client put there would be
// taken for a delayed message, a half message or a timer.
func IsInternalTopic(topic string) bool {
	switch topic {
	case TopicSchedule, TopicTransactionHalf, TopicTransactionOp, TopicTransactionCheckMax, TopicSelfTest, TopicOffsetMoved:
		return true
	}
	return strings.HasPrefix(topic, SystemPrefix)
}

// Illegal returns the first character that the name of a topic or group may not have, and where it is; -1: nowhere.
func Illegal(name string) (at int, char string) {
	for i := range len(name) {
		if !legal(name[i]) {
			_, size := utf8.DecodeRuneInString(name[i:])
			return i, name[i : i+size]
		}
	}
	return -1, ""
}

func legal(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '%' || c == '|' || c == '-' || c == '_'
}
