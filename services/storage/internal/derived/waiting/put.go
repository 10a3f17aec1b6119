package waiting

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	// propertyRoom is what a waiting record usually adds to the properties of its message at most, bytes.
	propertyRoom = 100
	// maxImmunity keeps the time of a first check from overflowing, seconds.
	maxImmunity = math.MaxInt32
)

// ErrDelayTooLong refuses a timed message beyond Rules.MaxDelay.
var ErrDelayTooLong = errdefs.New(errdefs.InvalidArgument, "DELAY_TOO_LONG", "the time is too far ahead").
	WithRemedy("choose an earlier time, or raise timerMaxDelaySec")

// timeProperties are in the order in which they count.
var timeProperties = []string{
	record.PropertyTimerDelaySec, record.PropertyTimerDelayMs, record.PropertyTimerDeliverMs,
}

// RequestsWait reports whether encoded properties have one that can make a message wait. It allocates nothing.
func RequestsWait(props []byte) (asks bool) {
	record.EachProperty(props, func(name, _ []byte) bool {
		asks = IsWaitProperty(name)
		return !asks
	})
	return asks
}

// IsWaitProperty reports whether a property of that name makes RequestsWait true.
func IsWaitProperty(name []byte) bool {
	switch string(name) {
	case record.PropertyDelay, record.PropertyTimerDelaySec, record.PropertyTimerDelayMs,
		record.PropertyTimerDeliverMs, record.PropertyTransactionMessage:
		return true
	}
	return false
}

// HasWaited reports whether properties that request a wait belong to a timed message that was delivered and is sent on.
// RocketMQ stores such a message at once. It does wait again if its sender has given it a level or a new delivery time.
func HasWaited(props []byte, now int64) bool {
	if _, delivered := record.FindProperty(props, propSlot); !delivered {
		return false
	}
	level, err := levelOf(props)
	timed, due, _ := deliverTime(props, now) // RocketMQ does not read the time of such a message
	return err == nil && level == 0 && !isHalf(props) && (timed != record.PropertyTimerDeliverMs || due <= now)
}

// Divert turns a valid draft that requests a wait into its waiting record, unless it is due at the time now. It refuses
// what RocketMQ refuses, or could never deliver.
func (r Rules) Divert(d *record.Draft, now int64, limits record.Limits) (waits bool, err error) {
	level, err := levelOf(d.Properties)
	if err != nil {
		return false, err
	}
	timed, due, err := deliverTime(d.Properties, now)
	if err != nil && level == 0 { // a level overrides the time
		return false, err
	}
	_, delivered := record.FindProperty(d.Properties, propSlot)
	_, cancels := record.FindProperty(d.Properties, propRecall)
	_, consumed := record.FindProperty(d.Properties, record.PropertyConsumed)
	topic, queue := d.Topic, d.QueueID
	// A message that is passed on has these from its last wait.
	d.Properties = without(d.Properties, propRealTopic, propRealQueue, propSlot, propRolls, propChecks, propFirstHalf)
	switch {
	// A committed message keeps its TRAN_MSG when its consumer retries it, or sends it on with a level.
	case isHalf(d.Properties) && (level == 0 || d.ReconsumeTimes == 0 && !consumed):
		delayed := level > 0 || due > now && (!delivered || timed == record.PropertyTimerDeliverMs)
		if err := divertHalf(d, delayed); err != nil {
			return false, err
		}
	case level > 0:
		divertToLevel(d, min(level, int64(r.Levels.Max())))
	case due <= now && timed != "" && cancels:
		return false, errdefs.Invalid(field(propRecall), "cancels a message whose time has passed").
			WithRemedy("give the message's own delivery time, and send this before then")
	case due <= now:
		return false, nil
	case due-now > r.MaxDelay:
		return false, ErrDelayTooLong.WithField(field(timed)).With("limit", time.Duration(r.MaxDelay)*time.Millisecond)
	default:
		d.Topic, d.QueueID, d.Properties = rocketmq.TopicTimer, 0, withNumber(d.Properties, propSlot, Slot(due))
	}
	d.Properties = withNumber(record.AppendProperty(d.Properties, propRealTopic, topic), propRealQueue, int64(queue))
	return true, limits.Validate(d)
}

func isHalf(props []byte) bool {
	half, _ := record.FindProperty(props, record.PropertyTransactionMessage)
	return strings.EqualFold(string(half), "true")
}

// levelOf returns the delay level that properties ask for, which may be above the highest; 0: none.
func levelOf(props []byte) (int64, error) {
	text, ok := record.FindProperty(props, record.PropertyDelay)
	if !ok {
		return 0, nil
	}
	n, err := strconv.ParseInt(string(text), 10, 64) // beyond that it returns the bound
	if errors.Is(err, strconv.ErrSyntax) {
		return 0, errdefs.Invalid(field(record.PropertyDelay), "%.40q is not an integer", text)
	}
	return max(n, 0), nil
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
	// Without its TIMER_OUT_MS, a delay that has passed would count again when the committed message is sent on.
	d.Properties = without(d.Properties, record.PropertyDelay, record.PropertyTimerDelaySec, record.PropertyTimerDelayMs)
	d.Topic, d.QueueID = rocketmq.TopicTransactionHalf, 0
	return nil
}

func divertToLevel(d *record.Draft, level int64) {
	props := without(d.Properties, record.PropertyDelay,
		record.PropertyTimerDelaySec, record.PropertyTimerDelayMs, record.PropertyTimerDeliverMs)
	d.Topic, d.QueueID = rocketmq.TopicSchedule, int32(level-1)
	d.Properties = withNumber(props, record.PropertyDelay, level)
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

func field(property string) string { return "properties[" + property + "]" }

// without returns a copy of the properties that lacks those names and the record's checksum.
func without(props []byte, names ...string) []byte {
	out := make([]byte, 0, len(props)+propertyRoom)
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
