package groups

import (
	"context"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// A client that has moved to another proxy keeps its old connections open, for ever if it asks for routes there, and
// says only on its present connection that it leaves a group. This file ends its membership on the old ones too.

// As in RocketMQ, a member that sends no heartbeat for memberTimeout has left its group.
const memberTimeout, memberCheckInterval = 2 * time.Minute, 5 * time.Second

// leaveAtOtherProxies ends a client's membership at the other proxies, if the caller may be a member of the group.
func (c *Conn) leaveAtOtherProxies(who access.Caller, id, group string) {
	if core.CheckGroup(group) == nil && who.May(rights.Sub, rights.Group(group)) {
		c.client.AnnounceDeparture(&configsyncv1.ClientNote{ClientId: id, LeftGroup: group})
	}
}

// ApplyDeparture handles another proxy's announcement that a client has left a consumer group.
func (s *Service) ApplyDeparture(relayed *configsyncv1.ClientNote) {
	if group := relayed.GetLeftGroup(); group != "" {
		s.suspendMember(group, relayed.GetClientId())
	}
}

// suspendMember stops reporting a client id as a member of a group. Another process with that id is notified of the
// change, and its request for the list makes it a member again.
func (s *Service) suspendMember(name, id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.byName[name]; g != nil {
		for _, p := range g.memberships {
			if p.member != nil && p.member.GetClientId() == id {
				p.suspended = true
				p.dropCachedState()
				s.markUnreported(name)
			}
		}
	}
}

// recordActivity records that a client has acted as a member of its group. It needs the lock.
func (s *Service) recordActivity(p *membership, now time.Time) {
	if p.suspended {
		s.markUnreported(p.name)
	}
	p.activeAt, p.suspended = now, false
}

// WatchSilentMembers suspends the members that do not use their connections any more, until ctx ends.
func (s *Service) WatchSilentMembers(ctx context.Context) {
	for ctx.Err() == nil {
		backoff.Sleep(ctx, memberCheckInterval)
		s.suspendSilent(time.Now())
	}
}

func (s *Service) suspendSilent(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, g := range s.byName {
		for _, p := range g.memberships {
			if p.member != nil && !p.suspended && now.Sub(p.activeAt) >= memberTimeout {
				p.suspended = true
				p.dropCachedState()
				s.markUnreported(name)
			}
		}
	}
}
