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
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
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
	record.PropertyTimerDelaySec, record.PropertyTimerDelayMs, record.PropertyTimerDeliverMs,
}

// Asks reports whether encoded properties have one that can make a message wait. It allocates nothing.
func Asks(props []byte) (asks bool) {
	record.EachProperty(props, func(name, _ []byte) bool {
		switch string(name) {
		case record.PropertyDelay, record.PropertyTimerDelaySec, record.PropertyTimerDelayMs,
			record.PropertyTimerDeliverMs, record.PropertyTransactionMessage:
			asks = true
		}
		return !asks
	})
	return asks
}

// Divert turns a valid draft that Asks into its waiting record, unless it is due at the time now. It refuses what
// could not be delivered later, by Tandem or by RocketMQ.
func (r Rules) Divert(d *record.Draft, now int64, limits record.Limits) (waits bool, err error) {
	level, err := bounded(d.Properties, record.PropertyDelay, int64(r.Levels.Max()))
	if err != nil {
		return false, err
	}
	timed, due, err := deliverTime(d.Properties, now)
	if err != nil {
		return false, err
	}
	half, _ := record.FindProperty(d.Properties, record.PropertyTransactionMessage)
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
	d.Properties = withNumber(record.AppendProperty(d.Properties, propRealTopic, topic), propRealQueue, int64(queue))
	return true, cmp.Or(err, checkSize(d, cmp.Or(limits.MaxBody, record.DefaultMaxBody)))
}

func divertHalf(d *record.Draft, delayed bool) error {
	if delayed {
		return errdefs.Invalid(field(record.PropertyTransactionMessage), "a half message cannot be delayed").
			WithRemedy("leave out the delay or the transaction")
	}
	if group, _ := record.FindProperty(d.Properties, propGroup); len(group) == 0 || len(group) > rocketmq.MaxGroup {
		return errdefs.Invalid(field(propGroup), "has %d bytes, not 1 to %d", len(group), rocketmq.MaxGroup).
			WithRemedy("name the producer group that answers the checks of this transaction")
	}
	d.Topic, d.QueueID, d.Properties = rocketmq.TopicTransactionHalf, 0, without(d.Properties, record.PropertyDelay)
	_, err := bounded(d.Properties, propImmunity, maxImmunity)
	return err
}

func divertTimed(d *record.Draft, due int64) error {
	if _, ok := record.FindProperty(d.Properties, propRecall); ok {
		return errdefs.Invalid(field(propRecall), "belongs to the store itself").WithRemedy("call Recall")
	}
	d.Topic, d.QueueID, d.Properties = rocketmq.TopicTimer, 0, withNumber(d.Properties, propSlot, Slot(due))
	return nil
}

func checkSize(d *record.Draft, maxBody int) error {
	if over := len(d.Properties) + propertyRoom - record.MaxProperties; over > 0 {
		return errdefs.Invalid("properties", "are %d bytes too long for a message that waits", over)
	}
	// A larger record stops RocketMQ's timer for good.
	if over := record.EncodedSize(d, true) + propertyRoom - maxBody; over > 0 && d.Topic == rocketmq.TopicTimer {
		return errdefs.Invalid("body", "is %d bytes too long: the entire record of a timed message counts", over).
			WithRemedy("split or compress it, or raise maxMessageSize")
	}
	return nil
}

// deliverTime returns the property that sets a time, if there is one, and that time for a message stored at now.
func deliverTime(props []byte, now int64) (name string, due int64, err error) {
	for _, name := range timeProperties {
		text, ok := record.FindProperty(props, name)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(string(text), 10, 50) // beyond that it returns the bound, which cannot overflow below
		if errors.Is(err, strconv.ErrSyntax) {
			return name, 0, errdefs.Invalid(field(name), "%.40q is not an integer", text)
		}
		switch name {
		case record.PropertyTimerDelaySec:
			n = now + n*second
		case record.PropertyTimerDelayMs:
			n += now
		}
		return name, n, nil
	}
	return "", 0, nil
}

// bounded reads a property that is absent, or a number from 0 to most.
func bounded(props []byte, name string, most int64) (int64, error) {
	text, ok := record.FindProperty(props, name)
	if !ok {
		return 0, nil
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || n < 0 || n > most {
		return 0, errdefs.Invalid(field(name), "%.40q is not a number from 0 to %d", text, most).With("max", most)
	}
	return n, nil
}

func field(property string) string { return "properties[" + property + "]" }

// without returns a copy of the properties that lacks those names and the record's checksum.
func without(props []byte, names ...string) []byte {
	out := make([]byte, 0, len(props)+propertyRoom/2)
	record.EachProperty(props, func(name, value []byte) bool {
		if string(name) != record.PropertyCRC32 && !slices.Contains(names, string(name)) {
			out = record.AppendProperty(out, string(name), string(value))
		}
		return true
	})
	return out
}

func withNumber(props []byte, name string, n int64) []byte {
	return record.AppendProperty(props, name, strconv.FormatInt(n, 10))
}
