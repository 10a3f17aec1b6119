package classic

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

const (
	// heartbeatTime is how long a client can take to send its next heartbeat. The Java client 4 and the Go client do
	// not send one when they connect anew.
	heartbeatTime = 35 * time.Second
	// lockTime is the coordinator's.
	lockTime = time.Minute
	// presenceCost is the memory of a connection's place in a group, bytes.
	presenceCost = 2 << 10
	// maxDetailed bounds the members of a report that have their subscriptions in it.
	maxDetailed = 100
)

// groups are the consumer groups that have a client at this proxy. Its lock is taken before a connection's lock.
type groups struct {
	brokers []*broker

	mu    sync.Mutex // guards the following, with all groups and presences
	all   map[string]*group
	dirty map[*broker]map[string]bool // the groups to report; nil while the broker group has no stream
}

type group struct {
	name      string
	presences map[*conn]*presence
	views     map[*broker]*view
	locks     map[lockedQueue]heldLock
	changed   signal // a view has come
}

// view is the last that a coordinator has sent.
type view struct {
	*configsyncv1.PullerView
	current bool // its stream is still open
	served  bool // of the last view that was certain
}

// presence is what a connection has to do with a group.
type presence struct {
	*group
	member *member // nil: no heartbeat has named the group
	// unnamedUntil is set by a pull or a commit before the connection's first heartbeat: the client may be a member
	// that has come from another proxy.
	unnamedUntil time.Time
}

type lockedQueue struct {
	broker *broker
	queue
}

// heldLock is remembered for the next coordinator.
type heldLock struct {
	owner, address string
	at             time.Time
}

func newGroups(brokers []*broker) *groups {
	return &groups{brokers: brokers, all: map[string]*group{}, dirty: map[*broker]map[string]bool{}}
}

// enter returns the presence of a connection in a group, a new one if need be. It needs the lock.
func (gs *groups) enter(c *conn, name string) (*presence, error) {
	if p := c.presences[name]; p != nil {
		return p, nil
	}
	if isClosed(c.closed) {
		return nil, errGone
	}
	if !c.take(presenceCost) {
		return nil, errBusy
	}
	g := gs.all[name]
	if g == nil {
		g = &group{name: name, presences: map[*conn]*presence{}, views: map[*broker]*view{}}
		gs.all[name] = g
		gs.touch(name)
		c.s.useCoordinators()
	}
	if c.presences == nil {
		c.presences = map[string]*presence{}
	}
	p := &presence{group: g}
	c.presences[name], g.presences[c] = p, p
	return p, nil
}

// touch has a group reported to all coordinators. It needs the lock.
func (gs *groups) touch(name string) {
	for b, names := range gs.dirty {
		names[name] = true
		nudge(b.reports)
	}
}

// heartbeat replaces the members of a connection, and returns the groups that it has joined and that commit offsets.
func (gs *groups) heartbeat(c *conn, members map[string]*member) (joined []string, _ error) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	growth := 0
	for name, m := range members {
		if _, err := gs.enter(c, name); err != nil {
			return nil, err
		}
		growth += m.size()
	}
	for _, p := range c.presences {
		growth -= p.member.size()
	}
	if !c.take(growth) {
		return nil, errBusy
	}
	for name, p := range c.presences {
		before, m := p.member, members[name]
		if (before == nil) != (m == nil) || m != nil && !proto.Equal(before.Puller, m.Puller) || !c.introduced {
			gs.touch(name)
		}
		p.member, p.unnamedUntil = m, (time.Time{})
		if before != nil || m == nil {
			continue
		}
		if !m.GetBroadcasting() {
			joined = append(joined, name)
		}
		// The Java client 5 now and then misses the first notice while it starts, and would wait for 20 s.
		time.AfterFunc(time.Second, func() { c.notify(name) })
	}
	c.introduced = true
	c.wake()
	return joined, nil
}

// notify has the client divide the queues of a group anew.
func (c *conn) notify(group string) {
	c.push(membersChanged, map[string]string{"consumerGroup": group}, nil, nil)
}

// membersAt returns the members that use a connection, by group.
func (gs *groups) membersAt(c *conn) map[string]*member {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	found := map[string]*member{}
	for name, p := range c.presences {
		if p.member != nil {
			found[name] = p.member
		}
	}
	return found
}

func (gs *groups) leave(c *conn, name string) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if p := c.presences[name]; p != nil {
		c.take(-presenceCost - p.member.size())
		gs.remove(c, p)
	}
}

func (gs *groups) closed(c *conn) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	for _, p := range c.presences {
		gs.remove(c, p)
	}
}

func (gs *groups) remove(c *conn, p *presence) {
	delete(c.presences, p.name)
	delete(p.presences, c)
	if len(p.presences) == 0 {
		delete(gs.all, p.name)
	}
	gs.touch(p.name)
}

// standing is what a request needs to know of its sender.
type standing struct {
	*group
	member     *member // may be nil
	introduced bool
	excluded   bool // sharing members have the group
	alone      bool // it is the only member
}

// standing returns a connection's standing in a group. consumes says that the client acts as a member.
func (gs *groups) standing(c *conn, name string, consumes bool) (standing, error) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	p, err := gs.enter(c, name)
	if err != nil {
		return standing{}, err
	}
	if consumes && !c.introduced && p.unnamedUntil.IsZero() {
		p.unnamedUntil = time.Now().Add(heartbeatTime)
		gs.touch(name)
		time.AfterFunc(heartbeatTime, func() {
			gs.mu.Lock()
			defer gs.mu.Unlock()
			if gs.all[name] != nil {
				gs.touch(name)
			}
		})
	}
	excluded := p.excluded() && (p.member == nil || !p.member.GetBroadcasting())
	alone := p.member != nil && p.hasOnly(p.member.GetClientId())
	return standing{p.group, p.member, c.introduced, excluded, alone}, nil
}

