package queue

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Belongs reports whether a record claims a place in a queue, as its own queue or as one of its light queues.
func Belongs(v *record.View, topic string, queueID int32, queueOffset int64) bool {
	if string(v.Topic) == topic && v.QueueID == queueID && v.QueueOffset == queueOffset {
		return true
	}
	light, _ := v.LightUnits()
	return slices.ContainsFunc(light, func(l record.LightUnit) bool {
		return string(l.Queue) == topic && l.Offset == queueOffset
	})
}
