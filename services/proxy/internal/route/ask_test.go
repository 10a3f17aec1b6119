package route

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
)

// heldCluster has broker groups whose lookups end one by one, when the test sends to answer.
func heldCluster(t *testing.T, n int) (c *Cluster, asked *atomic.Int32, answer chan struct{}) {
	t.Helper()
	c, asked, answer = &Cluster{}, new(atomic.Int32), make(chan struct{})
	hold := func() {
		asked.Add(1)
		defer asked.Add(-1)
		<-answer
	}
	spawn := func(f func(context.Context)) { go f(t.Context()) }
	for i := range n {
		b := &Broker{Name: strconv.Itoa(i)}
		b.health.up.Store(true)
		b.topicCache.runInBackground, b.groupCache.runInBackground = spawn, spawn
		b.topicCache.fetch = func(context.Context, string) (*config.Topic, error) { hold(); return &config.Topic{}, nil }
		b.groupCache.fetch = func(context.Context, string) (*config.Group, error) { hold(); return &config.Group{}, nil }
		c.brokers = append(c.brokers, b)
	}
	return c, asked, answer
}

func TestBrokerGroupsAreAskedSideBySide(t *testing.T) {
	const groups = 10
	for name, step := range map[string]struct {
		call    func(context.Context, *Cluster)
		lookups int32
	}{
		"route":    {func(ctx context.Context, c *Cluster) { c.CurrentTopic(ctx, "t") }, 2 * groups},
		"send":     {func(ctx context.Context, c *Cluster) { c.Topic(ctx, "t") }, 2 * groups},
		"template": {func(ctx context.Context, c *Cluster) { c.AutoCreateTemplate(ctx, &config.Topic{}) }, groups},
		"group":    {func(ctx context.Context, c *Cluster) { c.ConsumerGroup(ctx, "g") }, groups},
		"copy":     {func(ctx context.Context, c *Cluster) { c.MayKnowGroup(ctx, "g", "t") }, groups},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, asked, answer := heldCluster(t, groups)
			go step.call(t.Context(), c)
			synctest.Wait()
			if asked.Load() != step.lookups {
				t.Errorf("%s: %d lookups at a time, want %d", name, asked.Load(), step.lookups)
			}
			close(answer)
			synctest.Wait()
		})
	}
}

func TestASlowBrokerGroupDelaysNoRequestToAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, answer := heldCluster(t, 2)
		close(answer)
		c.Topic(t.Context(), "t")
		<-time.After(time.Minute)
		c.brokers[1].topicCache.fetch = func(context.Context, string) (*config.Topic, error) {
			<-t.Context().Done()
			return nil, t.Context().Err()
		}
		began := time.Now()
		topic, err := c.TopicAt(t.Context(), c.brokers[0], "t")
		if err != nil || len(topic.QueueDatas) != 2 || time.Since(began) > 0 {
			t.Errorf("%d shares after %v, %v", len(topic.QueueDatas), time.Since(began), err)
		}
	})
}

func TestARouteAsksForTheRestrictionOnlyAfterAChangeOfTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := heldCluster(t, 1)
		b := c.brokers[0]
		var lookups atomic.Int32
		var isWiped atomic.Bool
		b.topicCache.fetch = func(_ context.Context, name string) (*config.Topic, error) {
			lookups.Add(1)
			if isWiped.Load() {
				b.topicsHistory.observe(&config.Version{Counter: 2})
				return &config.Topic{Name: name, Perm: new(int32(0))}, nil
			}
			b.topicsHistory.observe(&config.Version{Counter: 1})
			return &config.Topic{Name: name, Perm: new(int32(permReadWrite))}, nil
		}
		route := func() (found brokerTopic, asked int32) {
			<-time.After(time.Millisecond)
			found = b.findTopic(t.Context(), "t", freshIfQuick)
			synctest.Wait()
			return found, lookups.Swap(0)
		}
		route()
		route() // The version vouches only for lookups that began after it was first seen.
		if found, asked := route(); asked != 1 || found.restriction.writeWiped {
			t.Errorf("an unchanged table: %d lookups and %+v", asked, found.restriction)
		}
		isWiped.Store(true)
		if found, asked := route(); asked != 2 || !found.restriction.writeWiped {
			t.Errorf("a changed table: %d lookups and %+v", asked, found.restriction)
		}
	})
}

func TestOneLookupRefreshesAllTopicsOfAnUnchangedTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := heldCluster(t, 1)
		b := c.brokers[0]
		var lookups, version atomic.Int32
		b.topicCache.versions = &b.topicsHistory
		b.topicCache.fetch = func(_ context.Context, name string) (*config.Topic, error) {
			lookups.Add(1)
			b.topicsHistory.observe(&config.Version{Counter: int64(version.Load())})
			return &config.Topic{Name: name, ReadQueues: version.Load()}, nil
		}
		names := []string{"a", "b", "c"}
		useAll := func() (asked int32) {
			<-time.After(refreshAge)
			for _, name := range names {
				b.topicCache.getWithState(t.Context(), name, recentlyCached)
				synctest.Wait()
			}
			return lookups.Swap(0)
		}
		useAll()
		useAll() // The version vouches only for lookups that began after it was first seen.
		if asked := useAll(); asked != 1 {
			t.Errorf("an unchanged table takes %d lookups, want 1", asked)
		}
		version.Store(1)
		useAll()
		for _, name := range names {
			if got := b.topicCache.peek(name).value; got.GetReadQueues() != 1 {
				t.Errorf("after a change, the cache has %v", got)
			}
		}
	})
}
