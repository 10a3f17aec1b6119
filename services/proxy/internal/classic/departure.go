package classic

import (
	"context"
	"slices"
	"time"
	"unicode/utf8"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// A client that has moved to another proxy keeps its old connections open, for ever if it asks for routes there, and
// says only on its present connection that it leaves a group. This file ends its membership on the old ones too.

const (
	// As in RocketMQ, a member that sends no heartbeat for memberTimeout has left its group.
	memberTimeout, memberCheckInterval = 2 * time.Minute, 5 * time.Second
	// departureTimeout bounds the wait for a coordinator that is to pass a departure on.
	departureTimeout = 500 * time.Millisecond
)

// announceDeparture tells the coordinators and the other proxies that a client has left a group. If that fails, a
// member still ends after memberTimeout.
func (s *Server) announceDeparture(relayed *configsyncv1.ClientNote) {
	s.connectCoordinators()
	ctx, cancel := context.WithTimeout(context.Background(), departureTimeout)
	defer cancel()
	route.DoAll(s.brokers, func(b *Broker) error {
		select {
		case b.notesToOtherProxies <- relayed:
		case <-s.stopping:
		case <-ctx.Done():
		}
		return nil
	})
}

// announceDepartureAsync calls announceDeparture without delaying the answer to a request.
func (c *conn) announceDepartureAsync(relayed *configsyncv1.ClientNote) {
	if id := relayed.GetClientId(); CheckClientID(id) == nil && utf8.ValidString(id) && c.tryChargeMemory(requestCost) {
		c.runInBackground(requestCost, func() { c.server.announceDeparture(relayed) })
	}
}

// leaveAtOtherProxies ends a client's membership at the other proxies, if the caller may be a member of the group.
func (r *Request) leaveAtOtherProxies(id, group string) {
	if core.CheckGroup(group) == nil && r.Caller.May(rights.Sub, rights.Group(group)) {
		r.conn.announceDepartureAsync(&configsyncv1.ClientNote{ClientId: id, LeftGroup: group})
	}
}

// applyDeparture handles another proxy's announcement that a client has left a group.
func (s *Server) applyDeparture(relayed *configsyncv1.ClientNote) {
	if group := relayed.GetLeftGroup(); group != "" {
		s.groups.suspendMember(group, relayed.GetClientId())
	}
	if group := relayed.GetLeftProducerGroup(); group != "" { // The client would ignore transaction checks.
		for _, c := range s.clients.connsByReplyID(relayed.GetClientId()) {
			s.leaveProducerGroup(c, group)
		}
	}
}

func (s *Server) leaveProducerGroup(c *conn, group string) {
	s.changeProducerGroups(c, func(groups []string) []string {
		return slices.DeleteFunc(groups, func(g string) bool { return g == group })
	})
}

// suspendMember stops reporting a client id as a member of a group. Another process with that id is notified of the
// change, and its request for the list makes it a member again.
func (gs *groupRegistry) suspendMember(name, id string) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if g := gs.byName[name]; g != nil {
		for _, p := range g.memberships {
			if p.member != nil && p.member.GetClientId() == id {
				p.suspended = true
				p.dropCachedState()
				gs.markUnreported(name)
			}
		}
	}
}

// recordActivity records that a client has acted as a member of its group. It needs the lock.
func (gs *groupRegistry) recordActivity(p *membership, now time.Time) {
	if p.suspended {
		gs.markUnreported(p.name)
	}
	p.activeAt, p.suspended = now, false
}

// watchSilentMembers suspends the members that do not use their connections any more, until ctx ends.
func (gs *groupRegistry) watchSilentMembers(ctx context.Context) {
	for ctx.Err() == nil {
		backoff.Sleep(ctx, memberCheckInterval)
		gs.suspendSilent(time.Now())
	}
}

func (gs *groupRegistry) suspendSilent(now time.Time) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	for name, g := range gs.byName {
		for _, p := range g.memberships {
			if p.member != nil && !p.suspended && now.Sub(p.activeAt) >= memberTimeout {
				p.suspended = true
				p.dropCachedState()
				gs.markUnreported(name)
			}
		}
	}
}
