package coordinator

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// A lite topic is an ordered subscription to a light queue, but only while messages are in flight there. An idle one is
// a name in three maps: the ends of its parent, the holders of its group, and the names of each member. A lite topic
// that may have something to give is put on the ready lists of its members, and a lease looks at nothing else.
//
// Each lite group has an anchor: a subscription without queues, whose topic is the prefix of its light queues. The
// anchor has the waiting calls, the callers and the settings.

const (
	// liteMemberTimeout is how long a member keeps its lite topics after its last call, milliseconds.
	liteMemberTimeout = 3 * minute
	// maxLiteSubscriptions bounds the pairs of member and lite topic in all groups.
	maxLiteSubscriptions = 1_000_000
)

var (
	errNoLiteGroup = errdefs.New(errdefs.FailedPrecondition, "NO_LITE_GROUP", "the group is not a lite group")
	errOtherParent = errdefs.New(errdefs.FailedPrecondition, "OTHER_PARENT_TOPIC", "the group is bound to another topic").
			WithRemedy("bind the consumer to that topic, or use another group")
)

// liteGroup is the members of a group with their lite topics. The group's lock guards it.
type liteGroup struct {
	g      *group
	anchor *subscription
	parent string
	terms  rocketmq.LiteGroup

	members shrinking[*liteMember]
	holders shrinking[[]*liteMember] // by lite topic; in an exclusive group only the first one is served
	// everyone has the ready list of a wildcard group. Its names are only the ones in that list.
	everyone liteMember
	offered  []*liteMember // the members that have got a ready lite topic since the last serve
	turn     int           // rotates the holders that an offer begins with

	warned int64 // no warning about a limit is logged before

	log liteLog
	// markedAt is the stamp of the last snapshot that may lack a member's liteChanging row; 0: there was no such row.
	markedAt int64
}

// liteMember is a member of a lite group.
type liteMember struct {
	id string
	// token has a random number for this record in its upper half, and counts the changes that the application has
	// asked for in its lower half. By that count a proxy sees changes that have come through another one.
	token   uint64
	isExact bool // it is from a coordinator's last snapshot, so a proxy need not repeat it
	seen    int64
	gaveUp  int64           // when it last gave a lite topic up; 0: not within liteQuietTime
	trusted uint64          // the only copy that knows all its removals, or anyCopy or noCopy
	names   shrinking[bool] // its lite topics; true while one is in ready
	ready   []string        // the oldest first; it may have names that the member has given up
	waiters []*waiter
	// lost says when other members have taken lite topics from it, and untold which of these no answer has named yet.
	lost     shrinking[int64]
	untold   []string
	attempts [8]uint64 // the attempt ids of its last answers
	searched bool      // for an attempt id from before this session
}

// splitLite is rocketmq.SplitLiteQueue that also takes the topic of an anchor, whose name is empty.
func splitLite(topic string) (parent, name string, isLite bool) {
	rest, isLite := strings.CutPrefix(topic, rocketmq.LiteQueuePrefix)
	if !isLite {
		return "", "", false
	}
	parent, name, isLite = strings.Cut(rest, "$")
	return parent, name, isLite && parent != ""
}

// isSoundLite reports whether a receipt is of an ordinary topic, or of the one queue that a lite topic has.
func isSoundLite(r *receipt.Receipt) bool {
	return !strings.HasPrefix(r.Topic, rocketmq.LiteQueuePrefix) ||
		r.Source == receipt.Original && r.QueueID == 0 && entry.ValidateConsumedTopic(r.Topic) == nil
}

// liteParentOf returns the topic that a group is bound to, or "" for an ordinary group.
func (s *session) liteParentOf(name string) string {
	if config := s.o.Tables.Snapshot(entry.Groups).Group(name); config != nil {
		return config.Attributes[rocketmq.AttributeLiteParent]
	}
	return ""
}

// checkBinding returns why a group cannot read the lite topics of a parent topic, or nil.
func (s *session) checkBinding(name, parent string) error {
	switch bound := s.liteParentOf(name); {
	case bound == "":
		return errNoLiteGroup.With("group", name).
			WithRemedy("bind it: `tandemctl group update %s --create --lite-parent %s`", name, parent)
	case bound != parent:
		return errOtherParent.With("group", name).With("bound_topic", bound)
	case s.o.Tables.Snapshot(entry.Topics).Topic(parent) == nil:
		return errNoTopic.With("topic", parent).
			WithRemedy("create it: `tandemctl topic create %s --type LITE`", parent)
	}
	return nil
}