// hasOnly reports whether the coordinators know of no other member than this one.
func (g *group) hasOnly(id string) bool {
	for _, v := range g.views {
		if ids := v.GetClientIds(); len(ids) > 1 || len(ids) == 1 && ids[0] != id {
			return false
		}
	}
	return len(g.views) > 0
}

// isFor reports whether routes name the connection's port for a broker group. A client has a connection for each port.
func (c *conn) isFor(b *broker) bool {
	if c.only != nil {
		return c.only == b
	}
	_, hasPort := c.s.o.Ports[b.Name]
	return !hasPort
}

func (g *group) excluded() bool {
	for _, v := range g.views {
		if v.GetExcluded() {
			return true
		}
	}
	return false
}

// members returns the ids of a group's members, and what is closed when they may have changed. It returns none while
// the list may be incomplete, lacks the member that asks, or must not be used. All proxies ask the first broker group
// that has a coordinator.
func (gs *groups) members(c *conn, name string) (ids []string, changed <-chan struct{}, _ error) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	p, err := gs.enter(c, name)
	if err != nil {
		return nil, nil, err
	}
	if p.excluded() {
		return nil, nil, refuse(noPermission,
			"the group %s is consumed by gRPC clients; classic ones get messages when the last of these has left", name)
	}
	for _, b := range gs.brokers {
		if v := p.views[b]; v != nil && v.current && v.GetCertain() {
			if p.member == nil || slices.Contains(v.GetClientIds(), p.member.GetClientId()) {
				ids = v.GetClientIds()
			}
			break
		}
	}
	return ids, p.changed.next(), nil
}

// viewed takes a coordinator's view of a group, and returns the connections that a reset may have moved.
func (gs *groups) viewed(b *broker, news *configsyncv1.PullerView) (moved []*conn) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.all[news.GetGroup()]
	if g == nil {
		return nil
	}
	before := cmp.Or(g.views[b], &view{})
	v := &view{PullerView: news, current: true, served: before.served}
	if news.GetCertain() {
		v.served = !news.GetExcluded()
	}
	g.views[b] = v
	g.changed.fire()
	for c, p := range g.presences {
		if before.GetExcluded() != news.GetExcluded() {
			c.wake()
		}
		if p.member != nil && news.GetCertain() {
			c.notify(g.name)
		}
		if before.GetResetEpoch() != news.GetResetEpoch() {
			moved = append(moved, c)
		}
	}
	return moved
}

func (gs *groups) connected(b *broker) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	gs.dirty[b] = map[string]bool{}
	for name := range gs.all {
		gs.dirty[b][name] = true
	}
	nudge(b.reports)
}

func (gs *groups) disconnected(b *broker) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	delete(gs.dirty, b)
	for _, g := range gs.all {
		if v := g.views[b]; v != nil {
			v.current = false
		}
	}
}

// take returns the reports that are due at a coordinator.
func (gs *groups) take(b *broker) (reports []*configsyncv1.PullerReport) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	defer clear(gs.dirty[b])
	for name := range gs.dirty[b] {
		if g := gs.all[name]; g != nil {
			reports = append(reports, g.report(b, time.Now()))
		} else {
			reports = append(reports, &configsyncv1.PullerReport{Group: name, Closed: true})
		}
	}
	return reports
}

func (g *group) report(b *broker, now time.Time) *configsyncv1.PullerReport {
	v := g.views[b]
	report := &configsyncv1.PullerReport{Group: g.name, NeedsView: v == nil}
	for c, p := range g.presences {
		report.Incomplete = report.GetIncomplete() || now.Before(p.unnamedUntil)
		if p.member == nil || !b.mayName(p.member.GetClientId()) {
			continue
		}
		puller := proto.CloneOf(p.member.Puller)
		puller.Elsewhere = !c.isFor(b)
		if len(report.GetPullers()) >= maxDetailed {
			puller.Subscriptions = nil
		}
		report.Pullers = append(report.Pullers, puller)
	}
	if v == nil || v.current {
		return report
	}
	report.Served = v.served
	for q, held := range g.locks {
		if age := now.Sub(held.at); q.broker == b && age < lockTime && b.mayName(held.owner) {
			report.Locks = append(report.Locks, &configsyncv1.QueueLock{
				ClientId: held.owner, Queue: &configsyncv1.TopicQueue{Topic: q.topic, QueueId: q.id}, Age: durationpb.New(age),
				Address: held.address,
			})
		}
	}
	return report
}

// locked notes which of the queues that a member has asked about it holds now.
func (gs *groups) locked(b *broker, req *configsyncv1.LockQueuesRequest, held []*configsyncv1.TopicQueue) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g, now := gs.all[req.GetGroup()], time.Now()
	if g == nil {
		return
	}
	for _, q := range req.GetQueues() {
		if key := (lockedQueue{b, queue{q.GetTopic(), q.GetQueueId()}}); g.locks[key].owner == req.GetClientId() {
			delete(g.locks, key)
		}
	}
	if g.locks == nil {
		g.locks = map[lockedQueue]heldLock{}
	}
	for _, q := range held {
		key := lockedQueue{b, queue{q.GetTopic(), q.GetQueueId()}}
		g.locks[key] = heldLock{req.GetClientId(), req.GetAddress(), now}
	}
}

// orderly reports whether members of a group hold locks through this proxy.
func (gs *groups) orderly(name string) bool {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if g := gs.all[name]; g != nil {
		for _, held := range g.locks {
			if time.Since(held.at) < lockTime {
				return true
			}
		}
	}
	return false
}
