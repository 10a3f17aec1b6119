package coordinator

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// This file joins package expiry to the leader.

const (
	// thoroughEvery is after how many rounds of the expiry the offsets without a queue are sought.
	thoroughEvery = 8
	// expiryPatience bounds the wait for the watch to bring an expiry.
	expiryPatience = 10 * time.Second
	// removalTime bounds the removal of a deleted topic's lite topics. Later rounds do the rest.
	removalTime = 2 * time.Minute
	// entirely is the weight of Coordinator.obeying that excludes all other holders.
	entirely = math.MaxInt64
)

// expireLite runs the rounds of the expiry while the node leads.
func (ld *leader) expireLite(ctx context.Context) {
	e, failing := ld.o.Expiry, false
	for round := 0; e != nil && backoff.Sleep(ctx, e.Interval()); round++ {
		err := ld.expiring.Do(ctx, func() error { return e.Round(ctx, ld, round%thoroughEvery == 0) })
		if err != nil && !failing && ctx.Err() == nil {
			ld.o.Log.Warn("lite topics have not expired, the next round tries again", slog.Any("error", err))
		}
		failing = err != nil
	}
}

// TopicDeleted removes the lite topics of a topic that has just been deleted. The caller has left the role.
func (c *Coordinator) TopicDeleted(ctx context.Context, topic string) {
	ld, err := c.leading()
	if err != nil || c.o.Expiry == nil {
		return
	}
	// The removal goes on when its caller has gone, as the topic may be created again before the next round.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removalTime)
	defer cancel()
	deleted := time.Now().UnixMilli()
	if err := ld.expiring.Do(ctx, func() error { return c.o.Expiry.RemoveAll(ctx, ld, topic, deleted) }); err != nil {
		c.o.Log.Warn("the next round of the expiry removes the lite topics of a deleted topic",
			slog.String("topic", topic), slog.Any("error", err))
	}
}

// FinishDeletion removes the lite topics that a crash has left of a deleted topic. It comes before the topic is created
// again, as no round would remove them afterwards. The caller has not entered the role.
func (c *Coordinator) FinishDeletion(ctx context.Context, topic string) error {
	if c.o.Expiry == nil || !c.o.Expiry.Deletions.IsGone(topic) {
		return nil
	}
	ld, err := c.leading()
	if err != nil {
		return err
	}
	if err := ld.expiring.Do(ctx, func() error { return c.o.Expiry.RemoveAll(ctx, ld, topic, 0) }); err != nil {
		return unreachable(err)
	}
	return nil
}

// WithoutExpired returns a table of consumer offsets as it may be imported, see expiry.Expirer.ForImport.
func (c *Coordinator) WithoutExpired(ctx context.Context, imported *table.Table) (*table.Table, error) {
	if c.o.Expiry == nil {
		return imported, nil
	}
	t, err := c.o.Expiry.ForImport(ctx, imported)
	if err != nil {
		return nil, unreachable(err)
	}
	return t, nil
}

// BetweenExpiries calls f while no expiry is obeyed, so that a later one removes the offsets that f has written. f
// must both ask the storage about a lite topic and write its offset. Calls run concurrently, but must not be nested.
// The caller has not entered the role.
func (c *Coordinator) BetweenExpiries(ctx context.Context, f func() error) error {
	return c.holdObeying(ctx, 1, f)
}

func (c *Coordinator) holdObeying(ctx context.Context, weight int64, f func() error) error {
	if err := c.obeying.Acquire(ctx, weight); err != nil {
		return err
	}
	defer c.obeying.Release(weight)
	return f()
}

// LiteParents implements expiry.Coordinator.
func (ld *leader) LiteParents() []string {
	ld.lite.mu.RLock()
	defer ld.lite.mu.RUnlock()
	return slices.Sorted(maps.Keys(ld.lite.parents))
}

// DescribeLite implements expiry.Coordinator.
func (ld *leader) DescribeLite(parent, name string) (end int64, subscribers []string) {
	return ld.lite.bounds(parent, name).Max, ld.liteReaders(parent, name)
}

// AwaitExpiries implements expiry.Coordinator.
func (ld *leader) AwaitExpiries(ctx context.Context, count int64) error {
	if err := ld.awaitEnds(ctx); err != nil {
		return err
	}
	return ld.expiries.WaitUntil(ctx, count, time.Now().Add(expiryPatience))
}

// heldBack has the news of lite topics that wait until the expiries before them are obeyed. Until then, offsets of an
// earlier life could hide their messages.
type heldBack struct {
	added syncx.Wakeup

	mu   sync.Mutex
	news []heldNews // the oldest first
	busy bool       // some are taken out, and not passed on yet
}

