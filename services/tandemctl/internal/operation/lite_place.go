package operation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// LitePlace is where the proxies store the messages of a lite topic. A message in another place has no order among
// them.
type LitePlace struct {
	Broker string
	Queue  int32
}

// FindLitePlace chooses as the proxies do, by the hash of the name over the parent's queues in all broker groups. It
// returns nil if the parent is missing, has another type or takes no sends, which the send itself then reports.
func FindLitePlace(ctx context.Context, c *admin.Cluster, parent, name string) (*LitePlace, error) {
	found, err := c.Topics(ctx, parent) // unlike a Get, a list leaves no denial in the audit log
	found = slices.DeleteFunc(found, func(t admin.In[*config.Topic]) bool {
		return t.Value.GetName() != parent || rocketmq.TopicType(t.Value.GetAttributes()) != rocketmq.TypeLite
	})
	if len(found) == 0 {
		return nil, err
	}
	queues, err := liteQueues(c, found, err)
	if err != nil {
		return nil, fmt.Errorf("find the broker group of the lite topic %s: %w", name, err)
	}
	open := maps.Clone(queues)
	marks, _ := c.Topics(ctx, rocketmq.TopicWiped) // a broker group that does not answer counts as not wiped
	for _, mark := range marks {
		if config.Wipes(mark.Value) {
			delete(open, mark.Broker)
		}
	}
	if place := placeAmong(open, name); place != nil {
		return place, nil
	}
	return placeAmong(queues, name), nil // the proxies, too, ignore the marks if all broker groups have one
}

// liteQueues counts the queues that take sends, by broker group. What the entries have noted of the other broker groups
// stands in for the ones that were not asked, or that have failed. failure is the error of the question.
func liteQueues(c *admin.Cluster, found []admin.In[*config.Topic], failure error) (map[string]int32, error) {
	queues := map[string]int32{}
	count := func(broker string, perm, read, write int32) {
		if queues[broker] = 0; perm&PermWrite != 0 {
			queues[broker] = min(write, max(read, 1))
		}
	}
	var failed []string
	if partial, ok := errors.AsType[*admin.PartialError](failure); ok {
		for _, f := range partial.Failed {
			failed = append(failed, f.Broker)
		}
	}
	for _, t := range found {
		for _, n := range t.Value.GetElsewhere() {
			if len(c.Brokers()) == 1 || slices.Contains(failed, n.GetBroker()) {
				count(n.GetBroker(), n.GetPerm(), n.GetReadQueues(), n.GetWriteQueues())
			}
		}
		count(t.Broker, t.Value.GetPerm(), t.Value.GetReadQueues(), t.Value.GetWriteQueues())
	}
	for _, broker := range failed {
		if _, noted := queues[broker]; !noted {
			return nil, failure
		}
	}
	return queues, nil
}

func placeAmong(queues map[string]int32, name string) *LitePlace {
	var sum int32
	for _, n := range queues {
		sum += n
	}
	at := rocketmq.KeyQueue(name, sum)
	for _, broker := range slices.Sorted(maps.Keys(queues)) {
		if at < queues[broker] {
			return &LitePlace{broker, at}
		}
		at -= queues[broker]
	}
	return nil
}

// Refuse returns the error for a send of the lite topic to another broker group.
func (p *LitePlace) Refuse(name string) *errdefs.Error {
	return errdefs.Invalid(FieldLiteTopic, "%s belongs to the broker group %s, and would lose its order in another one",
		name, p.Broker).WithRemedy("send it to %s", p.Broker)
}
