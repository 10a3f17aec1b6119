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

// This file finds the home of a lite topic, by the rule of the package litehome.

const (
	// settleTime is how long a parent's layout must have lasted before a lite topic leaves a read-only home. A change
	// of the permission in all broker groups reaches one of them first, and that must move nothing.
	settleTime = time.Second
	// homeRetryPause lies between two searches for a home that is in doubt.
	homeRetryPause = 100 * time.Millisecond
)

var errHomeUnknown = errdefs.New(errdefs.Unavailable, "BROKER_GROUP_DOWN",
	"a broker group that may have the lite topic takes no sends just now").
	WithRemedy("try again; see `tandemctl status`")

// NeedsHomes reports whether a topic has lite topics, and there is more than one broker group to choose from.
func (c *Cluster) NeedsHomes(t Topic) bool { return len(c.brokers) > 1 && t.Type == rocketmq.TypeLite }

// QueuesInUse counts the queues, from 0 on, that the topic's entry gives to sends.
func (s Share) QueuesInUse() int32 {
	return min(s.Config.GetWriteQueues(), max(s.Config.GetReadQueues(), 1))
}

// keepsLiteTopics reports whether the lite topics of a share stay in it. A wiped broker group gets no new lite topics,
// but it stores the sends to its own for as long as it runs.
func (s Share) keepsLiteTopics() bool {
	return s.targets > 0 || s.Perm()&permWrite != 0 && s.QueuesInUse() > 0 && !s.Gone()
}

// hashedShare returns the share in which a new lite topic of this name begins. One of the shares must take sends.
func (t Topic) hashedShare(name string) Share {
	share, _ := nth(t.Shares, rocketmq.KeyQueue(name, queues(t.Shares)))
	return share
}

// CachedLiteHome returns what LiteHome would, and true, if that needs no wait.
func (c *Cluster) CachedLiteHome(t Topic, name string) (Share, bool) {
	home, there := t.At(c.homes.get(t.Name, name, time.Now()))
	return home, there && home.keepsLiteTopics()
}

// LiteHome returns the share of a parent topic that stores the next message of a lite topic.
func (c *Cluster) LiteHome(ctx context.Context, t Topic, name string) (Share, error) {
	if home, ok := c.CachedLiteHome(t, name); ok {
		return home, nil
	}
	c.homes.forget(t.Name, name) // A home that is read-only now must not count again when it is reopened.
	t, err := c.forSend(ctx, t, true)
	if err != nil {
		return Share{}, err
	}
	for {
		home, outcome := c.searchHome(ctx, t, name)
		switch {
		case outcome == homeFound:
			return home, nil
		case ctx.Err() != nil, outcome == homeInDoubt && (home.Gone() || !backoff.Sleep(ctx, homeRetryPause)):
			return Share{}, errHomeUnknown.With("broker", home.Name).With("lite_topic", name)
		}
		// Only the present layout may place a lite topic, as another proxy may have placed it by that layout already.
		searched := layoutOf(t)
		if t, err = c.Current(ctx, t.Name); err == nil {
			t, err = c.forSend(ctx, t, true)
		}
		if err != nil {
			return Share{}, err
		}
		if outcome == homeChosen && layoutOf(t) == searched {
			return home, nil
		}
	}
}

// searchOutcome says what the share is that searchHome returns.
type searchOutcome uint8

const (
	homeFound   searchOutcome = iota // The share has the lite topic.
	homeChosen                       // No share is known to have the lite topic, and this one gets the send.
	homeInDoubt                      // The decision has to wait for this share.
)

// searchHome asks the broker groups of a parent for a lite topic, and caches the home if it finds one.
func (c *Cluster) searchHome(ctx context.Context, t Topic, name string) (Share, searchOutcome) {
	began, queue := time.Now(), rocketmq.LiteQueue(t.Name, name)
	hashed := t.hashedShare(name)
	isSettled := c.parents.layoutAge(t, began) >= settleTime
	parts, errs := AskAll(t.Shares, func(s Share) (*litehome.Part, error) { return s.LitePart(ctx, queue) })
	var candidates []litehome.Candidate
	for i, s := range t.Shares {
		if !s.keepsLiteTopics() {
			if parts[i] != nil && !isSettled && !s.Gone() {
				return s, homeInDoubt
			}
			continue
		}
		candidate := litehome.Candidate{Broker: s.Name, Part: parts[i]}
		if errs[i] != nil {
			switch known, hasCensus := c.parents.census(t.Name, s.Broker); {
			case ctx.Err() != nil: // A search that was cut short must not fill the cache.
				return s, homeInDoubt
			case hasCensus:
				seemsNew := cmp.Or(parts...) == nil
				candidate.Suspected = known.Has(queue) || seemsNew && known.mayHaveMissed(s.Broker, t, name)
			case s.Down():
				candidate.Suspected = s.Broker == hashed.Broker || t.notesDisplaced(s.Broker)
			default: // The next poll shows whether it is only slow.
				return s, homeInDoubt
			}
		}
		candidates = append(candidates, candidate)
	}
	litehome.DateParts(ctx, candidates)
	broker, decided := litehome.Choose(candidates, hashed.Name)
	at := slices.IndexFunc(t.Shares, func(s Share) bool { return s.Name == broker })
	home := t.Shares[at]
	switch {
	case !decided:
		return home, homeInDoubt
	case parts[at] == nil:
		return home, homeChosen
	}
	if isLasting(parts[at], candidates, rocketmq.LiteExpiration(home.Config.GetAttributes()), began) {
		c.homes.put(t.Name, name, home.Broker, began)
	}
	return home, homeFound
}

// LitePart returns what the broker group has of a lite topic's queue, or nil. While the master does not answer, a slave
// can show that there is a part, but not that there is none.
func (b *Broker) LitePart(ctx context.Context, queue string) (*litehome.Part, error) {
	master, err := b.storage.Carrier().Master()
	if err == nil && b.Up() {
		if part, err := b.litePartAt(ctx, master, queue); err == nil {
			return part, nil
		}
	}
	parts, _ := AskAll(b.Addresses.Storages, func(address string) (*litehome.Part, error) {
		return b.litePartAt(ctx, address, queue)
	})
	if part := cmp.Or(parts...); part != nil {
		return part, nil
	}
	return nil, errHomeUnknown
}

// litePartAt asks one storage. A storage that hangs would hold up the sends to all broker groups, so it is left
// out for a while, or until a poll finds a master.
func (b *Broker) litePartAt(ctx context.Context, address, queue string) (*litehome.Part, error) {
	noted, _ := b.hungAt.Load(address)
	at, hung := noted.(time.Time)
	if hung && time.Since(at) < avoidFor && (!b.Up() || b.found.upAt.Load().Before(at)) {
		return nil, errHomeUnknown
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, ShortTimeout)
	defer cancel()
	part, err := litehome.FindPart(ctx, b.storage, address, queue)
	if err != nil && time.Since(began) >= ShortTimeout {
		b.hungAt.Store(address, time.Now())
	}
	return part, err
}
