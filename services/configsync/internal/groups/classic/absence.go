package classic

import (
	"maps"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// This file has the consumers that no proxy reports at the moment, and that may be on their way to another proxy.

// These times are in milliseconds.
const (
	// lingerTime is how long the consumers of a lost proxy stay. A client asks for its routes every 30 s, its first
	// question may go to the lost proxy, and its heartbeat follows the answer.
	lingerTime = 70_000
	// reconnectTimeout is how long a consumer whose connection has ended may consume on another one before its next
	// heartbeat.
	reconnectTimeout = 35_000
)

// lostProxyMember is a consumer of a lost proxy. It still counts as a member.
type lostProxyMember struct {
	*configsyncv1.Puller
	topicsAtProxy []*pulledTopic // the topics of all consumers at that proxy
	expiresAt     int64
	fromRoster    bool // the consumer comes from the member list of an earlier coordinator
}

// memberDeparture is the end of a membership. It is remembered for reconnectTimeout.
type memberDeparture struct {
	expiresAt       int64
	hasUnregistered bool // the client has said that it leaves; otherwise it may only have lost its connection
}

// keepLostProxyMember keeps a consumer in its group, unless a later connection of the same process is kept already.
func (g *group) keepLostProxyMember(l lostProxyMember) {
	if other, known := g.lostProxyMembers[l.GetClientId()]; !known || !hasReconnected(l.Puller, other.Puller) {
		g.lostProxyMembers[l.GetClientId()] = l
	}
}

// recordDeparture records that a client is no longer in the list of members.
func (g *group) recordDeparture(id string, now int64) {
	if _, known := g.departed[id]; !known && len(g.departed) < maxCount {
		g.departed[id] = memberDeparture{expiresAt: now + reconnectTimeout}
	}
}

// recordDepartures compares the members of a group with its last view.
func (g *group) recordDepartures(members map[string]*configsyncv1.Puller, now int64) {
	listed := map[string]bool{}
	for _, id := range g.memberView.GetClientIds() {
		if listed[id] = true; members[id] == nil {
			g.recordDeparture(id, now)
		}
	}
	// An unregistered client stays listed until all its proxies have reported.
	maps.DeleteFunc(g.departed, func(id string, d memberDeparture) bool {
		return members[id] != nil && (!d.hasUnregistered || !listed[id])
	})
}

// unregister records that a client has left a group on purpose.
func (ps *Registry) unregister(name, id string, now int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	g := ps.groups[name]
	if g == nil {
		return
	}
	if _, isGone := g.departed[id]; isGone || g.consumersByID()[id] != nil {
		g.departed[id] = memberDeparture{expiresAt: now + reconnectTimeout, hasUnregistered: true}
		delete(g.lostProxyMembers, id)
		ps.publishViewAndRoster(g, now)
	}
}

// knowsAllMembers reports whether every running consumer of a group must be in its list. A client that consumes before
// its heartbeat is then a listed member that has moved.
func (ps *Registry) knowsAllMembers(g *group, now int64) bool {
	return !g.expectsReconnect() && (g.hasInheritedRoster || ps.isFirstCoordinator || now >= lingerTime)
}

// expectsReconnect reports whether a member has lost its connection, and may consume on a new one without being listed.
func (g *group) expectsReconnect() bool {
	for _, d := range g.departed {
		if !d.hasUnregistered {
			return true
		}
	}
	return false
}

// expireAbsentMembers forgets the consumers that have not returned, and reports whether the members may have changed.
func (g *group) expireAbsentMembers(now int64) bool {
	lingered := len(g.lostProxyMembers)
	maps.DeleteFunc(g.lostProxyMembers, func(_ string, l lostProxyMember) bool { return now >= l.expiresAt })
	maps.DeleteFunc(g.departed, func(_ string, d memberDeparture) bool { return now >= d.expiresAt })
	return len(g.lostProxyMembers) < lingered
}
