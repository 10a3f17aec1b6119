package groups

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

const (
	// heartbeatTimeout is how long a client can take to send its next heartbeat. The Java client 4 and the Go client do
	// not send one when they connect anew.
	heartbeatTimeout = 35 * time.Second
	// membershipCost is the estimated memory of a membership, in bytes.
	membershipCost = 2 << 10
)

type group struct {
	name             string
	memberships      map[*Conn]*membership
	coordinatorViews map[*brokers.Broker]*groupView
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
	member           *Member                        // nil: no heartbeat has named the group
	heartbeatSummary *configsyncv1.PullerHeartbeats // sums up the member's heartbeats; never changed in place
	activeAt         time.Time                      // when the client last acted as a member on this connection
	suspended        bool                           // the member is not reported until it is active again
	unidentified     unidentifiedClient
	pullAwaitsFilter bool          // a pull waits for a roster
	stateCaches      []*StateCache // the caches that hold the MemberState
}

// unidentifiedClient describes a client that pulls or commits before a heartbeat on its connection has named the group.
type unidentifiedClient struct {
	heartbeatDeadline time.Time // by when the heartbeat is due
	firstOpaque       int32     // the number of the first such request
	mayBeMovedMember  bool      // the client may be a member that has come from another connection
}

// ensureMembership returns a connection's membership in a group, and creates it if need be. It needs the lock.
func (s *Service) ensureMembership(c *Conn, name string) (*membership, error) {
	if p := c.memberships[name]; p != nil {
		return p, nil
	}
	if c.IsClosed() {
		return nil, requests.ErrConnClosed
	}
	if !c.TryChargeMemory(membershipCost) {
		return nil, transport.ErrBusy
	}
	g := s.byName[name]
	if g == nil {
		g = &group{name: name, memberships: map[*Conn]*membership{}, coordinatorViews: map[*brokers.Broker]*groupView{}}
		s.byName[name] = g
		s.markUnreported(name)
		s.env.Brokers.ConnectCoordinators()
	}
	if c.memberships == nil {
		c.memberships = map[string]*membership{}
	}
	p := &membership{group: g}
	c.memberships[name], g.memberships[c] = p, p
	return p, nil
}

// markUnreported schedules a report of a consumer group to all coordinators. It needs the lock.
func (s *Service) markUnreported(name string) {
	for b, names := range s.unreportedGroups {
		names[name] = true
		b.WakeReporter()
	}
}

// applyHeartbeat replaces the members of a connection. It returns the groups that the client has joined and that commit
// offsets, and the groups that it has left. request is the number of the heartbeat.
func (s *Service) applyHeartbeat(
	c *Conn, request int32, members map[string]*Member,
) (joined, left []string, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	growth := 0
	for name, m := range members {
		if _, err := s.ensureMembership(c, name); err != nil {
			return nil, nil, err
		}
		growth += m.memorySize()
	}
	for _, p := range c.memberships {
		growth -= p.member.memorySize()
	}
	if !c.TryChargeMemory(growth) {
		return nil, nil, transport.ErrBusy
	}
	now := time.Now()
	affectsPulls := !c.hasRecentHeartbeat(now)
	for name, p := range c.memberships {
		before, m := p.member, members[name]
		affectsPulls = affectsPulls || !before.pullsLike(m)
		if m == nil && (before != nil || now.Before(p.unidentified.heartbeatDeadline)) {
			left = append(left, name)
		}
		if s.setMember(p, m, request, now) || !c.hasRecentHeartbeat(now) {
			s.markUnreported(name)
		}
		if before != nil || m == nil {
			continue
		}
		if !m.GetBroadcasting() {
			joined = append(joined, name)
		}
		// The Java client 5 now and then misses the first notice while it starts, and would wait for 20 s.
		time.AfterFunc(time.Second, func() { c.NotifyRebalance(name) })
	}
	c.heartbeatAt = now
	if affectsPulls { // A Java consumer sends a heartbeat for each topic that it rebalances, and may have thousands.
		c.pulls.WakePulls()
	}
	return joined, left, nil
}

// setMember stores a heartbeat's member, or nil, and reports whether anything has changed. It needs the lock.
func (s *Service) setMember(p *membership, m *Member, request int32, now time.Time) bool {
	p.dropCachedState()
	before, earlier := p.member, p.heartbeatSummary
	p.member, p.unidentified = m, unidentifiedClient{}
	if m == nil {
		p.heartbeatSummary = nil
		return before != nil
	}
	s.recordActivity(p, now)
	p.heartbeatSummary = s.nextHeartbeatSummary(p, m, request)
	return before == nil || !proto.Equal(before.Puller, m.Puller) ||
		len(before.subscriptions) != len(m.subscriptions) ||
		earlier.GetVersion() != p.heartbeatSummary.GetVersion() ||
		earlier.GetOutdated() != p.heartbeatSummary.GetOutdated()
}

