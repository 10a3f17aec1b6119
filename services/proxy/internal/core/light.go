package core

import (
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// WithoutLiteQueues returns a producer's list of light queues without the queues of lite topics. A message enters only
// the lite topic that it names, within its own topic. The list is not refused, because an application that sends a
// received message on copies it without knowing.
func WithoutLiteQueues(list string) string {
	if !strings.Contains(list, rocketmq.LiteQueuePrefix) {
		return list
	}
	isLite := func(name string) bool { return strings.HasPrefix(name, rocketmq.LiteQueuePrefix) }
	return strings.Join(slices.DeleteFunc(strings.Split(list, ","), isLite), ",")
}
