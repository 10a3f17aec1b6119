package core

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func TestASlowBrokerGroupHoldsUpNoPollOfAnother(t *testing.T) {
	slow, empty, full := &route.Broker{Name: "slow"}, &route.Broker{Name: "empty"}, &route.Broker{Name: "full"}
	for _, c := range []struct {
		brokers []*route.Broker
		from    *route.Broker
		polls   int32
		takes   time.Duration
	}{
		{[]*route.Broker{full, slow, empty}, full, 1, 0},
		{[]*route.Broker{empty, slow, slow, full}, full, 4, 0},
		{[]*route.Broker{slow, slow, full}, full, 3, headStart},
		{[]*route.Broker{empty, slow, slow}, nil, 3, pollTimeout},
		{nil, nil, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var rotation rotation
			var polls atomic.Int32
			began := time.Now()
			batch, found := rotation.firstBatch(t.Context(), c.brokers, func(_ context.Context, b *route.Broker) (Batch, error) {
				if polls.Add(1); b == slow {
					<-time.After(pollTimeout)
				}
				if b != full {
					return Batch{}, ErrNoMessage
				}
				return Batch{&coordinator.Batch{}, b, new(overload.Reservation)}, nil
			})
			took := time.Since(began)
			<-time.After(2 * pollTimeout)
			if batch.From != c.from || found != (c.from != nil) || took != c.takes || polls.Load() != c.polls {
				t.Errorf("%d groups: found %v after %v and %d polls", len(c.brokers), found, took, polls.Load())
			}
		})
	}
}

func TestBrokerGroupsWithBacklogsTakeTurns(t *testing.T) {
	brokers := []*route.Broker{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	// The slow broker group is overtaken once, before it is known to have messages.
	for _, c := range []struct {
		brokers    int
		slow, want string
	}{{3, "", "abcabc"}, {2, "b", "aaabab"}} {
		synctest.Test(t, func(t *testing.T) {
			poll := func(_ context.Context, b *route.Broker) (Batch, error) {
				if b.Name == c.slow {
					<-time.After(2 * headStart)
				}
				return Batch{&coordinator.Batch{}, b, new(overload.Reservation)}, nil
			}
			var rotation rotation
			got := ""
			for range c.want {
				batch, _ := rotation.firstBatch(t.Context(), rotation.next(brokers[:c.brokers]), poll)
				got += batch.From.Name
				<-time.After(pollTimeout)
			}
			if got != c.want {
				t.Errorf("the batches come from %s, want %s", got, c.want)
			}
		})
	}
}

func TestABrokerGroupThatHangsAfterASlowPollDelaysOthersOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := []*route.Broker{{Name: "hangs"}, {Name: "works"}}
		poll := func(_ context.Context, b *route.Broker) (Batch, error) {
			if b == brokers[0] {
				<-time.After(pollTimeout)
				return Batch{}, context.DeadlineExceeded
			}
			return Batch{&coordinator.Batch{}, b, new(overload.Reservation)}, nil
		}
		var rotation rotation
		rotation.notePoll(brokers[0], headStart, nil)
		for _, want := range []time.Duration{2 * headStart, headStart} {
			began := time.Now()
			if _, found := rotation.firstBatch(t.Context(), brokers, poll); !found || time.Since(began) != want {
				t.Errorf("found is %t after %v, want a batch after %v", found, time.Since(began), want)
			}
			<-time.After(pollTimeout)
		}
	})
}
