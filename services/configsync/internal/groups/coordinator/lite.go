package coordinator

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/resend"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Package lite decides which member gets which lite topic. The files lite*.go connect it to calls, queues and
// snapshots. A lite topic is an ordered subscription to a light queue, but only while messages are in flight there.

var (
	errNoLiteGroup = errdefs.New(errdefs.FailedPrecondition, "NO_LITE_GROUP", "the group is not a lite group")
	errOtherParent = errdefs.New(errdefs.FailedPrecondition, "OTHER_PARENT_TOPIC", "the group is bound to another topic").
			WithRemedy("bind the consumer to that topic, or use another group")
)

// liteGroup serves a group that is bound to a parent topic. The group's lock guards it.
type liteGroup struct {
	waitQueue

	parent             string
	membership         *lite.Group
	resentIndex        *resend.LiteRetryIndex        // nil: the group has no resent dead letters
	memberWaiters      map[*lite.Member][]*leaseCall // the waiters by member, the oldest first
	lostTopicWatches   map[*lite.Member]lostTopicWatch
	appliedTables      [2]*table.Table // the tables from which the settings were taken
	nextLimitWarningAt int64           // the earliest time of the next warning about a limit

	seenChangeCount uint64 // the last value of membership.ChangeCount
	// lastChangeStamp is the stamp of the last snapshot that may lack a change for which calls wait; 0: there was none.
	lastChangeStamp int64
}

// isValidLiteReceipt reports whether a receipt is of an ordinary topic, or of the one queue that a lite topic has.
func isValidLiteReceipt(r *receipt.Receipt) bool {
	return !strings.HasPrefix(r.Topic, rocketmq.LiteQueuePrefix) ||
		r.Source == receipt.Original && r.QueueID == 0 && entry.ValidateConsumedTopic(r.Topic) == nil
}

// liteParentOf returns the topic that a group is bound to, or "" for an ordinary group.
func (s *session) liteParentOf(name string) string {
	if config := s.opts.Tables.Snapshot(entry.Groups).Group(name); config != nil {
		return config.Attributes[rocketmq.AttributeLiteParent]
	}
	return ""
}

// checkLiteBinding returns why a group cannot read the lite topics of a parent topic, or nil.
func (s *session) checkLiteBinding(name, parent string) error {
	switch bound := s.liteParentOf(name); {
	case bound == "":
		return errNoLiteGroup.With("group", name).
			WithRemedy("bind it: `tandemctl group update %s --create --lite-parent %s`", name, parent)
	case bound != parent:
		return errOtherParent.With("group", name).With("bound_topic", bound)
	case s.opts.Tables.Snapshot(entry.Topics).Topic(parent) == nil:
		return errNoTopic.With("topic", parent).
			WithRemedy("create it: `tandemctl topic create %s --type LITE`", parent)
	}
	return nil
}

// liteGroupOf returns the group's lite state if that is for this parent topic, and otherwise nil.
func (g *group) liteGroupOf(parent string) *liteGroup {
	if g.lite == nil || g.lite.parent != parent {
		return nil
	}
	return g.lite
}

// withLiteGroup calls f with a lite group, refreshed and locked. It binds the group to the parent topic if necessary.
func (s *session) withLiteGroup(name, parent string, f func(*liteGroup) error) error {
	if err := s.checkLiteBinding(name, parent); err != nil {
		return err
	}
	return s.withEnsuredGroup(name, func(g *group) error {
		if g.liteGroupOf(parent) == nil {
			if err := s.usage.subscriptions.take("subscriptions"); err != nil {
				return err
			}
			g.bindLite(parent, nil)
		}
		g.lite.usedAt = g.usedAt
		g.lite.applyTables()
		return f(g.lite)
	})
}

