package operation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
)

// AdviseOnQueues calls advise where a change of a topic has hidden unread messages, or can break their order. It goes
// by the broker groups that answer. Commands stand in back quotes.
func AdviseOnQueues(
	ctx context.Context, c *admin.Cluster, changes []admin.In[admin.Change[*config.Topic]], advise func(string),
) {
	for _, change := range changes {
		v := topicAdvisor{advise: advise, old: change.Value.Before}
		if c.Clustered() {
			v.advise = func(text string) { advise(change.Broker + ": " + text) }
		}
		if b, err := c.Broker(change.Broker); err == nil {
			if tables, err := b.Config(); err == nil {
				v.changed(ctx, tables, change.Value.After)
			}
		}
	}
}

// topicAdvisor says what a change of a topic in one broker group does that one may not expect.
type topicAdvisor struct {
	advise func(string)
	old    *config.Topic // nil: the topic is new
}

func (v *topicAdvisor) changed(ctx context.Context, c *config.Client, t *config.Topic) {
	b := backlogOf(ctx, c, t.GetName())
	v.adviseHidden(t, b)
	if v.old != nil && queuesInUse(v.old) != queuesInUse(t) {
		v.adviseOrder(ctx, c, t, b)
	}
}

func queuesInUse(t *config.Topic) int32 { return min(t.GetReadQueues(), t.GetWriteQueues()) }

// adviseHidden names the queues beyond the read queues that hold messages which a group has not read.
func (v *topicAdvisor) adviseHidden(t *config.Topic, b backlog) {
	var hidden []string
	last := int32(0)
	for _, q := range slices.Sorted(maps.Keys(b.ends)) {
		if q >= t.GetReadQueues() && b.waitsIn(q) {
			hidden, last = append(hidden, strconv.Itoa(int(q))), q
		}
	}
	if len(hidden) == 0 {
		return
	}
	v.advise(fmt.Sprintf("the storage has messages in queue %s, which cannot be read now: "+
		"`tandemctl topic update %s --read-queues %d` shows them", strings.Join(hidden, ", "), t.GetName(), last+1))
	if groups := b.behind(t.GetReadQueues()); len(groups) > 0 {
		v.advise("they are unread by " + b.describe(groups, t.GetReadQueues()))
	}
}

// adviseOrder warns that message groups have moved to other queues while their earlier messages wait.
func (v *topicAdvisor) adviseOrder(ctx context.Context, c *config.Client, t *config.Topic, b backlog) {
	groups := b.behind(0)
	fifo := config.Ordered(t)
	if !fifo {
		groups = slices.DeleteFunc(groups, func(name string) bool {
			g, _ := c.Groups().Get(ctx, name)
			return !g.GetConsumeMessageOrderly()
		})
	}
	waiting := "that no group has read yet"
	if len(groups) > 0 {
		waiting = "unread by " + b.describe(groups, 0)
	} else if !fifo || !slices.ContainsFunc(slices.Collect(maps.Keys(b.ends)), b.waitsIn) {
		return
	}
	v.advise(fmt.Sprintf("FIFO order can break: message groups have moved to other queues, so new messages can "+
		"overtake those %s. To keep the order go back to %s, and change them when producers pause and the lag is 0",
		waiting, human.Plural(int(queuesInUse(v.old)), "queue")))
}

// backlog is how far the groups of a topic have read its queues.
type backlog struct {
	ends    map[int32]int64            // by queue; empty without a storage
	offsets map[string]map[int32]int64 // by group and queue
	lite    map[string]int64           // the lag of lite groups, which read no queue of the topic
}

func backlogOf(ctx context.Context, c *config.Client, topic string) backlog {
	b := backlog{ends: map[int32]int64{}, offsets: map[string]map[int32]int64{}, lite: map[string]int64{}}
	// The ends of all queues that the storage has are what a group without offsets would be reset to.
	ends, _ := c.Offsets().Reset(ctx, &config.ResetRequest{
		Group: "tandemctl", Topic: topic, To: &configsyncv1.ResetRequest_Latest{Latest: true}, DryRun: true,
	})
	for _, q := range ends {
		b.ends[q.GetQueueId()] = q.GetNewOffset()
	}
	err := c.Offsets().Lag(ctx, "", topic, func(l *config.Lag) error {
		if l.GetTopic() != topic { // it was asked for as a prefix
			return nil
		}
		if l.GetLite() != nil {
			b.offsets[l.GetGroup()], b.lite[l.GetGroup()] = b.ends, max(l.GetLag(), 0)
			return nil
		}
		if b.offsets[l.GetGroup()] == nil {
			b.offsets[l.GetGroup()] = map[int32]int64{}
		}
		b.offsets[l.GetGroup()][l.GetQueueId()] = l.GetOffset()
		return nil
	})
	if err != nil {
		clear(b.offsets) // every message counts as unread
	}
	return b
}

// waitsIn reports whether a queue has messages that some group has not read, or any while there is no group.
func (b backlog) waitsIn(queue int32) bool {
	for _, offsets := range b.offsets {
		if offsets[queue] < b.ends[queue] {
			return true
		}
	}
	return len(b.offsets) == 0 && b.ends[queue] > 0
}

// unread counts the messages after a group's offsets, in the queues from first on.
func (b backlog) unread(group string, first int32) (n int64) {
	if first == 0 {
		n = b.lite[group]
	}
	for queue, end := range b.ends {
		if queue >= first {
			n += max(end-max(b.offsets[group][queue], 0), 0)
		}
	}
	return n
}

// behind returns the groups that have unread messages in the queues from first on, by name.
func (b backlog) behind(first int32) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.offsets)), func(g string) bool { return b.unread(g, first) == 0 })
}

// describe names the first of these groups, with their unread messages.
func (b backlog) describe(groups []string, first int32) string {
	const most = 5
	var parts []string
	for _, g := range groups[:min(len(groups), most)] {
		parts = append(parts, fmt.Sprintf("%s (%d)", g, b.unread(g, first)))
	}
	if more := len(groups) - most; more > 0 {
		parts = append(parts, human.Plural(more, "other group"))
	}
	return strings.Join(parts, ", ")
}