// hasRecentHeartbeat reports whether the client's heartbeats come on this connection. It needs Service.mu.
func (c *Conn) hasRecentHeartbeat(now time.Time) bool {
	return now.Sub(c.heartbeatAt) < heartbeatTimeout
}

// NotifyRebalance asks the client to rebalance the queues of a consumer group.
func (c *Conn) NotifyRebalance(group string) {
	c.Push(wire.MembersChanged, map[string]string{"consumerGroup": group}, nil)
}

// Members returns the members that use the connection, by group.
func (c *Conn) Members() map[string]*Member {
	c.service.mu.Lock()
	defer c.service.mu.Unlock()
	found := map[string]*Member{}
	for name, p := range c.memberships {
		if p.member != nil {
			found[name] = p.member
		}
	}
	return found
}

// ConnectionsOf returns the connections that use a consumer group, each with its member or nil.
func (s *Service) ConnectionsOf(name string) map[*Conn]*Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[*Conn]*Member{}
	if g := s.byName[name]; g != nil {
		for c, p := range g.memberships {
			found[c] = p.member
		}
	}
	return found
}

func (s *Service) leave(c *Conn, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := c.memberships[name]; p != nil {
		c.TryChargeMemory(-membershipCost - p.member.memorySize())
		s.removeMembership(c, p)
	}
}

func (s *Service) removeConn(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range c.memberships {
		s.removeMembership(c, p)
	}
}

func (s *Service) removeMembership(c *Conn, p *membership) {
	p.dropCachedState()
	delete(c.memberships, p.name)
	delete(p.memberships, c)
	if len(p.memberships) == 0 {
		delete(s.byName, p.name)
	}
	s.markUnreported(p.name)
}

// expectHeartbeat has a client reported as unidentified until its heartbeat is overdue. It needs the lock.
func (s *Service) expectHeartbeat(p *membership, request int32) {
	name := p.name
	p.unidentified = unidentifiedClient{heartbeatDeadline: time.Now().Add(heartbeatTimeout), firstOpaque: request}
	s.markIfMovedMember(p)
	s.markUnreported(name)
	time.AfterFunc(heartbeatTimeout, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.byName[name] != nil {
			s.markUnreported(name)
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
func (c *Conn) isOnPortOf(b *brokers.Broker) bool {
	if c.BrokerOfPort != nil {
		return c.BrokerOfPort == b
	}
	return !b.HasOwnPort()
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
func (s *Service) memberIDs(c *Conn, name string) (ids []string, changed <-chan struct{}, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, err := s.ensureMembership(c, name)
	if err != nil {
		return nil, nil, err
	}
	s.recordActivity(p, time.Now())
	if p.isBlockedByGRPC() {
		return nil, nil, wire.Refuse(wire.NoPermission,
			"the group %s is consumed by gRPC clients; classic ones get messages when the last of these has left", name)
	}
	for _, b := range brokers.SilentLast(s.brokers) {
		if v := p.coordinatorViews[b]; v != nil && v.isStreamOpen && v.GetCertain() {
			if p.member == nil || slices.Contains(v.GetClientIds(), p.member.GetClientId()) {
				ids = v.GetClientIds()
			}
			break
		}
	}
	return ids, p.viewChanged.Next(), nil
}

// ApplyView takes a coordinator's view of a group. After an offset reset, it has the group's positions checked again.
func (s *Service) ApplyView(b *brokers.Broker, news *configsyncv1.PullerView) {
	for _, c := range s.storeView(b, news) {
		c.pulls.InvalidatePositions(b, news.GetGroup())
	}
}

// storeView returns the connections that an offset reset may affect.
func (s *Service) storeView(b *brokers.Broker, news *configsyncv1.PullerView) (moved []*Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.byName[news.GetGroup()]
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
			c.pulls.WakePulls()
		}
		if (p.member != nil || !p.unidentified.heartbeatDeadline.IsZero()) && news.GetCertain() {
			c.NotifyRebalance(g.name)
		}
		if before.GetResetEpoch() != news.GetResetEpoch() {
			moved = append(moved, c)
		}
	}
	return moved
}