// bindLite gives the group an empty lite state, with the callers that a snapshot names. The quota of subscriptions
// counts it already. The state for an earlier parent topic ends.
func (g *group) bindLite(parent string, callers []uint64) {
	s := g.session
	if g.lite != nil {
		g.lite.close()
	}
	g.lite = &liteGroup{
		waitQueue: waitQueue{group: g, usedAt: s.now()}, parent: parent,
		memberWaiters: map[*lite.Member][]*leaseCall{}, lostTopicWatches: map[*lite.Member]lostTopicWatch{},
	}
	g.lite.membership = lite.NewGroup(lite.Options{
		GroupName: g.name, SnapshotOrigin: s.lite.inheritedSnapshot, TotalSubscriptions: &s.lite.subscriptionCount,
		NewIncarnationID: rand.Uint32,
		EverHadMessages:  func(name string) bool { return s.lite.bounds(parent, name).Max > 0 },
	})
	for _, id := range callers {
		g.lite.touchCaller(s.now(), id)
	}
	if s.takeover.afterCrash {
		g.lite.replayCallers.awaited = callers
	}
	s.saver.markDirty()
	s.lite.updateParent(parent, func(p *liteParent) { p.groups = append(slices.Clip(p.groups), g) })
}

// close ends the lite state. Members that still run subscribe again, as their tokens no longer count.
func (lg *liteGroup) close() {
	g := lg.group
	lg.applyTables()
	lg.wakeMatching(func(*leaseCall) bool { return true })
	lg.endWatches(func(*lite.Member, lostTopicWatch) bool { return true })
	lg.membership.Close()
	lg.recordSubDropped(lg.bindingSnapshotKey())
	g.lite = nil
	g.session.lite.updateParent(lg.parent, func(p *liteParent) {
		p.groups = slices.DeleteFunc(slices.Clone(p.groups), func(other *group) bool { return other == g })
	})
}

// applyTables applies the settings of the group and of the parent topic.
func (lg *liteGroup) applyTables() {
	s := lg.group.session
	topics, groups := s.opts.Tables.Snapshot(entry.Topics), s.opts.Tables.Snapshot(entry.Groups)
	if lg.appliedTables == [...]*table.Table{topics, groups} {
		return
	}
	lg.appliedTables = [...]*table.Table{topics, groups}
	lg.setConfig(groups)
	lg.setReadAccess(lg.parent, readableQueueCount(topics.Topic(lg.parent)))
	if err := s.checkLiteBinding(lg.group.name, lg.parent); err != nil {
		lg.consumeDeniedErr = err
	}
	if lg.membership.Configure(rocketmq.LiteGroupOf(lg.groupConfig.Attributes)) {
		lg.offerAllTopics()
	}
}

// sweep forgets silent members, and serves the calls that a limit has kept waiting.
func (lg *liteGroup) sweep(now int64) {
	if lg.group.session.checkLiteBinding(lg.group.name, lg.parent) != nil || lg.isIdleTooLong(now, 0) {
		lg.close()
		return
	}
	lg.applyTables()
	for m := range lg.memberWaiters {
		m.Touch(now)
	}
	lg.membership.ExpireMembersAndLosses(now)
	lg.endWatches(func(m *lite.Member, w lostTopicWatch) bool { return lg.membership.FindMember(w.clientID) != m })
	lg.saveIfChanged()
	lg.serveWaiters(now)
	for m := range lg.memberWaiters {
		lg.serveMember(now, m)
	}
	lg.sweepCallers(now)
}

// leave forgets a member that has left its group, and ends its calls.
func (lg *liteGroup) leave(id string, now int64) {
	if m := lg.membership.FindMember(id); m != nil {
		for len(lg.memberWaiters[m]) > 0 {
			lg.memberWaiters[m][0].wake()
		}
		lg.membership.Leave(m)
		lg.saveIfChanged()
		lg.serveWaiters(now)
	}
}

// offerAllTopics offers every lite topic that has messages. The leases then find out which of them have unread ones.
func (lg *liteGroup) offerAllTopics() {
	x := &lg.group.session.lite
	x.mu.RLock()
	defer x.mu.RUnlock()
	for name := range x.parents[lg.parent].topicBounds.All {
		lg.membership.OfferTopic(name)
	}
}