// useLite calls f with the lite state of a group, refreshed and while the group is locked.
func (s *session) useLite(name, parent string, f func(*liteGroup) error) error {
	if err := s.checkBinding(name, parent); err != nil {
		return err
	}
	return s.useGroup(name, func(g *group) error {
		if g.liteOf(parent) == nil {
			if _, err := g.subscribe(snapshot.Subscription{Topic: rocketmq.LiteQueue(parent, "")}); err != nil {
				return err
			}
		}
		g.lite.anchor.used = g.used
		g.lite.anchor.refresh()
		return f(g.lite)
	})
}

// liteOf returns the group's lite state if that is for this parent topic, and otherwise nil.
func (g *group) liteOf(parent string) *liteGroup {
	if g.lite == nil || g.lite.parent != parent {
		return nil
	}
	return g.lite
}

// anchorAt makes a new subscription the group's anchor. The anchor of an earlier parent topic goes.
func (g *group) anchorAt(anchor *subscription) {
	if g.lite != nil {
		g.lite.anchor.drop()
	}
	g.lite = &liteGroup{g: g, anchor: anchor, parent: anchor.parent}
	g.s.saver.noteChange()
	g.s.changeParent(anchor.parent, func(p *liteParent) { p.groups = append(slices.Clip(p.groups), g) })
}

// close follows the end of the anchor. Members that still run subscribe again, as their tokens no longer count.
func (lg *liteGroup) close() {
	g := lg.g
	lg.anchor.refresh()
	lg.anchor.wakeAll(func(*waiter) bool { return true })
	for _, m := range lg.members.all {
		g.s.liteSubscriptions.Add(-int64(len(m.names.all)))
	}
	g.lite = nil
	g.s.changeParent(lg.parent, func(p *liteParent) {
		p.groups = slices.DeleteFunc(slices.Clone(p.groups), func(other *group) bool { return other == g })
	})
}

// configure takes the settings of the group and of the parent topic. It is the anchor's part of refresh.
func (lg *liteGroup) configure() {
	anchor := lg.anchor
	anchor.setRefusal(lg.parent, readQueues(lg.g.s.o.Tables.Snapshot(entry.Topics).Topic(lg.parent)))
	if err := lg.g.s.checkBinding(lg.g.name, lg.parent); err != nil {
		anchor.refusal = err
	}
	before := lg.terms
	lg.terms = rocketmq.LiteGroupOf(anchor.config.Attributes)
	if lg.terms.Wildcard != before.Wildcard || lg.terms.Exclusive != before.Exclusive {
		lg.everyone = liteMember{}
		lg.offerAll()
	}
}

// sweep forgets silent members, and serves the calls that a limit has kept waiting.
func (lg *liteGroup) sweep(now int64) {
	if lg.g.s.checkBinding(lg.g.name, lg.parent) != nil {
		lg.anchor.drop()
		return
	}
	lg.serve(now)
	for _, m := range lg.members.all {
		if len(m.waiters) == 0 && now-m.seen > liteMemberTimeout {
			lg.forget(m)
			continue
		}
		for name, at := range m.lost.all {
			if now-at > liteMemberTimeout {
				m.forgetLoss(name)
			}
		}
		if m.gaveUp > 0 && now-m.gaveUp > liteQuietTime {
			m.gaveUp, m.trusted = 0, anyCopy
			lg.note(m, snapshot.LiteQuiet, "")
		}
		lg.serveMember(now, m)
	}
}

// leave forgets a member that has left its group, and ends its calls.
func (lg *liteGroup) leave(id string, now int64) {
	if m := lg.members.all[id]; m != nil {
		for len(m.waiters) > 0 {
			m.waiters[0].wake()
		}
		lg.forget(m)
		lg.serve(now)
	}
}

