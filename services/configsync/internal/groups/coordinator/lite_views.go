package coordinator

import (
	"maps"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// This file shows operators the lite topics of a group. Nothing in it changes what a member gets.

// maxListedLite bounds the names of lite topics in the description of a member.
const maxListedLite = 10_000

// viewLiteGroup calls f with a group locked, if that group reads the lite topics of a parent.
func (c *Coordinator) viewLiteGroup(name, parent string, f func(*liteGroup)) {
	if s := c.session.Load(); s != nil {
		s.withGroup(name, func(g *group) {
			if lg := g.liteGroupOf(parent); lg != nil {
				f(lg)
			}
		})
	}
}

// LiteSubscriptions returns the lite topics of a parent that the members of a group have subscribed to, in any order.
func (c *Coordinator) LiteSubscriptions(group, parent string) (names []string) {
	c.viewLiteGroup(group, parent, func(lg *liteGroup) {
		names = slices.Collect(lg.membership.SubscribedTopics())
	})
	return names
}

// LiteTopicsInUse returns the lite topics of a parent in which a group may have progress that no offset shows yet.
func (c *Coordinator) LiteTopicsInUse(group, parent string) map[string]bool {
	names := map[string]bool{}
	c.viewLiteGroup(group, parent, func(lg *liteGroup) {
		for topic := range lg.group.subs {
			if of, name, isLite := rocketmq.SplitLiteQueue(topic); isLite && of == parent {
				names[name] = true
			}
		}
	})
	return names
}

// DescribeLite adds to each of these lite topics its subscribers in a group, and what is in flight there.
func (c *Coordinator) DescribeLite(group, parent string, topics []*configsyncv1.LiteTopicLag) {
	c.viewLiteGroup(group, parent, func(lg *liteGroup) {
		now := lg.group.session.now()
		for _, t := range topics {
			t.Subscribers = int32(lg.membership.ReaderCount(t.GetName()))
			sub, q := lg.group.findQueue(rocketmq.LiteQueue(parent, t.GetName()), 0)
			if q == nil {
				continue
			}
			sub.applyTables()
			d, sum := q.fillProgress(now, &configsyncv1.GroupQueue{}), q.Summarize(now, map[string]int32{})
			t.Offset = max(t.GetOffset(), q.FirstUnfinished())
			t.Oldest, t.Stalled, t.InFlight = d.GetOldest(), d.GetStalled(), sum.InvisibleCount+sum.DueCount
		}
	})
}

// mayShowLiteTo reports whether a group has lite topics that the caller may see.
func (g *group) mayShowLiteTo(who *authz.Caller) bool {
	return g.lite != nil && (who.MayWatch() || who.SeesIn(g.name, g.lite.parent))
}

// requestedMemberIDs returns the ids of the members that the request for a description asks for, sorted.
func (g *group) requestedMemberIDs(req *configsyncv1.DescribeGroupRequest, withLite bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.members)), func(id string) bool {
		switch {
		case req.GetClientId() != "" && id != req.GetClientId():
			return true
		case req.GetLiteTopic() == "":
			return false
		}
		return !withLite || !g.lite.membership.DeliversTo(g.lite.membership.FindMember(id), req.GetLiteTopic())
	})
}

// describeMember adds the number of a member's lite topics to its description, and their names if they are asked for.
func (lg *liteGroup) describeMember(d *configsyncv1.GroupMember, withNames bool) {
	m := lg.membership.FindMember(d.GetClientId())
	if m == nil {
		return
	}
	d.LiteTopicCount = int32(m.TopicCount())
	if withNames {
		d.LiteTopics = slices.Sorted(m.TopicNames())[:min(m.TopicCount(), maxListedLite)]
	}
}
