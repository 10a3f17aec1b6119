package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// withPriorities makes T a topic with four priorities, and G a group that starts at the first message.
func (r *rig) withPriorities(factor string) {
	r.setTopic(func(c *entry.TopicConfig) {
		c.ReadQueues, c.WriteQueues = 4, 4
		c.Attributes = map[string]string{rocketmq.AttributeType: rocketmq.TypePriority}
	})
	r.setGroup(func(c *entry.GroupConfig) {
		c.Attributes = map[string]string{"consume.from": "earliest", rocketmq.AttributePriorityFactor: factor}
	})
}

// expectPlaces leases a batch, whose messages are written as queue:offset.
func (r *rig) expectPlaces(want string) []message {
	r.t.Helper()
	all := r.lease(&request{MaxMessages: int32(len(strings.Fields(want))), Invisible: seconds(3600)})
	var got []string
	for _, m := range all {
		got = append(got, fmt.Sprint(m.QueueID, ":", m.QueueOffset))
	}
	r.check(strings.Join(got, " ") == want, "leased %v, want %s", got, want)
	r.settle(sent, 0, all...)
	return all
}

func TestUrgentMessagesAndTheirRetriesPassTheBacklog(t *testing.T) {
	simulate(t, func(r *rig) {
		r.withPriorities("100")
		r.put("T", 0, 100)
		r.put("T", 1, 1)
		r.put("T", 3, 2)
		failed := r.expectPlaces("3:0 3:1 1:0 0:0")[0]
		r.put("T", 2, 1)
		r.expectPlaces("2:0 0:1")

		r.settle(later, time.Second, failed)
		pass(2 * time.Second)
		failed = r.expectPlaces("3:0 0:2")[0]

		to, err := r.c.PrepareCopy(r.ctx(), &configsyncv1.PrepareCopyRequest{Handle: failed.handle, Retry: true})
		r.must(err)
		retries := r.tables.Snapshot(entry.Topics).Topic(to.GetTopic())
		r.check(to.GetKeepsQueue() && retries.ReadQueues == 4 && retries.WriteQueues == 4, "%v, in %+v", to, retries)
		r.put(to.GetTopic(), 2, 1)
		r.put("T", 1, 1)
		r.put("T", 3, 1)
		moved := r.expectPlaces("3:2 2:0 1:1 0:3")[1]
		r.check(moved.Source == receipt.Retry, "the second message is %+v", moved.Receipt)
	})
}

func TestTheFactorLetsLowPrioritiesThrough(t *testing.T) {
	// Half of the leases that take turns go to each queue. The bounds lie more than eight deviations from the mean.
	for factor, bounds := range map[string][2]int{"100": {0, 0}, "50": {150, 350}, "0": {500, 500}} {
		simulate(t, func(r *rig) {
			r.withPriorities(factor)
			r.put("T", 0, 1000)
			r.put("T", 3, 1000)
			low := 0
			for range 1000 {
				if r.lease(&request{MaxMessages: 1})[0].QueueID == 0 {
					low++
				}
			}
			r.check(bounds[0] <= low && low <= bounds[1], "factor %s: %d of 1,000 have the low priority", factor, low)
		})
	}
}
