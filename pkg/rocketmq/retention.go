package rocketmq

import (
	"math"
	"time"
)

// AttributeReserveTime of a topic is for how many hours its messages are kept. -1 stands for the default.
const AttributeReserveTime = "reserve.time"

// Forever is the retention of a topic whose hours are beyond a time.Duration, which ends at 292 years.
const Forever time.Duration = math.MaxInt64

// TakesReserveTime reports whether a topic can have a retention of its own. Nothing reads the old messages of the
// system's topics.
func TakesReserveTime(topic string) bool { return !IsInternalTopic(topic) }

// ReserveTime returns the retention of a topic whose attribute has that value, or 0 if the default applies. An imported
// table may have any value, and as in RocketMQ only a positive one counts.
func ReserveTime(topic, text string) time.Duration {
	switch hours := numberOr(text, 1, math.MaxInt64, 0); {
	case !TakesReserveTime(topic):
		return 0
	case hours > int64(Forever/time.Hour):
		return Forever
	default:
		return time.Duration(hours) * time.Hour
	}
}

func checkReserveTime(value string) error {
	if value == "-1" {
		return nil
	}
	const remedy = "write whole hours from 1 on, or -1 for the default"
	return number(AttributeReserveTime, 1, math.MaxInt64, remedy).Check(value)
}
