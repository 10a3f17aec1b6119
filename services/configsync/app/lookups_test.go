package app

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestConcurrentLookupsEachFindTheirOwnTopic(t *testing.T) {
	t.Parallel()
	master, _ := led(t)
	c, err := config.Dial(config.Options{
		Addresses: []string{master.cfg.Listen}, Timeout: testkit.Patience, TryTimeout: testkit.Patience,
	})
	testkit.Must(t, err)
	t.Cleanup(func() { c.Close() })
	queuesOf := map[string]int32{"missing": 0, strings.Repeat("long", 100): 0}
	for queues := int32(1); queues <= 4; queues++ {
		topic := &config.Topic{Name: fmt.Sprint("topic", queues), ReadQueues: queues, WriteQueues: queues}
		testkit.Must(t, errorOfCall(c.Topics().Create(t.Context(), topic, nil)))
		queuesOf[topic.GetName()] = queues
	}
	var all sync.WaitGroup
	for range 100 {
		for name, queues := range queuesOf {
			all.Go(func() {
				found, err := c.Topics().Lookup(t.Context(), name)
				if err != nil || found.Topic.GetWriteQueues() != queues || (found.Version != nil) != (queues > 0) || found.Copy {
					t.Errorf("the lookup of %.10s finds %+v, %v", name, found, err)
				}
			})
		}
		for _, invalid := range []string{"", "\xff"} {
			all.Go(func() {
				if found, err := c.Topics().Lookup(t.Context(), invalid); err == nil {
					t.Errorf("the lookup of %q finds %+v", invalid, found)
				}
			})
		}
	}
	all.Wait()
}
