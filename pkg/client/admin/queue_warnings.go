package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rights"
)

// warnOfQueues warns if a change of a topic hides unread messages in a broker group, or can break their order.
func (c *Cluster) warnOfQueues(
	ctx context.Context, b *Broker, change Change[*config.Topic], lag []*config.Lag,
) []SettingsWarning {
	v, t := topicAdvisor{broker: b.Name, caller: c.caller, old: change.Before}, change.After
	queues, _ := storedQueues(ctx, b, t.GetName()) // Without them, the warnings go by the lag.
	unread := newUnreadQueues(lag, queues[t.GetName()])
	v.adviseHidden(t, unread)
	if tables, err := b.Config(); err == nil && v.old != nil && queuesInUse(v.old) != queuesInUse(t) {
		v.adviseOrder(ctx, tables, t, unread)
	}
	return v.warnings
}

// topicAdvisor says what a change of a topic in one broker group does that one may not expect.
type topicAdvisor struct {
	broker   string
	caller   *authz.Caller
	warnings []SettingsWarning
	old      *config.Topic // nil: the topic is new
}

func (v *topicAdvisor) advise(code, message string) {
	v.warnings = append(v.warnings, SettingsWarning{Code: code, Message: message, Broker: v.broker})
}

// adviseHidden names the queues beyond the read queues that hold messages which a group has not read.
func (v *topicAdvisor) adviseHidden(t *config.Topic, b unreadQueues) {
	var hidden []string
	last := int32(0)
	for _, q := range slices.Sorted(maps.Keys(b.queues)) {
		if q >= t.GetReadQueues() {
			hidden, last = append(hidden, strconv.Itoa(int(q))), q
		}
	}
	if len(hidden) == 0 {
		return
	}
	v.advise(WarnMessagesHidden, fmt.Sprintf("the storage has messages in queue %s, which cannot be read now: "+
		"`tandemctl topic update %s --read-queues %d` shows them", strings.Join(hidden, ", "), t.GetName(), last+1))
	if groups := b.behind(t.GetReadQueues()); len(groups) > 0 {
		v.advise(WarnMessagesHidden, "they are unread by "+b.describe(v.caller, groups, t.GetReadQueues()))
	}
}

// adviseOrder warns that message groups have moved to other queues while their earlier messages wait.
func (v *topicAdvisor) adviseOrder(ctx context.Context, c *config.Client, t *config.Topic, b unreadQueues) {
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
		waiting = "unread by " + b.describe(v.caller, groups, 0)
	} else if !fifo || len(b.queues) == 0 {
		return
	}
	v.advise(WarnOrderAtRisk, fmt.Sprintf("FIFO order can break: message groups have moved to other queues, so new "+
		"messages can overtake those %s. To keep the order go back to %s, and change them when producers pause and "+
		"the lag is 0", waiting, human.Plural(int(queuesInUse(v.old)), "queue")))
}

// unreadQueues is where the unread messages of a topic lie in one broker group.
type unreadQueues struct {
	queues map[int32]bool           // They have lag, or any message while no consumer group reads the topic.
	lag    map[string][]*config.Lag // by consumer group
}

func newUnreadQueues(lag []*config.Lag, stored []*client.Queue) unreadQueues {
	b := unreadQueues{queues: map[int32]bool{}, lag: map[string][]*config.Lag{}}
	for _, row := range lag {
		if owedMessages(row) > 0 {
			b.queues[row.GetQueueId()], b.lag[row.GetGroup()] = true, append(b.lag[row.GetGroup()], row)
		}
	}
	for _, q := range stored {
		if len(lag) == 0 && q.GetMaxQueueOffset() > client.Oldest(q) {
			b.queues[q.GetQueueId()] = true
		}
	}
	return b
}

// unread returns what a group is owed in the queues from first on. Lite topics count with the first queue.
func (b unreadQueues) unread(group string, first int32) (n int64) {
	for _, row := range b.lag[group] {
		if max(row.GetQueueId(), 0) >= first {
			n += owedMessages(row)
		}
	}
	return n
}

// behind returns the groups that have unread messages in the queues from first on, by name.
func (b unreadQueues) behind(first int32) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.lag)), func(g string) bool { return b.unread(g, first) == 0 })
}

// describe names the first of these groups that the caller may see, with their unread messages.
func (b unreadQueues) describe(caller *authz.Caller, groups []string, first int32) string {
	const most = 5
	var parts []string
	for _, g := range groups {
		if len(parts) < most && caller.May(authz.See, rights.Group(g)) {
			parts = append(parts, fmt.Sprintf("%s (%d)", g, b.unread(g, first)))
		}
	}
	if more := len(groups) - len(parts); more > 0 {
		parts = append(parts, human.Plural(more, "other group"))
	}
	return strings.Join(parts, ", ")
}
