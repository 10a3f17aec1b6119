package rocketmq

import "strconv"

const (
	// PropertyPriority is the priority of a message, in decimal. A larger number is more urgent, and 0 is a priority.
	PropertyPriority = "_SYS_MSG_PRIORITY_"
	// AttributePriorityFactor of a consumer group is the percentage of its receives that go by priority. The other
	// receives take the queues in turn.
	AttributePriorityFactor = "priority.factor"
	// MaxPriorityFactor is also the default.
	MaxPriorityFactor = 100
)

// ParsePriority reads the value of PropertyPriority, and reports whether it is a priority.
func ParsePriority(text string) (int32, bool) {
	if text == "" { // the error of ParseInt would be allocated
		return 0, false
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 0 {
		return 0, false
	}
	return int32(n), true
}

// PriorityQueue returns the queue for a priority in a topic that has so many queues, at least one.
func PriorityQueue(priority, queues int32) int32 { return max(0, min(priority, queues-1)) }

// PriorityFactor returns AttributePriorityFactor from the attributes of a consumer group, or its default.
func PriorityFactor(attributes map[string]string) int {
	return int(numberOr(attributes[AttributePriorityFactor], 0, MaxPriorityFactor, MaxPriorityFactor))
}
