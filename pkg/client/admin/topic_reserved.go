package admin

import (
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// ErrReservedName refuses a new topic whose name has a meaning for the nodes. No client could send to it.
var ErrReservedName = errdefs.New(errdefs.InvalidArgument, "RESERVED_NAME", "the name belongs to the system").
	WithField("topic.name").WithRemedy("choose another name")

// CheckNewTopic returns ErrReservedName unless a topic of this name may be created.
func CheckNewTopic(name string) error {
	if rocketmq.IsInternalTopic(name) || name == rocketmq.TopicRetiring || name == rocketmq.TopicWiped {
		return ErrReservedName.WithMsg("the name %.255q is reserved for a topic of the system", name)
	}
	return nil
}

// refuseReservedName checks a change that creates its topic. An entry that RocketMQ has left may still be changed.
func refuseReservedName(steps []*step[*config.Topic], o ChangeOptions) error {
	for _, s := range steps {
		if s.chosen && s.before == nil && (s.create || o.Create) {
			return CheckNewTopic(s.entry.GetName())
		}
	}
	return nil
}
