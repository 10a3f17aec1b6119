package waiting

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/storage/internal/message"
)

const (
	// propertyRoom is what later records of a waiting message add to its properties at most, bytes.
	propertyRoom = 200
	maxImmunity  = 24 * 3600 // seconds
)

// ErrDelayTooLong refuses a timed message beyond Rules.MaxDelay.
var ErrDelayTooLong = errdefs.New(errdefs.InvalidArgument, "DELAY_TOO_LONG", "the time is too far ahead").
	WithRemedy("choose an earlier time, or raise timerMaxDelaySec")

// timeProperties are in the order in which they count.
var timeProperties = []string{
	message.PropertyTimerDelaySec, message.PropertyTimerDelayMs, message.PropertyTimerDeliverMs,
}

// Asks reports whether encoded properties have one that can make a message wait. It allocates nothing.
func Asks(props []byte) (asks bool) {
	message.EachProperty(props, func(name, _ []byte) bool {
		switch string(name) {
		case message.PropertyDelay, message.PropertyTimerDelaySec, message.PropertyTimerDelayMs,
			message.PropertyTimerDeliverMs, message.PropertyTransactionMessage:
			asks = true
		}
		return !asks
	})
	return asks
}

// Divert turns a valid draft that Asks into its waiting record, unless it is due at the time now. It refuses what
// could not be delivered later, by Tandem or by RocketMQ.
func (r Rules) Divert(d *message.Draft, now int64, limits message.Limits) (waits bool, err error) {
	level, err := bounded(d.Properties, message.PropertyDelay, int64(r.Levels.Max()))
	if err != nil {
		return false, err
	}
	timed, due, err := deliverTime(d.Properties, now)
	if err != nil {
		return false, err
	}
	half, _ := message.FindProperty(d.Properties, message.PropertyTransactionMessage)
	topic, queue := d.Topic, d.QueueID
	// A message that is passed on has these from its last wait.
	d.Properties = without(d.Properties, propRealTopic, propRealQueue, propSlot, propRolls, propChecks, propFirstHalf)
	switch {
	case strings.EqualFold(string(half), "true"):
		err = divertHalf(d, level > 0 || timed != "")
	case level > 0:
		d.Topic, d.QueueID = rocketmq.TopicSchedule, int32(level-1)
		d.Properties = without(d.Properties, timeProperties...)
	case due <= now:
		return false, nil
	case due-now > r.MaxDelay:
		return false, ErrDelayTooLong.WithField(field(timed)).With("limit", time.Duration(r.MaxDelay)*time.Millisecond)
	default:
		err = divertTimed(d, due)
	}
	d.Properties = withNumber(message.AppendProperty(d.Properties, propRealTopic, topic), propRealQueue, int64(queue))
	return true, cmp.Or(err, checkSize(d, cmp.Or(limits.MaxBody, message.DefaultMaxBody)))
}

func divertHalf(d *message.Draft, delayed bool) error {
	if delayed {
		return errdefs.Invalid(field(message.PropertyTransactionMessage), "a half message cannot be delayed").
			WithRemedy("leave out the delay or the transaction")
	}
	if group, _ := message.FindProperty(d.Properties, propGroup); len(group) == 0 || len(group) > rocketmq.MaxGroup {
		return errdefs.Invalid(field(propGroup), "has %d bytes, not 1 to %d", len(group), rocketmq.MaxGroup).
			WithRemedy("name the producer group that answers the checks of this transaction")
	}
	d.Topic, d.QueueID, d.Properties = rocketmq.TopicTransactionHalf, 0, without(d.Properties, message.PropertyDelay)
	_, err := bounded(d.Properties, propImmunity, maxImmunity)
	return err
}

func divertTimed(d *message.Draft, due int64) error {
	if _, ok := message.FindProperty(d.Properties, propRecall); ok {
		return errdefs.Invalid(field(propRecall), "belongs to the store itself").WithRemedy("call Recall")
	}
	d.Topic, d.QueueID, d.Properties = rocketmq.TopicTimer, 0, withNumber(d.Properties, propSlot, Slot(due))
	return nil
}

func checkSize(d *message.Draft, maxBody int) error {
	if over := len(d.Properties) + propertyRoom - message.MaxProperties; over > 0 {
		return errdefs.Invalid("properties", "are %d bytes too long for a message that waits", over)
	}
	// A larger record stops RocketMQ's timer for good.
	if over := message.EncodedSize(d, true) + propertyRoom - maxBody; over > 0 && d.Topic == rocketmq.TopicTimer {
		return errdefs.Invalid("body", "is %d bytes too long: the entire record of a timed message counts", over).
			WithRemedy("split or compress it, or raise maxMessageSize")
	}
	return nil
}

// deliverTime returns the property that sets a time, if there is one, and that time for a message stored at now.
func deliverTime(props []byte, now int64) (name string, due int64, err error) {
	for _, name := range timeProperties {
		text, ok := message.FindProperty(props, name)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(string(text), 10, 50) // beyond that it returns the bound, which cannot overflow below
		if errors.Is(err, strconv.ErrSyntax) {
			return name, 0, errdefs.Invalid(field(name), "%.40q is not an integer", text)
		}
		switch name {
		case message.PropertyTimerDelaySec:
			n = now + n*second
		case message.PropertyTimerDelayMs:
			n += now
		}
		return name, n, nil
	}
	return "", 0, nil
}

// bounded reads a property that is absent, or a number from 0 to most.
func bounded(props []byte, name string, most int64) (int64, error) {
	text, ok := message.FindProperty(props, name)
	if !ok {
		return 0, nil
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || n < 0 || n > most {
		return 0, errdefs.Invalid(field(name), "%.40q is not a number from 0 to %d", text, most)
	}
	return n, nil
}

func field(property string) string { return "properties[" + property + "]" }

// without returns a copy of the properties that lacks those names and the record's checksum.
func without(props []byte, names ...string) []byte {
	out := make([]byte, 0, len(props)+propertyRoom/2)
	message.EachProperty(props, func(name, value []byte) bool {
		if string(name) != message.PropertyCRC32 && !slices.Contains(names, string(name)) {
			out = message.AppendProperty(out, string(name), string(value))
		}
		return true
	})
	return out
}

func withNumber(props []byte, name string, n int64) []byte {
	return message.AppendProperty(props, name, strconv.FormatInt(n, 10))
}
