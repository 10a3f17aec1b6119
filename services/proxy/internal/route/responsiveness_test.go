package route

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
)

func makeSilent(b *Broker) { b.responsiveness.unansweredSince.Store(new(time.Now().Add(-time.Minute))) }

func TestReceivesAvoidASilentBrokerGroupOnlyWhileAnotherAnswers(t *testing.T) {
	c, _, _ := heldCluster(t, 2)
	first := c.brokers[0]
	first.cluster = c
	if makeSilent(first); first.CanServeReceives() {
		t.Error("the silent broker group is used")
	}
	if makeSilent(c.brokers[1]); !first.CanServeReceives() {
		t.Error("no broker group is left")
	}
}

func TestNoCopyReplacesTheUnchangedQueuesOfAFarBrokerGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := heldCluster(t, 2)
		far := c.brokers[1]
		outdated := []*config.Elsewhere{{Broker: far.Name, ReadQueues: 2, WriteQueues: 2}}
		for i, b := range c.brokers {
			b.topicCache.fetch = func(context.Context, string) (*config.Topic, error) {
				<-time.After(time.Duration(i) * farAnswerTime)
				return &config.Topic{Order: true, ReadQueues: 8, WriteQueues: 8, Elsewhere: outdated}, nil
			}
		}
		far.responsiveness.slowAnswers.Store(farAnswers)
		for range 2 {
			far.topicsHistory.observe(new(config.Version))
			<-time.After(time.Millisecond)
			topic, err := c.Topic(t.Context(), "t")
			if there, _ := topic.QueuesAt(far); err != nil || there.Config.GetWriteQueues() != 8 {
				t.Errorf("the far broker group has %v, %v", there.Config, err)
			}
			<-time.After(time.Minute)
		}
	})
}

func TestAClassicGroupThatIsNewInAnOutageCostsNoLookupForEachPull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := heldCluster(t, 2)
		c.opts.AutoCreateGroups = true
		var lookups atomic.Int32
		for i, err := range []error{ErrNoGroup, errNoAnswer} {
			c.brokers[i].groupCache.fetch = func(context.Context, string) (*config.Group, error) {
				lookups.Add(1)
				return nil, err
			}
		}
		makeSilent(c.brokers[1])
		for range 100 {
			if group, err := c.EnsureClassicGroupAt(t.Context(), c.brokers[0], "new"); group != nil || err != nil {
				t.Fatal(group, err)
			}
		}
		if lookups.Load() > 10 {
			t.Errorf("100 pulls have made %d lookups", lookups.Load())
		}
	})
}

func TestTheFirstRoutesOfAProxyAwaitASlowBrokerGroup(t *testing.T) {
	for delay, want := range map[time.Duration]int{time.Second: 2, time.Minute: 1} {
		synctest.Test(t, func(t *testing.T) {
			c, _, _ := heldCluster(t, 2)
			began := time.Now()
			for i, b := range c.brokers {
				b.topicCache.fetch = observed(&b.responsiveness, func(ctx context.Context, name string) (*config.Topic, error) {
					backoff.Sleep(ctx, time.Until(began.Add(time.Duration(i)*delay)))
					return &config.Topic{Name: name, ReadQueues: 1}, ctx.Err()
				})
			}
			topic, err := c.TopicForClassicRoute(t.Context(), "t")
			if took := time.Since(began); err != nil || len(topic.QueueDatas) != want || took > 2*time.Second {
				t.Errorf("with a delay of %v, the route has %d broker groups after %v: %v", delay, len(topic.QueueDatas), took, err)
			}
			<-time.After(2 * lookupTimeout) // The lookups end.
		})
	}
}
