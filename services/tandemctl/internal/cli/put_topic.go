package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// lookTime bounds a look at the topic of a plain send. The send works also while no config sync node leads.
// With TLS, the look takes six round trips to nodes that may be far away.
const lookTime = 1500 * time.Millisecond

// lookAtTopic returns the entry of a topic in a broker group, or nil if the table has none.
func (a *app) lookAtTopic(ctx context.Context, n admin.Nodes, name string, wait time.Duration) (*config.Topic, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	o := a.clusterOptions()
	o.Broker, o.OnRetry = "", nil
	c, err := admin.OpenAt(ctx, admin.Layout{Brokers: []admin.Nodes{n}}, o)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()  // nothing is lost by a failed goodbye
	found, err := c.Topics(ctx, name) // unlike a Get, a list leaves no denial in the audit log
	for _, t := range found {
		if t.Value.GetName() == name {
			return t.Value, nil
		}
	}
	return nil, err
}

// destination returns the broker group of a put, and the queue if --queue or a lite topic decides it. With --queue, the
// sender chooses the place of a lite topic, and later sends follow it there.
func (a *app) destination(ctx context.Context, f *putFlags) (n admin.Nodes, queue *int32, err error) {
	if f.queue >= 0 {
		queue = &f.queue
	}
	if f.kind.LiteTopic == "" || queue != nil {
		n, err = a.oneGroup(ctx)
		return n, queue, err
	}
	err = a.withCluster(ctx, func(c *admin.Cluster) error {
		if _, err := c.Broker(""); errors.Is(err, admin.ErrMixedClusters) {
			return err
		}
		place, err := operation.FindLitePlace(ctx, c, f.topic, f.kind.LiteTopic)
		if err != nil {
			return err
		}
		brokers := c.Brokers()
		if place == nil { // any broker group says what is wrong with the topic
			n = brokers[0].Nodes
			return nil
		}
		i := slices.IndexFunc(brokers, func(b *admin.Broker) bool { return b.Name == place.Broker })
		if i < 0 {
			return flagError(place.Refuse(f.kind.LiteTopic))
		}
		n, queue = brokers[i].Nodes, &place.Queue
		return nil
	})
	return n, queue, err
}

// watchTopic looks at the topic before messages like m are sent to it, and gives m its kind. Its result, called after a
// message was stored, says what the sender may not have meant: that the topic is new, that it ignores the DEDUP_KEY, or
// that the messages have no order.
func (a *app) watchTopic(ctx context.Context, n admin.Nodes, m *client.Message, kind operation.Kind) (func(), error) {
	name, isPlain, patience := m.GetTopic(), kind == operation.Kind{}, a.timeout
	if isPlain {
		patience = lookTime
	}
	topic, unknown := a.lookAtTopic(ctx, n, name, patience)
	if unknown != nil && !isPlain {
		return nil, fmt.Errorf("read the type of the topic %s: %w", name, unknown)
	}
	if err := kind.Fits(name, topic); err != nil {
		return nil, flagError(err)
	}
	if err := kind.Apply(m, topic); err != nil {
		return nil, flagError(err)
	}
	return func() {
		if unknown == nil && topic == nil {
			if topic, _ = a.lookAtTopic(ctx, n, name, lookTime); topic != nil {
				sayf(a.errOut, "tandemctl: the topic %s did not exist, and this send has created it\n", name)
			}
		}
		if topic != nil && m.GetProperties()[rocketmq.PropertyDedupKey] != "" && windowOf(topic) == 0 {
			a.advise("DEDUP_KEY has no effect, because the topic " + name + " has no deduplication window. " +
				"Set one with `tandemctl topic update " + name + " --dedup-window 2m`.")
		}
		if m.QueueId == nil && topic.GetWriteQueues() > 1 &&
			(topic.GetOrder() || rocketmq.TopicType(topic.GetAttributes()) == rocketmq.TypeFIFO) {
			a.advise("The topic " + name + " is ordered (FIFO), but these sends take its queues in turn, whatever their " +
				"keys. Messages keep their order only within one queue, so choose it with --queue.")
		}
	}, nil
}

func (f *putFlags) registerKind(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.kind.Priority, "priority", "",
		"priority in a topic of the type PRIORITY, as a `number` from 0; a larger number is more urgent")
	fs.StringVar(&f.kind.LiteTopic, liteTopicFlag, "", "`name` of the lite topic, for a topic of the type LITE")
}

// checkKind refuses a priority or a lite topic that is wrong, or that the other flags contradict.
func (f *putFlags) checkKind(cmd *cobra.Command) error {
	given := firstGiven(cmd, "priority", liteTopicFlag)
	switch other := firstGiven(cmd, "delay", "at", "level", "half"); {
	case given == "":
		return nil
	case given != firstGiven(cmd, liteTopicFlag, "priority"):
		return usagef("--priority and --%s exclude each other", liteTopicFlag)
	case f.kind == operation.Kind{}:
		return usagef("--%s is empty: give it a value, or leave it out", given)
	case other != "":
		return usagef("--%s and --%s exclude each other", given, other)
	case given == "priority" && cmd.Flags().Changed("queue"):
		return usagef("--priority chooses the queue: leave --queue out")
	case given == liteTopicFlag && f.batch > 0:
		return usagef("--%s and --batch exclude each other; --stream sends many messages quickly", liteTopicFlag)
	}
	return flagError(f.kind.Check())
}

// allProperties returns the properties of --property.
func (f *putFlags) allProperties() (map[string]string, error) {
	all, err := pairs("property", f.properties)
	for name, value := range all {
		if value == "" || !utf8.ValidString(name+"="+value) {
			return nil, errdefs.Invalid("--property", "%.64q has no value, or is not UTF-8", name).
				WithRemedy("give it a text, or leave it out")
		}
	}
	return all, err
}
