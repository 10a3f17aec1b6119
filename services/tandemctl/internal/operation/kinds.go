package operation

import (
	"fmt"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/units"
)

// The fields that the errors of Kind name.
const (
	FieldPriority  = "priority"
	FieldLiteTopic = "lite_topic"
)

// Kind is the priority or the lite topic of a message, as a user has written it. An empty text means none.
type Kind struct{ Priority, LiteTopic string }

// Check refuses what is wrong in any topic.
func (k Kind) Check() error {
	_, isPriority := rocketmq.ParsePriority(k.Priority)
	switch {
	case k.Priority != "" && k.LiteTopic != "":
		return errdefs.Invalid(FieldPriority, "does not go with a lite topic").WithRemedy("leave one of them out")
	case k.Priority != "" && !isPriority:
		return errdefs.Invalid(FieldPriority, "cannot be %.64q", k.Priority).
			WithRemedy("write a whole number from 0 on; a larger one is more urgent")
	case k.LiteTopic != "":
		return CheckLiteTopic(k.LiteTopic)
	}
	return nil
}

// CheckLiteTopic refuses a name that a lite topic may not have, with a text that follows the name of the input.
func CheckLiteTopic(name string) error {
	if e := errdefs.As(rocketmq.CheckLiteTopic(name)); e != nil {
		return errdefs.Invalid(FieldLiteTopic, "cannot be %.70q", name).WithRemedy("%s", e.Remedy)
	}
	return nil
}

// Fits refuses a kind of message that a topic does not take. t is nil for a topic that does not exist. The storage
// would take such a message, but no consumer would get it in the way that the sender means.
func (k Kind) Fits(name string, t *config.Topic) error {
	have := rocketmq.TopicType(t.GetAttributes())
	for _, x := range []struct{ field, value, kind, example string }{
		{FieldPriority, k.Priority, rocketmq.TypePriority, "write a number; a larger one is more urgent"},
		{FieldLiteTopic, k.LiteTopic, rocketmq.TypeLite, "name one; its first message creates it"},
	} {
		switch {
		case x.value != "" && t == nil:
			return errdefs.Invalid(x.field, "needs a topic of the type %s, and %.127q does not exist", x.kind, name).
				WithRemedy("check the name, or create it: `tandemctl topic create %s --type %s`", name, x.kind)
		case x.value != "" && have != x.kind:
			return errdefs.Invalid(x.field, "needs a topic of the type %s, and %s has the type %s", x.kind, name, have).
				WithRemedy("leave it out, or send to a topic that was created with `--type %s`", x.kind)
		case k == (Kind{}) && have == x.kind:
			return errdefs.Invalid(x.field, "is missing, and %s has the type %s", name, have).WithRemedy("%s", x.example)
		}
	}
	return nil
}

// Apply gives a message its priority or its lite topic. Check and Fits must have passed.
func (k Kind) Apply(m *client.Message, t *config.Topic) error {
	if priority, ok := rocketmq.ParsePriority(k.Priority); ok {
		return client.SetPriority(m, priority, queuesInUse(t))
	}
	if k.LiteTopic != "" {
		return client.SetLiteTopic(m, k.LiteTopic)
	}
	return nil
}

const (
	// Never is the expiry of lite topics that stay.
	Never = "never"
	// minLiteExpiry is the shortest expiry that has its effect.
	minLiteExpiry = 15 * time.Minute
)

// ParseLiteExpiry reads Never or a time, and returns the value of rocketmq.AttributeLiteExpiration. Its error names
// the given field.
func ParseLiteExpiry(field, text string) (string, error) {
	if text == Never {
		return "-1", nil
	}
	d, err := units.ParseDuration(text)
	if err != nil || d < minLiteExpiry || d > rocketmq.MaxLiteExpiration || d%time.Minute != 0 {
		return "", errdefs.Invalid(field, "cannot be %.64q", text).
			WithRemedy("write `never`, or whole minutes with their unit from `15m` to `30d`, such as `2h`")
	}
	return strconv.FormatInt(int64(d/time.Minute), 10), nil
}

// LiteExpiryText writes the expiry of a topic's lite topics as ParseLiteExpiry reads it.
func LiteExpiryText(t *config.Topic) string {
	const day = 24 * time.Hour
	switch d := rocketmq.LiteExpiration(t.GetAttributes()); {
	case d == 0:
		return Never
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	default:
		return fmt.Sprintf("%dm", max(d, minLiteExpiry)/time.Minute)
	}
}

func queuesInUse(t *config.Topic) int32 { return min(t.GetReadQueues(), t.GetWriteQueues()) }
