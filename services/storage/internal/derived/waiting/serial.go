package waiting

import (
	"math/rand/v2"
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// serialMask covers the bits of an entry's key that a serial changes.
const serialMask = 1<<40 - 1

// SetSerial gives a half message that Divert has made a new serial. Where the properties lack the room for it, the name
// of the sender gives way; if that is not enough, the half message goes without a serial, like one of RocketMQ.
func SetSerial(half *record.Draft) {
	serial := strconv.FormatUint(1+rand.Uint64N(serialMask), 16)
	half.Properties = without(half.Properties, rocketmq.PropertySerial)
	props := record.AppendProperty(half.Properties, rocketmq.PropertySerial, serial)
	if len(props) > record.MaxProperties {
		props = without(half.Properties, rocketmq.PropertySender)
		props = record.AppendProperty(props, rocketmq.PropertySerial, serial)
	}
	if len(props) <= record.MaxProperties {
		half.Properties = props
	}
}

// serialOf returns the serial of a record; 0 for a half message of RocketMQ, or of version 0.4.0 or older.
func serialOf(v *record.View) uint64 {
	text, ok := v.Property(rocketmq.PropertySerial)
	if !ok {
		return 0
	}
	serial, _ := strconv.ParseUint(string(text), 16, 64)
	return serial & serialMask
}

// HasSerial reports whether a half record is a transaction of its own. Without a serial it may stand for several sends.
func HasSerial(half *record.View) bool { return serialOf(half) != 0 }
