package core

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func TestAPushConsumerKeepsItsMessagesAsLongAsInRocketMQ(t *testing.T) {
	if r := (Terms{Renew: true}).request(); !r.Renew || r.MinConsumeTimeout != 3*time.Hour {
		t.Errorf("the request is %+v", r)
	}
}

func TestAReceiveAsksAllBrokerGroupsIfAllHaveLatelyFailed(t *testing.T) {
	inLiteWorld(t, 2, func(w *liteWorld) {
		r := &receive{c: w.core, topic: w.topic}
		w.broker.RecordReceiveFailure()
		if got := len(r.sources("")); got != 2 {
			t.Errorf("it asks %d of 2 broker groups that answer", got)
		}
		w.setAway(true)
		if got := len(r.sources("")); got != 1 {
			t.Errorf("it asks %d broker groups that are down, want 1 for the error", got)
		}
	})
}

// leavingConsumer has no messages. As a coordinator does, it ends the waits of a member when that has left.
type leavingConsumer struct {
	consume.Client
	left    chan struct{}
	rejoins atomic.Int32
}

func (c *leavingConsumer) Receive(_ context.Context, r coordinator.Request) (*coordinator.Batch, error) {
	left := c.left
	select {
	case <-left:
		c.rejoins.Add(1)
		left = nil
	default:
	}
	select {
	case <-left:
	case <-time.After(r.Wait):
	}
	return &coordinator.Batch{}, nil
}

func TestAnOpenReceiveBringsNoMemberBackThatHasLeft(t *testing.T) {
	inLiteWorld(t, 2, func(w *liteWorld) {
		consumer := &leavingConsumer{Client: w, left: make(chan struct{})}
		w.broker.Consumer = consumer
		time.AfterFunc(time.Second, func() {
			w.core.Dismiss("g", "c")
			close(consumer.left)
		})
		terms := Terms{Subscription: w.member.Subscription, ClientID: "c", Lite: w.member}
		r := &receive{c: w.core, terms: terms, request: terms.request(), topic: w.topic, began: time.Now()}
		r.memory = testMemory()
		_, err := w.core.waits.atAll(w.t.Context(), r, []*route.Broker{w.broker}, time.Now().Add(20*time.Second))
		if synctest.Wait(); !errors.Is(err, ErrNoMessage) || consumer.rejoins.Load() > 0 {
			t.Errorf("the member has joined %d times after it has left; the error: %v", consumer.rejoins.Load(), err)
		}
	})
}

func testMemory() *receiveMemory {
	share := overload.NewAnswers(1<<20, nil, nil).NewShare(nil, 0)
	return &receiveMemory{share: share, claimed: share.Reserve()}
}