// member returns a member, a new one if need be, and notes its call.
func (lg *liteGroup) member(id string, now int64) *liteMember {
	m := lg.members.all[id]
	if m == nil {
		m = &liteMember{id: id, token: uint64(rand.Uint32()|1) << 32}
		lg.members.put(id, m)
		if lg.g.s.lacksRemovals && now < liteQuietTime { // The copy of any proxy may lack the removals too.
			lg.markChanging(m, noCopy)
			m.gaveUp = now
		}
	}
	m.seen = now
	return m
}

// forget removes a member with its subscriptions.
func (lg *liteGroup) forget(m *liteMember) {
	for name := range m.names.all {
		lg.release(m, name)
	}
	lg.g.s.liteSubscriptions.Add(-int64(len(m.names.all)))
	lg.members.remove(m.id)
	lg.note(m, snapshot.LiteLeft, "")
}

// add subscribes a member to a lite topic. A further holder in an exclusive group waits for the earlier ones to go.
func (lg *liteGroup) add(m *liteMember, name string) {
	if _, has := m.names.all[name]; has {
		return
	}
	m.names.put(name, false)
	lg.holders.put(name, append(lg.holders.all[name], m))
	lg.g.s.liteSubscriptions.Add(1)
	lg.note(m, snapshot.LiteAdded, name)
	if lg.g.s.liteBounds(lg.parent, name).Max > 0 {
		lg.push(m, name)
	}
}

// remove unsubscribes a member from a lite topic. It keeps the messages that it holds, so that the order is kept too.
func (lg *liteGroup) remove(m *liteMember, name string) {
	if _, has := m.names.all[name]; !has {
		return
	}
	m.names.remove(name)
	lg.release(m, name)
	lg.g.s.liteSubscriptions.Add(-1)
	lg.noteRemoval(m, name)
	if len(m.ready) > 2*len(m.names.all) { // a member that never receives must not pile names up
		m.ready = nil
		for name, isReady := range m.names.all {
			if isReady {
				m.ready = append(m.ready, name)
			}
		}
	}
}

// release takes a member from the holders of a lite topic.
func (lg *liteGroup) release(m *liteMember, name string) {
	rest := slices.DeleteFunc(lg.holders.all[name], func(other *liteMember) bool { return other == m })
	if len(rest) == 0 {
		lg.holders.remove(name)
		return
	}
	lg.holders.put(name, rest)
	if lg.terms.Exclusive {
		lg.offer(name)
	}
}

// served returns the holders of a lite topic that get its messages.
func (lg *liteGroup) served(name string) []*liteMember {
	holders := lg.holders.all[name]
	if lg.terms.Exclusive && len(holders) > 0 {
		return holders[:1]
	}
	return holders
}

// gets reports whether a member gets the messages of a lite topic.
func (lg *liteGroup) gets(m *liteMember, name string) bool {
	_, has := m.names.all[name]
	return lg.terms.Wildcard || has && (!lg.terms.Exclusive || lg.holders.all[name][0] == m)
}

// offer puts a lite topic on the ready lists of its members. serve follows.
func (lg *liteGroup) offer(name string) {
	if lg.terms.Wildcard {
		lg.push(&lg.everyone, name)
		return
	}
	holders := lg.served(name)
	for i := range holders {
		lg.push(holders[(lg.turn+i)%len(holders)], name)
	}
	lg.turn++
}

// offerAll offers every lite topic that has messages. The leases then find out which of them have unread ones.
func (lg *liteGroup) offerAll() {
	s := lg.g.s
	s.mu.RLock()
	defer s.mu.RUnlock()
	for name := range s.parents[lg.parent].ends.all {
		lg.offer(name)
	}
}

func (lg *liteGroup) push(m *liteMember, name string) {
	if m.names.all[name] {
		return
	}
	m.names.put(name, true)
	m.ready = append(m.ready, name)
	if len(m.waiters) > 0 {
		lg.offered = append(lg.offered, m)
	}
}

// pop takes the first lite topic from a ready list.
func (lg *liteGroup) pop(m *liteMember) {
	name := m.ready[0]
	if m.ready[0], m.ready = "", m.ready[1:]; len(m.ready) == 0 {
		m.ready = nil
	}
	if m == &lg.everyone {
		m.names.remove(name)
	} else if m.names.all[name] {
		m.names.put(name, false)
	}
}
