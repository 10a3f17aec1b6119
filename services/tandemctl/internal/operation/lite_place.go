package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/lite/litehome"
)

// LitePlace is where the proxies store the messages of a lite topic. A message in another place has no order among
// them.
type LitePlace struct {
	Broker string
	Queue  int32
}

// searchTime bounds the wait for a broker group that may be down.
const searchTime = 2 * time.Second

// FindLitePlace chooses as the proxies do: the broker group that has the lite topic, or for a new one by the hash of
// its name. It returns nil if the parent is missing, has another type or takes no sends, which the send then reports.
func FindLitePlace(ctx context.Context, c *admin.Cluster, parent, name string) (*LitePlace, error) {
	c = c.AllBrokers()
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
	// The proxies, too, ignore the marks if all broker groups have one.
	hashed := cmp.Or(placeAmong(open, name), placeAmong(queues, name))
	if hashed == nil || len(queues) == 1 {
		return hashed, nil
	}
	brokers := slices.DeleteFunc(slices.Sorted(maps.Keys(queues)), func(broker string) bool { return queues[broker] == 0 })
	candidates := make([]litehome.Candidate, len(brokers))
	var all sync.WaitGroup
	for i, broker := range brokers {
		all.Go(func() {
			part, err := findPart(ctx, c, broker, rocketmq.LiteQueue(parent, name))
			notes := func(t admin.In[*config.Topic]) bool { return config.NotesDisplaced(t.Value, broker) }
			suspected := err != nil && (broker == hashed.Broker || slices.ContainsFunc(found, notes))
			candidates[i] = litehome.Candidate{Broker: broker, Queue: part, MayHaveQueue: suspected}
		})
	}
	all.Wait()
	litehome.FetchLastSendTimes(ctx, candidates)
	switch home, decided := litehome.ChooseHome(candidates, hashed.Broker); {
	case !decided:
		return nil, client.ErrNoMaster.WithMsg("%s may have the lite topic %s, and was not reached", home, name).
			WithRemedy("name a proxy that lists all broker groups, and see `tandemctl status`")
	case home != hashed.Broker:
		return &LitePlace{home, rocketmq.KeyQueue(name, queues[home])}, nil
	}
	return hashed, nil
}

// findPart asks the master of a broker group for a lite topic. Without a master, a slave can show that it is there.
func findPart(ctx context.Context, c *admin.Cluster, broker, queue string) (*litehome.LiteQueue, error) {
	b, err := c.Broker(broker)
	if err != nil {
		return nil, err
	}
	storages, err := b.Storage()
	if err != nil {
		return nil, err
	}
	brief, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	master, err := storages.FindMaster(brief)
	if err == nil {
		return litehome.FetchLiteQueue(ctx, storages, master, queue)
	}
	for _, address := range storages.Addresses() {
		brief, cancel := context.WithTimeout(ctx, searchTime)
		part, _ := litehome.FetchLiteQueue(brief, storages, address, queue)
		if cancel(); part != nil {
			return part, nil
		}
	}
	return nil, err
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
