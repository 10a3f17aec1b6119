package classic

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

const (
	// heartbeatTimeout is how long a client can take to send its next heartbeat. The Java client 4 and the Go client do
	// not send one when they connect anew.
	heartbeatTimeout = 35 * time.Second
	// membershipCost is the estimated memory of a membership, in bytes.
	membershipCost = 2 << 10
)

// groupRegistry has the consumer groups that have a client at this proxy. Its lock is taken before a connection's lock.
type groupRegistry struct {
	brokers []*Broker
	proxyID uint64 // the number by which the coordinators know this proxy

	mu               sync.Mutex // guards the following, with all groups and memberships
	byName           map[string]*group
	unreportedGroups map[*Broker]map[string]bool         // nil while the broker group has no stream
	memberRosters    map[*Broker]map[string]*groupRoster // by group, also for the groups without a client here
}

type group struct {
	name             string
	memberships      map[*conn]*membership
	coordinatorViews map[*Broker]*groupView
	queueLocks       map[lockedQueue]heldLock
	viewChanged      syncx.Broadcast // fires when a coordinator has sent a view
}

// groupView is a coordinator's latest list of the members of a consumer group.
type groupView struct {
	*configsyncv1.PullerView
	isStreamOpen           bool // the stream that brought the view is still open
	admitsClassicConsumers bool // in the last certain view, no gRPC consumers blocked the group
}

// membership is the state of one connection in one consumer group.
type membership struct {
	*group
	member              *member                        // nil: no heartbeat has named the group
	heartbeatSummary    *configsyncv1.PullerHeartbeats // sums up the member's heartbeats; never changed in place
	activeAt            time.Time                      // when the client last acted as a member on this connection
	suspended           bool                           // the member is not reported until it is active again
	unidentified        unidentifiedClient
	pullAwaitsFilter    bool      // a pull waits for a roster
	cursorsCachingState []*cursor // the cursors that cache the memberState
}

// unidentifiedClient describes a client that pulls or commits before a heartbeat on its connection has named the group.
type unidentifiedClient struct {
	heartbeatDeadline time.Time // by when the heartbeat is due
	firstOpaque       int32     // the number of the first such request
	mayBeMovedMember  bool      // the client may be a member that has come from another connection
}

func newGroupRegistry(brokers []*Broker) *groupRegistry {
	gs := &groupRegistry{
		brokers: brokers, proxyID: rand.Uint64() | 1, byName: map[string]*group{},
		unreportedGroups: map[*Broker]map[string]bool{}, memberRosters: map[*Broker]map[string]*groupRoster{},
	}
	for _, b := range brokers {
		gs.memberRosters[b] = map[string]*groupRoster{}
	}
	return gs
}

// ensureMembership returns a connection's membership in a group, and creates it if need be. It needs the lock.
func (gs *groupRegistry) ensureMembership(c *conn, name string) (*membership, error) {
	if p := c.memberships[name]; p != nil {
		return p, nil
	}
	if syncx.IsClosed(c.closed) {
		return nil, errConnClosed
	}
	if !c.tryChargeMemory(membershipCost) {
		return nil, errBusy
	}
	g := gs.byName[name]
	if g == nil {
		g = &group{name: name, memberships: map[*conn]*membership{}, coordinatorViews: map[*Broker]*groupView{}}
		gs.byName[name] = g
		gs.markUnreported(name)
		c.server.connectCoordinators()
	}
	if c.memberships == nil {
		c.memberships = map[string]*membership{}
	}
	p := &membership{group: g}
	c.memberships[name], g.memberships[c] = p, p
	return p, nil
}

// markUnreported schedules a report of a consumer group to all coordinators. It needs the lock.
func (gs *groupRegistry) markUnreported(name string) {
	for b, names := range gs.unreportedGroups {
		names[name] = true
		b.reportWakeup.Send()
	}
}

