package record

import (
	"cmp"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const (
	// DefaultMaxBody is RocketMQ's maxMessageSize, bytes.
	DefaultMaxBody = 4 << 20
	// MaxProperties is the most that a record can hold, bytes, its `__CRC32#` property included.
	MaxProperties = 32767
	// MaxTracedProperties is the size of properties up to which a message is given a trace context, bytes. Beyond it,
	// the context might take the room that the message or its retries need.
	MaxTracedProperties = MaxProperties - 2<<10
)

// MaxBatch returns the largest number of messages in a batch where maxMessageSize is maxBody. RocketMQ bounds only the
// bytes of a batch, in which a message has 22 beside its body and its properties.
func MaxBatch(maxBody int) int { return max(maxBody/22, 4096) }

// Limits is what a put must keep to. The zero value has RocketMQ's defaults.
type Limits struct {
	MaxBody int  // bytes; 0: DefaultMaxBody
	NoCRC   bool // records carry no `__CRC32#`: its 20 bytes may be used
}

// Validate says whether d may be encoded. The error is an errdefs.Invalid that names the field.
func (l Limits) Validate(d *Draft) error {
	if err := CheckTopic(d.Topic); err != nil {
		return err
	}
	maxBody := cmp.Or(l.MaxBody, DefaultMaxBody)
	switch {
	case d.QueueID < 0:
		return errdefs.Invalid("queueId", "is %d, must not be negative", d.QueueID)
	case len(d.Body) > maxBody:
		return errdefs.Invalid("body", "has %d bytes, more than the %d allowed", len(d.Body), maxBody).
			WithRemedy("split or compress it, or raise maxMessageSize")
	case d.BornTimestamp < 0:
		return errdefs.Invalid("bornTimestamp", "is %d, must not be negative", d.BornTimestamp)
	case d.ReconsumeTimes < 0:
		return errdefs.Invalid("reconsumeTimes", "is %d, must not be negative", d.ReconsumeTimes)
	case d.PreparedTransactionOffset < 0:
		return errdefs.Invalid("preparedTransactionOffset", "is %d, must not be negative", d.PreparedTransactionOffset)
	}
	return l.checkProperties(d.Properties)
}

// checkProperties judges encoded properties: their size with everything that Append adds, and each pair.
func (l Limits) checkProperties(props []byte) error {
	props = trimCRC(props)
	if size := propertiesSize(props, !l.NoCRC); size > MaxProperties {
		return errdefs.Invalid("properties", "take %d bytes encoded, more than the %d that a record holds", size, MaxProperties)
	}
	for at := 0; at < len(props); {
		name, _, rest := nextProperty(props[at:])
		if name == nil {
			return errdefs.Invalid("properties", "pair at byte %d lacks a name, a value or the byte 01 between them", at)
		}
		at = len(props) - len(rest)
	}
	return nil
}

// CheckTopic says whether messages may be put to the topic: 1 to 127 characters of [a-zA-Z0-9_%|-], 255 where it has
// retries or dead letters. The error is an errdefs.Invalid of field topic.
func CheckTopic(topic string) error {
	limit := rocketmq.MaxTopic
	if strings.HasPrefix(topic, rocketmq.RetryPrefix) || strings.HasPrefix(topic, rocketmq.DeadLetterPrefix) {
		limit = rocketmq.MaxGroup
	}
	switch topic {
	case "":
		return errdefs.Invalid("topic", "is empty")
	case ".", "..":
		return errdefs.Invalid("topic", "%q is no name", topic)
	}
	if at, char := rocketmq.Illegal(topic); at >= 0 {
		return errdefs.Invalid("topic", "character %q at %d is not allowed", char, at).
			WithRemedy("use letters, digits and the characters _ %% | -")
	}
	if len(topic) > limit {
		return errdefs.Invalid("topic", "has %d characters, more than the %d allowed", len(topic), limit)
	}
	return nil
}
