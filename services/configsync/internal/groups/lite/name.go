package lite

import (
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Split returns the parent and the name of the lite topic that has this light queue. It also takes the topic under
// which a snapshot keeps a lite group itself, whose name is empty.
func Split(topic string) (parent, name string, isLite bool) {
	rest, isLite := strings.CutPrefix(topic, rocketmq.LiteQueuePrefix)
	if !isLite {
		return "", "", false
	}
	parent, name, isLite = strings.Cut(rest, "$")
	return parent, name, isLite && parent != ""
}
