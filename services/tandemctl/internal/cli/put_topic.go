package cli

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// lookTime bounds a look at the topic of a send. The send works also while no config sync node leads.
const lookTime = 300 * time.Millisecond

// lookAtTopic returns the entry of a topic in a broker group, or nil. known is false if the table could not be read.
func (a *app) lookAtTopic(ctx context.Context, n admin.Nodes, name string) (topic *config.Topic, known bool) {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	o := a.clusterOptions()
	o.Broker, o.OnRetry = "", nil
	c, err := admin.OpenAt(ctx, admin.Layout{Brokers: []admin.Nodes{n}}, o)
	if err != nil {
		return nil, false
	}
	defer func() { _ = c.Close() }()  // nothing is lost by a failed goodbye
	found, err := c.Topics(ctx, name) // unlike a Get, a list leaves no denial in the audit log
	for _, t := range found {
		if t.Value.GetName() == name {
			return t.Value, true
		}
	}
	return nil, err == nil
}

// watchTopic looks at the topic before messages are sent to it. Its result, called after a message was stored, says
// what the sender may not have meant: that the topic is new, or that it ignores the DEDUP_KEY.
func (a *app) watchTopic(ctx context.Context, n admin.Nodes, name string, properties map[string]string) func() {
	topic, known := a.lookAtTopic(ctx, n, name)
	return func() {
		if known && topic == nil {
			if topic, _ = a.lookAtTopic(ctx, n, name); topic != nil {
				sayf(a.errOut, "tandemctl: the topic %s did not exist, and this send has created it\n", name)
			}
		}
		if topic != nil && properties[rocketmq.PropertyDedupKey] != "" && windowOf(topic) == 0 {
			a.advise("DEDUP_KEY has no effect, because the topic " + name + " has no deduplication window. " +
				"Set one with `tandemctl topic update " + name + " --dedup-window 2m`.")
		}
	}
}
