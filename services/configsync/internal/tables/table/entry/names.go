package entry

import (
	"cmp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Errors of values; Field names the field at fault.
var (
	ErrName   = errdefs.New(errdefs.InvalidArgument, "INVALID_NAME", "not a legal name")
	ErrField  = errdefs.New(errdefs.InvalidArgument, "INVALID_CONFIG", "not a legal value")
	ErrOffset = errdefs.New(errdefs.InvalidArgument, "INVALID_OFFSET", "not a legal offset")
)

// Limits of RocketMQ.
const (
	MaxDelayLevel = 1<<16 - 1
	// MaxKey bounds what is read as a key of any table.
	MaxKey = 32 << 10
)

// ValidateTopicName checks name against TopicValidator's rules. The topics of a group's retries and dead letters may be
// as long as the group's name makes them.
func ValidateTopicName(name string) error {
	for _, prefix := range []string{rocketmq.RetryPrefix, rocketmq.DeadLetterPrefix} {
		if group, ok := strings.CutPrefix(name, prefix); ok {
			return validateName("topic", group, rocketmq.MaxGroup)
		}
	}
	return validateName("topic", name, rocketmq.MaxTopic)
}

// ValidateConsumedTopic is ValidateTopicName for a topic that a group reads, or has offsets in. That may also be the
// light queue of a lite topic.
func ValidateConsumedTopic(name string) error {
	parent, lite, ok := rocketmq.SplitLiteQueue(name)
	if !ok {
		return ValidateTopicName(name)
	}
	return cmp.Or(validateName("topic", parent, rocketmq.MaxTopic), rocketmq.CheckLiteTopic(lite))
}

// ValidateGroupName checks name against RocketMQ's rules for consumer groups.
func ValidateGroupName(name string) error { return validateName("group", name, rocketmq.MaxGroup) }

func validateName(field, name string, limit int) error {
	if name == "" {
		return ErrName.WithField(field).WithMsg("the name is empty").WithRemedy("give it 1 to %d characters", limit)
	}
	if at, char := rocketmq.Illegal(name); at >= 0 {
		return ErrName.WithField(field).WithMsg("the name has the character %q at position %d", char, at).
			WithRemedy("use letters, digits, %%, |, - and _")
	}
	if len(name) > limit {
		return ErrName.WithField(field).WithMsg("the name has %d characters", len(name)).WithRemedy("use at most %d", limit)
	}
	return nil
}

// OffsetKey is the key of a group's offsets in a topic.
func OffsetKey(topic, group string) string { return topic + "@" + group }

// SplitOffsetKey splits a key at its first @.
func SplitOffsetKey(key string) (topic, group string, ok bool) {
	topic, group, ok = strings.Cut(key, "@")
	return topic, group, ok && topic != "" && group != ""
}

// DelayKey is the key of a delay level.
func DelayKey(level int32) string { return strconv.Itoa(int(level)) }

// ParseDelayKey returns the level of a key, or false unless it is the DelayKey of a level from 1 to MaxDelayLevel.
func ParseDelayKey(key string) (int32, bool) {
	n, err := strconv.ParseInt(key, 10, 32)
	return int32(n), err == nil && n >= 1 && n <= MaxDelayLevel && DelayKey(int32(n)) == key
}

// ValidateKey checks a key of a table. It allows more than a change may name, because what a broker wrote is kept.
func ValidateKey(kind Kind, key string) error {
	switch ok := key != "" && len(key) <= MaxKey && utf8.ValidString(key); {
	case !ok:
		return ErrName.WithField("key").WithMsg("a key of %d bytes in %s: %.80q", len(key), kind, key).
			WithRemedy("a key is UTF-8 and has 1 to %d bytes", MaxKey)
	case kind == ConsumerOffsets:
		if _, _, ok := SplitOffsetKey(key); !ok {
			return ErrName.WithField("key").WithMsg("%.80q is not topic@group", key)
		}
	case kind == DelayOffsets:
		if _, ok := ParseDelayKey(key); !ok {
			return ErrName.WithField("key").WithMsg("%.80q is not a delay level", key)
		}
	}
	return nil
}
