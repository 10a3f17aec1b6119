package requests

import (
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// CheckTopic checks a topic's name. It also accepts the system topics that classic clients write to.
func CheckTopic(name string) error {
	if name == wire.TraceTopic || name == "BenchmarkTest" {
		return nil
	}
	if name == rocketmq.RetryPrefix || name == rocketmq.DeadLetterPrefix {
		return core.ErrTopicName.WithMsg("the topic %s lacks the name of its group", name)
	}
	return core.CheckTopic(name)
}

// CheckReadTopic also accepts the topic of dropped transactions, to which only the storage writes.
func CheckReadTopic(name string) error {
	if name == rocketmq.TopicTransactionCheckMax {
		return nil
	}
	return CheckTopic(name)
}
