package record

import (
	"bytes"
	"strconv"
	"strings"
)

// maxLightName is the length of the longest name of a folder, bytes.
const maxLightName = 255

// IsLight reports whether a topic is a light queue (RocketMQ: MixAll.isLmq), whose units point to records of other
// topics. Its queue id is 0.
func IsLight(topic string) bool { return strings.HasPrefix(topic, "%LMQ%") }

// ValidLight reports whether a light queue can have the name.
func ValidLight(name string) bool {
	return IsLight(name) && len(name) <= maxLightName &&
		!strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f || r == '/' })
}

// FeedsLight reports whether messages of a topic enter the light queues that they name. Copies that wait, are
// retried or are dead letters keep the properties of the original and do not.
func FeedsLight(topic string) bool {
	return !strings.HasPrefix(topic, "%RETRY%") && !strings.HasPrefix(topic, "%DLQ%") &&
		!strings.HasPrefix(topic, "rmq_sys_") && topic != "SCHEDULE_TOPIC_XXXX"
}

// LightUnit is the place of a record in a light queue.
type LightUnit struct {
	Queue  []byte // aliases the record
	Offset int64
}

// LightUnits returns the places of a record in light queues. others: it also names queues that are not light. For a
// record that names none it allocates nothing.
func (v *View) LightUnits() (units []LightUnit, others bool) {
	if !bytes.Contains(v.Properties, []byte(PropertyInnerMultiQueueOffset)) || !FeedsLight(string(v.Topic)) {
		return nil, false
	}
	list := func(property string) [][]byte {
		value, _ := v.Property(property)
		return bytes.Split(bytes.TrimRight(value, ","), []byte{','})
	}
	names, offsets := list(PropertyInnerMultiDispatch), list(PropertyInnerMultiQueueOffset)
	if len(names) != len(offsets) {
		return nil, false
	}
	for i, name := range names {
		switch at, err := strconv.ParseInt(string(offsets[i]), 10, 64); {
		case err != nil || at < 0 || len(name) == 0:
		case ValidLight(string(name)):
			units = append(units, LightUnit{name, at})
		case !IsLight(string(name)):
			others = true
		}
	}
	return units, others
}
