package route

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/lite/litehome"
)

// This file finds the broker group that stores a lite topic (its home), by the rule of the package litehome.

const (
	// minLayoutAge is how long a parent topic's queue counts must have lasted before a lite topic leaves a read-only
	// home. A change of the permission in all broker groups reaches one of them first, and that must move nothing.
	minLayoutAge = time.Second
	// homeRetryPause lies between two searches for a home that is in doubt.
	homeRetryPause = 100 * time.Millisecond
)

var errHomeUnknown = errdefs.New(errdefs.Unavailable, "BROKER_GROUP_DOWN",
	"a broker group that may have the lite topic takes no sends just now").
	WithRemedy("try again; see `tandemctl status`")

// NeedsLiteLookup reports whether a topic has lite topics, and there is more than one broker group to choose from.
func (c *Cluster) NeedsLiteLookup(t Topic) bool {
	return len(c.brokers) > 1 && t.Type == rocketmq.TypeLite
}

// UsableWriteQueues counts the queues, from 0 on, that the topic's entry gives to sends.
func (s QueueData) UsableWriteQueues() int32 {
	return min(s.Config.GetWriteQueues(), max(s.Config.GetReadQueues(), 1))
}

// keepsLiteTopics reports whether the lite topics stay in this broker group. After wipeWritePerm it gets no new lite
// topics, but it stores the sends to its own for as long as it runs.
func (s QueueData) keepsLiteTopics() bool {
	return s.sendQueueCount > 0 || s.Perm()&permWrite != 0 && s.UsableWriteQueues() > 0 && !s.InLongOutage()
}

// liteHomeByHash returns the broker group in which a new lite topic of this name begins. Some group must take sends.
func (t Topic) liteHomeByHash(name string) QueueData {
	target, _ := nthSendQueue(t.QueueDatas, rocketmq.KeyQueue(name, countSendQueues(t.QueueDatas)))
	return target
}

// CachedLiteHome is like LiteHome, but returns false instead of asking the storages.
func (c *Cluster) CachedLiteHome(t Topic, name string) (QueueData, bool) {
	home, there := t.QueuesAt(c.liteHomes.get(t.Name, name, time.Now()))
	return home, there && home.keepsLiteTopics()
}

// LiteHome returns the parent topic's queues in the broker group that stores the next message of a lite topic.
func (c *Cluster) LiteHome(ctx context.Context, t Topic, name string) (QueueData, error) {
	if home, ok := c.CachedLiteHome(t, name); ok {
		return home, nil
	}
	c.liteHomes.forget(t.Name, name) // A home that is read-only now must not count again when it is reopened.
	t, err := c.writableRoute(ctx, t, true)
	if err != nil {
		return QueueData{}, err
	}
	for {
		home, outcome := c.searchHome(ctx, t, name)
		switch {
		case outcome == homeFound:
			return home, nil
		case ctx.Err() != nil, outcome == homeUndecided && (home.InLongOutage() || !backoff.Sleep(ctx, homeRetryPause)):
			return QueueData{}, errHomeUnknown.With("broker", home.Name).With("lite_topic", name)
		}
		// Only the present layout may place a lite topic, as another proxy may have placed it by that layout already.
		searched := queueLayoutOf(t)
		if t, err = c.CurrentTopic(ctx, t.Name); err == nil {
			t, err = c.writableRoute(ctx, t, true)
		}
		if err != nil {
			return QueueData{}, err
		}
		if outcome == homeChosen && queueLayoutOf(t) == searched {
			return home, nil
		}
	}
}

type homeSearchOutcome uint8

const (
	homeFound     homeSearchOutcome = iota // The broker group has the lite topic.
	homeChosen                             // No broker group is known to have the lite topic; this one gets the send.
	homeUndecided                          // The decision has to wait for this broker group.
)

// searchHome asks the broker groups of a parent for a lite topic, and caches the home if it finds one.
func (c *Cluster) searchHome(ctx context.Context, t Topic, name string) (QueueData, homeSearchOutcome) {
	began, queue := time.Now(), rocketmq.LiteQueue(t.Name, name)
	hashed := t.liteHomeByHash(name)
	isSettled := c.liteParents.observeLayoutAge(t, began) >= minLayoutAge
	parts, errs := AskAll(t.QueueDatas,
		func(s QueueData) (*litehome.LiteQueue, error) { return s.FetchLiteQueue(ctx, queue) })
	var candidates []litehome.Candidate
	for i, s := range t.QueueDatas {
		if !s.keepsLiteTopics() {
			if parts[i] != nil && !isSettled && !s.InLongOutage() {
				return s, homeUndecided
			}
			continue
		}
		candidate := litehome.Candidate{Broker: s.Name, Queue: parts[i]}
		if errs[i] != nil {
			switch known, hasInventory := c.liteParents.inventory(t.Name, s.Broker); {
			case ctx.Err() != nil: // A search that was cut short must not fill the cache.
				return s, homeUndecided
			case hasInventory:
				seemsNew := cmp.Or(parts...) == nil
				candidate.MayHaveQueue = known.Has(queue) || seemsNew && known.mayOmitLiteTopic(s.Broker, t, name)
			case s.Down():
				candidate.MayHaveQueue = s.Broker == hashed.Broker || t.hasDisplacedLiteTopics(s.Broker)
			default: // The next poll shows whether it is only slow.
				return s, homeUndecided
			}
		}
		candidates = append(candidates, candidate)
	}
	litehome.FetchLastSendTimes(ctx, candidates)
	broker, decided := litehome.ChooseHome(candidates, hashed.Name)
	at := slices.IndexFunc(t.QueueDatas, func(s QueueData) bool { return s.Name == broker })
	home := t.QueueDatas[at]
	switch {
	case !decided:
		return home, homeUndecided
	case parts[at] == nil:
		return home, homeChosen
	}
	if mayCacheHome(parts[at], candidates, rocketmq.LiteExpiration(home.Config.GetAttributes()), began) {
		c.liteHomes.put(t.Name, name, home.Broker, began)
	}
	return home, homeFound
}

// FetchLiteQueue returns what the broker group has of a lite topic's queue, or nil. While the master does not answer, a
// slave can show that there is a part, but not that there is none.
func (b *Broker) FetchLiteQueue(ctx context.Context, queue string) (*litehome.LiteQueue, error) {
	master, err := b.storage.Carrier().Master()
	if err == nil && b.Up() {
		if part, err := b.fetchLiteQueueAt(ctx, master, queue); err == nil {
			return part, nil
		}
	}
	parts, _ := AskAll(b.Addresses.Storages, func(address string) (*litehome.LiteQueue, error) {
		return b.fetchLiteQueueAt(ctx, address, queue)
	})
	if part := cmp.Or(parts...); part != nil {
		return part, nil
	}
	return nil, errHomeUnknown
}

// fetchLiteQueueAt asks one storage. A storage that hangs would hold up the sends to all broker groups, so it is left
// out for a while, or until a poll finds a master.
func (b *Broker) fetchLiteQueueAt(ctx context.Context, address, queue string) (*litehome.LiteQueue, error) {
	saved, _ := b.liteLookupTimedOutAt.Load(address)
	at, hung := saved.(time.Time)
	if hung && time.Since(at) < avoidAfterFailure && (!b.Up() || b.health.lastUpAt.Load().Before(at)) {
		return nil, errHomeUnknown
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, ShortTimeout)
	defer cancel()
	part, err := litehome.FetchLiteQueue(ctx, b.storage, address, queue)
	if err != nil && time.Since(began) >= ShortTimeout {
		b.liteLookupTimedOutAt.Store(address, time.Now())
	}
	return part, err
}