// applyHeartbeat replaces the members of a connection. It returns the groups that the client has joined and that commit
// offsets, and the groups that it has left. request is the number of the heartbeat.
func (gs *groupRegistry) applyHeartbeat(
	c *conn, request int32, members map[string]*member,
) (joined, left []string, _ error) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	growth := 0
	for name, m := range members {
		if _, err := gs.ensureMembership(c, name); err != nil {
			return nil, nil, err
		}
		growth += m.memorySize()
	}
	for _, p := range c.memberships {
		growth -= p.member.memorySize()
	}
	if !c.tryChargeMemory(growth) {
		return nil, nil, errBusy
	}
	now := time.Now()
	for name, p := range c.memberships {
		before, m := p.member, members[name]
		if m == nil && (before != nil || now.Before(p.unidentified.heartbeatDeadline)) {
			left = append(left, name)
		}
		if gs.setMember(p, m, request, now) || !c.hasRecentHeartbeat(now) {
			gs.markUnreported(name)
		}
		if before != nil || m == nil {
			continue
		}
		if !m.GetBroadcasting() {
			joined = append(joined, name)
		}
		// The Java client 5 now and then misses the first notice while it starts, and would wait for 20 s.
		time.AfterFunc(time.Second, func() { c.notifyRebalance(name) })
	}
	c.heartbeatAt = now
	c.wakePulls()
	return joined, left, nil
}

// setMember stores a heartbeat's member, or nil, and reports whether anything has changed. It needs the lock.
func (gs *groupRegistry) setMember(p *membership, m *member, request int32, now time.Time) bool {
	p.dropCachedState()
	before, earlier := p.member, p.heartbeatSummary
	p.member, p.unidentified = m, unidentifiedClient{}
	if m == nil {
		p.heartbeatSummary = nil
		return before != nil
	}
	gs.recordActivity(p, now)
	p.heartbeatSummary = gs.nextHeartbeatSummary(p, m, request)
	return before == nil || !proto.Equal(before.Puller, m.Puller) ||
		len(before.subscriptions) != len(m.subscriptions) ||
		earlier.GetVersion() != p.heartbeatSummary.GetVersion() ||
		earlier.GetOutdated() != p.heartbeatSummary.GetOutdated()
}

// hasRecentHeartbeat reports whether the client's heartbeats come on this connection. It needs groupRegistry.mu.
func (c *conn) hasRecentHeartbeat(now time.Time) bool {
	return now.Sub(c.heartbeatAt) < heartbeatTimeout
}

// notifyRebalance asks the client to rebalance the queues of a consumer group.
func (c *conn) notifyRebalance(group string) {
	c.pushRequest(membersChanged, map[string]string{"consumerGroup": group}, nil, nil)
}

// membersOnConn returns the members that use a connection, by group.
func (gs *groupRegistry) membersOnConn(c *conn) map[string]*member {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	found := map[string]*member{}
	for name, p := range c.memberships {
		if p.member != nil {
			found[name] = p.member
		}
	}
	return found
}

// connectionsOf returns the connections that use a consumer group, each with its member or nil.
func (gs *groupRegistry) connectionsOf(name string) map[*conn]*member {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	found := map[*conn]*member{}
	if g := gs.byName[name]; g != nil {
		for c, p := range g.memberships {
			found[c] = p.member
		}
	}
	return found
}

func (gs *groupRegistry) leave(c *conn, name string) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if p := c.memberships[name]; p != nil {
		c.tryChargeMemory(-membershipCost - p.member.memorySize())
		gs.removeMembership(c, p)
	}
}

func (gs *groupRegistry) removeConn(c *conn) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	for _, p := range c.memberships {
		gs.removeMembership(c, p)
	}
}

func (gs *groupRegistry) removeMembership(c *conn, p *membership) {
	p.dropCachedState()
	delete(c.memberships, p.name)
	delete(p.memberships, c)
	if len(p.memberships) == 0 {
		delete(gs.byName, p.name)
	}
	gs.markUnreported(p.name)
}

// memberState is what a request needs to know about its client's place in a consumer group.
type memberState struct {
	*group
	member             *member // is nil before the first heartbeat
	heartbeatSummary   *configsyncv1.PullerHeartbeats
	hasRecentHeartbeat bool
	blockedByGRPC      bool // gRPC consumers are using the group
	isNewcomer         bool // the client has sent no heartbeat yet, and matches no known member
	isSoleMember       bool
	subscription       *subscription // is set only in a cursor's cache, for the cursor's topic
}

