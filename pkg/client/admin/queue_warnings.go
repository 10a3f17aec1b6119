package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rights"
)

// warnOfOrder warns if a change of a topic has moved message groups to other queues while their earlier messages wait
// in a broker group.
func (c *Cluster) warnOfOrder(
	ctx context.Context, b *Broker, change Change[*config.Topic], lag []*config.Lag,
) []SettingsWarning {
	old, t := change.Before, change.After
	tables, err := b.Config()
	if err != nil || old == nil || queuesInUse(old) == queuesInUse(t) {
		return nil
	}
	unread, fifo := unreadByGroup(lag), config.Ordered(t)
	if !fifo {
		maps.DeleteFunc(unread, func(name string, _ int64) bool {
			g, _ := tables.Groups().Get(ctx, name)
			return !g.GetConsumeMessageOrderly()
		})
	}
	waiting := "unread by " + describeUnread(c.caller, unread)
	if len(unread) == 0 {
		queues, _ := storedQueues(ctx, b, t.GetName()) // Without them, the warning goes by the lag.
		if !fifo || len(lag) > 0 || storedMessages(queues[t.GetName()]) == 0 {
			return nil
		}
		waiting = "that no group has read yet"
	}
	message := fmt.Sprintf("FIFO order can break: message groups have moved to other queues, so new "+
		"messages can overtake those %s. To keep the order go back to %s, and change them when producers pause and "+
		"the lag is 0", waiting, human.Plural(int(queuesInUse(old)), "queue"))
	return []SettingsWarning{{Code: WarnOrderAtRisk, Message: message, Broker: b.Name}}
}

// unreadByGroup returns how many messages each consumer group is owed, if any.
func unreadByGroup(lag []*config.Lag) map[string]int64 {
	unread := map[string]int64{}
	for _, row := range lag {
		if n := owedMessages(row); n > 0 {
			unread[row.GetGroup()] += n
		}
	}
	return unread
}

// describeUnread names the first groups that the caller may see, with their unread messages.
func describeUnread(caller *authz.Caller, unread map[string]int64) string {
	return describeCounts(unread, "other group", func(g string) bool { return caller.May(authz.See, rights.Group(g)) })
}

// describeCounts lists the first visible names with their counts. It only says how many others there are.
func describeCounts(counts map[string]int64, other string, visible func(name string) bool) string {
	const most = 5
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if len(parts) < most && visible(name) {
			parts = append(parts, fmt.Sprintf("%s (%d)", name, counts[name]))
		}
	}
	if more := len(counts) - len(parts); more > 0 {
		parts = append(parts, human.Plural(more, other))
	}
	return strings.Join(parts, ", ")
}