// heldNews are the bounds of lite topics after so many expiries.
type heldNews struct {
	expiries int64
	ends     storageclient.Ends
}

// holdBack takes the lite topics out of an answer of the watch if they have to wait. Other topics never wait.
func (ld *leader) holdBack(ends storageclient.Ends) {
	h, count := &ld.held, ends.Max(liteexpiry.Topic, 0)
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.busy && len(h.news) == 0 && (count == 0 || ld.o.Expiry == nil || count <= ld.obeyedExpiries()) {
		ld.expiries.Advance(count)
		return
	}
	if n := len(h.news); n == 0 || h.news[n-1].expiries != count {
		h.news = append(h.news, heldNews{count, storageclient.Ends{}})
	}
	for topic, queues := range ends {
		if _, _, isLite := lite.Split(topic); isLite {
			h.news[len(h.news)-1].ends[topic] = queues
			delete(ends, topic)
		}
	}
	h.added.Send()
}

// holdBack has nothing to do, as a stand-in hands out no message of a lite topic.
func (*standIn) holdBack(storageclient.Ends) {}

// next returns the oldest news, after the news before them have been passed on.
func (h *heldBack) next() (news heldNews, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.busy = len(h.news) > 0; h.busy {
		news, h.news = h.news[0], slices.Clone(h.news[1:])
	}
	return news, h.busy
}

// followExpiries obeys the expiries that the watch reports, and passes on what has waited for them.
func (ld *leader) followExpiries(ctx context.Context) {
	for {
		select {
		case <-ld.held.added:
		case <-ctx.Done():
			return
		}
		for news, ok := ld.held.next(); ok; news, ok = ld.held.next() {
			if !ld.obeyExpiries(ctx, news.expiries) {
				return
			}
			ld.arrivedLite(news.ends)
			ld.expiries.Advance(news.expiries)
		}
	}
}

// obeyExpiries tries until count expiries are obeyed. It reports false if ctx ends before.
func (ld *leader) obeyExpiries(ctx context.Context, count int64) bool {
	obey := func(queues []string, remove func() error) error {
		return ld.saver.committing.Do(ctx, func() error {
			ld.forgetLite(queues...)
			return ld.change(remove)
		})
	}
	for pause, logged := retries(), false; ; logged = true {
		err := ld.c.holdObeying(ctx, entirely, func() error { return ld.o.Expiry.Follow(ctx, count, obey) })
		if err == nil || !pause.Wait(ctx) {
			return err == nil
		}
		if !logged {
			ld.o.Log.Warn("new lite messages wait until the offsets of expired lite topics are removed",
				slog.Any("error", err))
		}
	}
}

func isOfLiteTopic(x snapshot.Subscription) bool {
	_, name, _ := lite.Split(x.Topic)
	return name != ""
}

// dropExpired takes out what a snapshot has of lite topics that have expired since a leader took it, at a time in ms
// since 1970. An expiry that the table has not obeyed yet is left to followExpiries.
func (s *session) dropExpired(ctx context.Context, st *snapshot.State, taken int64) error {
	if s.o.Expiry == nil || !slices.ContainsFunc(st.Subscriptions, isOfLiteTopic) {
		return nil
	}
	if s.obeyedExpiries() == 0 { // followExpiries cannot name the lite topics of records that retention has removed
		records, err := s.o.Storage.List(ctx, liteexpiry.Topic, 0)
		if err != nil || records[liteexpiry.Topic][0].Min == 0 {
			return err
		}
	}
	lives, err := s.o.Expiry.Storage.LiteQueues(ctx)
	st.Subscriptions = slices.DeleteFunc(st.Subscriptions, func(x snapshot.Subscription) bool {
		life := lives[x.Topic]
		beyond := func(q snapshot.Queue) bool { return q.Next() > life.GetMaxQueueOffset() }
		return isOfLiteTopic(x) &&
			(life == nil || life.GetCreatedTimestamp() > taken || slices.ContainsFunc(x.Queues, beyond))
	})
	return err
}

func (s *session) obeyedExpiries() int64 {
	return s.o.Tables.Snapshot(entry.ConsumerOffsets).LiteExpiries()
}

// withoutLite returns a copy of ends that keeps no memory for lite topics.
func withoutLite(ends storageclient.Ends) storageclient.Ends {
	others := storageclient.Ends{}
	for topic, queues := range ends {
		if _, _, isLite := lite.Split(topic); !isLite {
			others[topic] = queues
		}
	}
	return others
}
