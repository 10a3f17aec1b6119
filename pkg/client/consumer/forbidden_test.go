package consumer_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/consumer"
)

func TestAGroupGetsNothingOfAForbiddenTopic(t *testing.T) {
	r := newRig(t, 1)
	r.put(0, 10)
	c, err := config.Dial(config.Options{Addresses: r.configs.Addrs()})
	if err != nil {
		t.Fatal(err)
	}
	forbid := func(topic string) {
		t.Helper()
		g := &config.Group{Name: "g", ForbiddenTopics: []string{topic}}
		if _, err := c.Groups().Update(t.Context(), g, []string{"forbidden_topics"}, true, config.Condition{}); err != nil {
			t.Fatal(err)
		}
	}
	var reported atomic.Int64
	forbid("t")
	stop, _ := r.start(consumer.Options{OnRetry: func(err error, _ time.Duration) {
		if errors.Is(err, consumer.ErrGroupDisabled) {
			reported.Add(1)
			r.note()
		}
	}})
	r.await(func(map[int32][]int64) bool { return reported.Load() >= 3 })
	r.wantSeen(map[int32][]int64{})
	forbid("another")
	r.awaitCount(0, 10)
	if err := errors.Join(stop(), c.Close()); err != nil {
		t.Error(err)
	}
}
