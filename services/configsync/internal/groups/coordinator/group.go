package coordinator

import (
	"context"
	"runtime"
	"sync"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// These times are in milliseconds.
const (
	minute        = 60_000
	memberTimeout = 2 * minute
	// An unused subscription is dropped after idleTimeout, one with unfinished messages after abandonTimeout. The group
	// then goes on from its committed offsets.
	idleTimeout    = 10 * minute
	abandonTimeout = 8 * 24 * 60 * minute
)

// group is a consumer group.
type group struct {
	session              *session
	name                 string
	startOffsetLock      syncx.Lock // serializes the choice of start offsets, and the forwarding of retries
	awaitedMissingTopics []string   // the last topics that it asked for before they existed; startOffsetLock guards it

	mu                    sync.Mutex // guards the following, with all members and subscriptions
	members               map[string]*member
	subs                  map[string]*subscription
	waitersByCallID       map[uint64]*leaseCall
	peakSubCount          int        // the highest len(subs), for lite.ShrinkMap
	lite                  *liteGroup // nil: no member reads lite topics
	droppedTopics         []string   // the topics whose subscriptions were dropped since the last snapshot
	usedAt                int64
	hasSelfCommitterUntil int64 // until then, the group has a consumer that commits offsets itself
	isDropped             bool
	// Deliveries after the first, and messages that filters have dropped, since the session knows the group.
	redeliveryCount, filteredCount int64
}

type member struct {
	*inflight.Member
	address       string
	protocol      configsyncv1.MemberProtocol
	subscriptions []*configsyncv1.Subscription
	waitingCalls  int
	filters       map[string]*sharedFilter // by topic; nil: it has never named one
}

// ensureGroup returns a group, a new one if need be. The caller holds the session's lock.
func (s *session) ensureGroup(name string) *group {
	if s.groups[name] == nil {
		s.groups[name] = &group{
			session: s, name: name, startOffsetLock: syncx.NewLock(), subs: map[string]*subscription{}, usedAt: s.now(),
		}
	}
	return s.groups[name]
}

// touchMember records a call of a member.
func (g *group) touchMember(id string, now int64) (*member, error) {
	m := g.members[id]
	if m == nil {
		if err := g.session.usage.members.take("members"); err != nil {
			return nil, err
		}
		m = (&member{Member: &inflight.Member{ID: id}})
		if g.members == nil {
			g.members = map[string]*member{}
		}
		g.members[id] = m
	}
	m.SeenAt = now
	return m, nil
}

func (g *group) removeMember(m *member) {
	g.session.usage.members.Add(-1)
	m.keepFiltersOf(nil)
	delete(g.members, m.ID)
	if len(g.members) == 0 {
		g.members = nil // a map does not shrink
	}
}

func (g *group) hasMembersAndSelfCommitters(now int64) bool {
	return now < g.hasSelfCommitterUntil && len(g.members) > 0
}

// hasSharingMembers reports whether a group has members that share messages.
func (s *session) hasSharingMembers(name string) (has bool) {
	s.withGroup(name, func(g *group) { has = len(g.members) > 0 })
	return has
}

func (g *group) sweep(now int64, out *sweepResult) {
	for _, m := range g.members {
		if m.waitingCalls == 0 && now-m.SeenAt > memberTimeout {
			g.removeMember(m)
		}
	}
	if g.lite != nil {
		g.lite.sweep(now)
	}
	if len(g.members) > 0 {
		g.session.recordUse(g.name, true)
	}
	g.subs = lite.ShrinkMap(g.subs, &g.peakSubCount)
	now = g.sweepSubscriptions(now, out)
	if out.takesSnapshot {
		g.addToSnapshot(now, out)
	}
	if g.hasMembersAndSelfCommitters(now) {
		out.mixedGroups = append(out.mixedGroups, g.name)
	}
	unused := len(g.members)+len(g.subs)+len(g.droppedTopics) == 0 && g.lite == nil && !g.startOffsetLock.IsHeld()
	if g.isDropped = unused && now-g.usedAt > memberTimeout; g.isDropped {
		g.session.mu.Lock()
		defer g.session.mu.Unlock()
		delete(g.session.groups, g.name)
	}
}

// sweptAtOnce is how many subscriptions a sweep visits before it lets the calls of the group in.
const sweptAtOnce = 128

// sweepSubscriptions sweeps the subscriptions, and returns the time after that. It releases the group's lock in
// between, as a lite group may have thousands of them.
func (g *group) sweepSubscriptions(now int64, out *sweepResult) int64 {
	count := 0
	for _, sub := range g.subs {
		sub.sweep(now, out)
		if count++; count%sweptAtOnce == 0 {
			g.mu.Unlock()
			runtime.Gosched()
			g.mu.Lock()
			now = g.session.now()
		}
	}
	return now
}

// addToSnapshot adds to a snapshot what has changed in the group's subscriptions, or all of them.
func (g *group) addToSnapshot(now int64, out *sweepResult) {
	if !out.isFullSnapshot {
		for _, topic := range g.droppedTopics {
			out.subscriptionBytes = snapshot.AppendSubscriptionDrop(out.subscriptionBytes, g.name, topic)
		}
	}
	g.droppedTopics = nil
	for _, sub := range g.subs {
		sub.addToSnapshot(now, out)
	}
	if g.lite != nil {
		g.lite.addToSnapshot(now, out)
	}
}

// ObserveSelfCommit records that a consumer commits offsets of a group by itself.
func (c *Coordinator) ObserveSelfCommit(name string) {
	s := c.session.Load()
	if s == nil {
		return
	}
	s.recordUse(name, false)
	if s.classic.IsClassicGroup(name) { // while classic consumers are served, sharing members get nothing
		return
	}
	now := s.now()
	s.selfCommitters.record(name, now)
	s.withGroup(name, func(g *group) { g.hasSelfCommitterUntil = now + memberTimeout })
}

var errSharedGroup = errdefs.New(errdefs.FailedPrecondition, "GROUP_IS_SHARED",
	"gRPC consumers or shared Go consumers read the topic in this consumer group, or have left retries there").
	WithField("group").
	WithRemedy("use another consumer group; or stop those consumers, and drop their retries with `tandemctl offset reset`")

// CheckSelfCommit refuses a commit that would finish messages for sharing members: while they read the topic, and while
// they have left a retry before the offset.
func (c *Coordinator) CheckSelfCommit(commit table.Commit) (err error) {
	s := c.session.Load()
	if s == nil {
		return nil
	}
	s.withGroup(commit.Group, func(g *group) {
		sub, q := g.findQueue(commit.Topic, commit.QueueID)
		if q == nil {
			return
		}
		sub.applyTables()
		if commit.Offset > q.FirstUnfinished() && (sub.filters.hasMembers() || q.HasDeliveredBelow(commit.Offset)) {
			err = errSharedGroup.With("group", commit.Group).With("topic", commit.Topic)
		}
	})
	return err
}

// DropIdleSubscriptions drops the subscriptions of a group in which no member waits. They begin again at the committed
// offsets. It first waits for a running sweep, which may be about to commit where they stand.
func (c *Coordinator) DropIdleSubscriptions(ctx context.Context, name string) error {
	s := c.session.Load()
	if s == nil {
		return nil
	}
	return s.saver.commitLock.Do(ctx, func() error {
		s.withGroup(name, (*group).dropIdleSubscriptions)
		return nil
	})
}

func (g *group) dropIdleSubscriptions() {
	if g.lite != nil && g.lite.waiters.Len() == 0 {
		g.lite.close()
	}
	for _, sub := range g.subs {
		if sub.waiters.Len() == 0 {
			sub.drop()
		}
	}
}

// MixedGroups returns the groups that have both members and consumers that commit offsets by themselves, sorted.
func (c *Coordinator) MixedGroups() []string {
	if s := c.session.Load(); s != nil {
		return s.selfCommitters.mixedGroups()
	}
	return nil
}
