package access

import (
	"strings"

	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// RightForTopic returns the right that a client needs for a topic. The messages of a retry topic need Sub on its
// consumer group. Clients name only classic retry topics, whose names have the group alone.
func RightForTopic(anyOf rights.Action, topic string) (rights.Action, rights.Resource) {
	if group, retry := strings.CutPrefix(topic, rocketmq.RetryPrefix); retry && anyOf&(rights.Pub|rights.Sub) != 0 {
		return anyOf&^rights.Pub | rights.Sub, rights.Group(group)
	}
	return anyOf, rights.Topic(topic)
}