// memberState returns the state of a request's client in a group. consumes says that the client acts as a member.
func (gs *groupRegistry) memberState(r *Request, name string, consumes bool) (memberState, error) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	p, err := gs.ensureMembership(r.conn, name)
	if err != nil {
		return memberState{}, err
	}
	hasHeartbeat := r.conn.hasRecentHeartbeat(r.startedAt)
	if consumes {
		gs.recordActivity(p, r.startedAt)
	}
	if consumes && p.member == nil && !hasHeartbeat && p.unidentified.heartbeatDeadline.IsZero() {
		gs.expectHeartbeat(p, r.Opaque)
	}
	excluded := p.isBlockedByGRPC() && (p.member == nil || !p.member.GetBroadcasting())
	alone := p.member != nil && p.isOnlyMember(p.member.GetClientId())
	newcomer := r.startedAt.Before(p.unidentified.heartbeatDeadline) && !p.unidentified.mayBeMovedMember
	st := memberState{p.group, p.member, p.heartbeatSummary, hasHeartbeat, excluded, newcomer, alone, nil}
	if consumes && hasHeartbeat && p.member != nil && r.pull != nil && r.pull.cursor != nil {
		p.cacheState(r.pull.cursor, st, r.startedAt)
	}
	return st, nil
}

// expectHeartbeat has a client reported as unidentified until its heartbeat is overdue. It needs the lock.
func (gs *groupRegistry) expectHeartbeat(p *membership, request int32) {
	name := p.name
	p.unidentified = unidentifiedClient{heartbeatDeadline: time.Now().Add(heartbeatTimeout), firstOpaque: request}
	gs.markIfMovedMember(p)
	gs.markUnreported(name)
	time.AfterFunc(heartbeatTimeout, func() {
		gs.mu.Lock()
		defer gs.mu.Unlock()
		if gs.byName[name] != nil {
			gs.markUnreported(name)
		}
	})
}

// isOnlyMember reports whether the coordinators know of no other member than this one.
func (g *group) isOnlyMember(id string) bool {
	for _, v := range g.coordinatorViews {
		if ids := v.GetClientIds(); len(ids) > 1 || len(ids) == 1 && ids[0] != id {
			return false
		}
	}
	return len(g.coordinatorViews) > 0
}

// isOnPortOf reports whether routes name the connection's port for a broker group. Clients connect to each port.
func (c *conn) isOnPortOf(b *Broker) bool {
	if c.brokerOfPort != nil {
		return c.brokerOfPort == b
	}
	_, hasPort := c.server.opts.PortByBroker[b.Name]
	return !hasPort
}

func (g *group) isBlockedByGRPC() bool {
	for _, v := range g.coordinatorViews {
		if v.GetExcluded() {
			return true
		}
	}
	return false
}

// memberIDs returns the ids of a group's members, and a channel that is closed when they may have changed. It returns
// none while the list may be incomplete, lacks the member that asks, or must not be used. All proxies ask the first
// broker group whose coordinator answers.
func (gs *groupRegistry) memberIDs(c *conn, name string) (ids []string, changed <-chan struct{}, _ error) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	p, err := gs.ensureMembership(c, name)
	if err != nil {
		return nil, nil, err
	}
	gs.recordActivity(p, time.Now())
	if p.isBlockedByGRPC() {
		return nil, nil, Refuse(NoPermission,
			"the group %s is consumed by gRPC clients; classic ones get messages when the last of these has left", name)
	}
	for _, b := range silentLast(gs.brokers) {
		if v := p.coordinatorViews[b]; v != nil && v.isStreamOpen && v.GetCertain() {
			if p.member == nil || slices.Contains(v.GetClientIds(), p.member.GetClientId()) {
				ids = v.GetClientIds()
			}
			break
		}
	}
	return ids, p.viewChanged.Next(), nil
}

// applyView takes a coordinator's view of a group, and returns the connections that an offset reset may affect.
func (gs *groupRegistry) applyView(b *Broker, news *configsyncv1.PullerView) (moved []*conn) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.byName[news.GetGroup()]
	if g == nil {
		return nil
	}
	before := cmp.Or(g.coordinatorViews[b], &groupView{})
	v := &groupView{PullerView: news, isStreamOpen: true, admitsClassicConsumers: before.admitsClassicConsumers}
	if news.GetCertain() {
		v.admitsClassicConsumers = !news.GetExcluded()
	}
	g.coordinatorViews[b] = v
	g.viewChanged.Fire()
	for c, p := range g.memberships {
		p.dropCachedState()
		if before.GetExcluded() != news.GetExcluded() {
			c.wakePulls()
		}
		if (p.member != nil || !p.unidentified.heartbeatDeadline.IsZero()) && news.GetCertain() {
			c.notifyRebalance(g.name)
		}
		if before.GetResetEpoch() != news.GetResetEpoch() {
			moved = append(moved, c)
		}
	}
	return moved
}
