package rocketmq

import (
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Names and limits of lite topics. A lite topic is an ordered stream within a parent topic of the type TypeLite.
const (
	// PropertyLiteTopic names the lite topic of a message.
	PropertyLiteTopic = "__LITE_TOPIC"
	// LiteQueuePrefix begins the name of the light queue of each lite topic.
	LiteQueuePrefix = "%LMQ%$"
	// MaxLiteTopic is the length of the longest name of a lite topic, bytes.
	MaxLiteTopic = 64
	// MaxLiteExpiration is the longest value of AttributeLiteExpiration.
	MaxLiteExpiration = 30 * 24 * time.Hour
	// DefaultLiteQuota is the number of lite topics that a member may subscribe to, unless its group says otherwise.
	DefaultLiteQuota = 2000
)

// AttributeLiteExpiration of a parent topic is the time without a new message after which a lite topic is deleted.
const AttributeLiteExpiration = "lite.topic.expiration"

// Attributes of a lite group. LiteGroup explains them.
const (
	AttributeLiteParent           = "lite.bind.topic"
	AttributeLiteModel            = "lite.sub.model"
	AttributeLiteResetExclusive   = "lite.sub.reset.offset.exclusive"
	AttributeLiteResetUnsubscribe = "lite.sub.reset.offset.unsubscribe"
	AttributeLiteQuota            = "lite.sub.client.quota"
	AttributeLiteWildcard         = "lite.sub.wildcard"
	// AttributeLiteEvents sizes a queue within RocketMQ. Tandem needs no such queue, and ignores the attribute.
	AttributeLiteEvents = "lite.sub.client.max.event.cnt"
)

// Values of AttributeLiteModel.
const (
	LiteShared    = "Shared"
	LiteExclusive = "Exclusive"
)

// ErrLiteTopicName refuses the name of a lite topic.
var ErrLiteTopicName = errdefs.New(errdefs.InvalidArgument, "ILLEGAL_LITE_TOPIC", "not a legal name of a lite topic").
	WithField("lite_topic").WithRemedy("use 1 to %d letters, digits, - and _", MaxLiteTopic)

// CheckLiteTopic returns ErrLiteTopicName, with the cause, for a name that a lite topic may not have.
func CheckLiteTopic(name string) error {
	if name == "" || len(name) > MaxLiteTopic {
		return ErrLiteTopicName.WithMsg("the name of the lite topic has %d bytes", len(name))
	}
	for i := range len(name) {
		if c := name[i]; !legal(c) || c == '%' || c == '|' {
			_, size := utf8.DecodeRuneInString(name[i:])
			return ErrLiteTopicName.WithMsg("the lite topic %q has the character %q", name, name[i:i+size])
		}
	}
	return nil
}

// CanBeLiteParent reports whether a topic of this name can have lite topics. Messages in the topics of retries, of dead
// letters and of the system enter no light queue.
func CanBeLiteParent(topic string) bool {
	at, _ := Illegal(topic)
	return at < 0 && topic != "" && len(topic) <= MaxTopic && !IsInternalTopic(topic) &&
		!strings.HasPrefix(topic, RetryPrefix) && !strings.HasPrefix(topic, DeadLetterPrefix) &&
		!strings.HasPrefix(topic, "%LMQ%")
}

// LiteQueue returns the name of the light queue of a lite topic. With an empty name, it returns the prefix of the
// light queues of all lite topics of the parent.
func LiteQueue(parent, name string) string { return LiteQueuePrefix + parent + "$" + name }

// SplitLiteQueue is the inverse of LiteQueue. It does not check the characters of the two names, because RocketMQ
// stores any name that a classic producer sends. It allocates nothing.
func SplitLiteQueue(queue string) (parent, name string, ok bool) {
	rest, ok := strings.CutPrefix(queue, LiteQueuePrefix)
	if !ok {
		return "", "", false
	}
	parent, name, _ = strings.Cut(rest, "$")
	if parent == "" || name == "" || strings.Contains(name, "$") {
		return "", "", false
	}
	return parent, name, true
}

// ParentOrSelf returns the parent topic for the light queue of a lite topic, and any other topic unchanged.
func ParentOrSelf(topic string) string {
	if parent, _, ok := SplitLiteQueue(topic); ok {
		return parent
	}
	return topic
}

// LiteExpiration returns AttributeLiteExpiration from the attributes of a topic. 0 means that its lite topics never
// expire.
func LiteExpiration(attributes map[string]string) time.Duration {
	return time.Duration(numberOr(attributes[AttributeLiteExpiration], 0, maxLiteMinutes, 0)) * time.Minute
}

const maxLiteMinutes = int64(MaxLiteExpiration / time.Minute)

// LiteGroup is what the attributes of a consumer group say about lite topics.
type LiteGroup struct {
	// Parent is the topic whose lite topics the members subscribe to. It is empty for an ordinary group.
	Parent string
	// Exclusive means that a new subscriber takes a lite topic from the earlier one.
	Exclusive bool
	// ResetOnTakeover and ResetOnUnsubscribe move the group back to the first message of the lite topic.
	ResetOnTakeover, ResetOnUnsubscribe bool
	// Wildcard means that the members get all lite topics of the parent, and subscribe to none.
	Wildcard bool
	// Quota is the number of lite topics that a member may subscribe to. The attribute's -1 is math.MaxInt32.
	Quota int32
}

// LiteGroupOf reads the attributes of a consumer group. A value that is not valid counts as the default.
func LiteGroupOf(attributes map[string]string) LiteGroup {
	parent := attributes[AttributeLiteParent]
	if parent == "" {
		return LiteGroup{}
	}
	quota := numberOr(attributes[AttributeLiteQuota], -1, math.MaxInt64, DefaultLiteQuota)
	if quota < 0 || quota > math.MaxInt32 {
		quota = math.MaxInt32
	}
	_, wildcard := attributes[AttributeLiteWildcard] // RocketMQ does not look at the value
	return LiteGroup{
		Parent: parent, Exclusive: attributes[AttributeLiteModel] == LiteExclusive,
		ResetOnTakeover:    strings.EqualFold(attributes[AttributeLiteResetExclusive], "true"),
		ResetOnUnsubscribe: strings.EqualFold(attributes[AttributeLiteResetUnsubscribe], "true"),
		Wildcard:           wildcard, Quota: int32(quota),
	}
}

func checkLiteParent(topic string) error {
	if CanBeLiteParent(topic) {
		return nil
	}
	return errdefs.Invalid("attributes", "%s=%.130q is no topic that can have lite topics", AttributeLiteParent, topic).
		WithRemedy("name a topic of the type %s", TypeLite)
}
