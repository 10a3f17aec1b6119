package groups

import (
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// MemberState is what a request needs to know about its client's place in a consumer group.
type MemberState struct {
	Member        *Member // is nil before the first heartbeat
	BlockedByGRPC bool    // gRPC consumers are using the group
	IsNewcomer    bool    // the client has sent no heartbeat yet, and matches no known member
	IsSoleMember  bool

	heartbeatSummary   *configsyncv1.PullerHeartbeats
	hasRecentHeartbeat bool
	subscription       *wire.Subscription // is set only in a StateCache, for its topic
}

// StateCache spares the pulls of one queue the lock of the Service, which all pulls share. It holds the state of a
// member whose heartbeats come on the pulls' connection. The zero value is empty.
type StateCache struct {
	mu         sync.Mutex // guards the following; no other lock is taken under it
	state      MemberState
	validUntil time.Time // it holds for the requests that have come before this time
}

// MemberState returns the state of a request's client in a group. consumes says that the client acts as a member.
func (c *Conn) MemberState(r *requests.Request, group string, consumes bool) (MemberState, error) {
	return c.CachedMemberState(nil, r, group, "", consumes)
}

// CachedMemberState is MemberState with a cache, which may be nil. A cache serves one connection, group and topic.
func (c *Conn) CachedMemberState(
	cache *StateCache, r *requests.Request, group, topic string, consumes bool,
) (MemberState, error) {
	if cache != nil {
		cache.mu.Lock()
		st, validUntil := cache.state, cache.validUntil
		cache.mu.Unlock()
		if r.StartedAt.Before(validUntil) {
			return st, nil
		}
	}
	s := c.service
	s.mu.Lock()
	defer s.mu.Unlock()
	p, err := s.ensureMembership(c, group)
	if err != nil {
		return MemberState{}, err
	}
	hasHeartbeat := c.hasRecentHeartbeat(r.StartedAt)
	if consumes {
		s.recordActivity(p, r.StartedAt)
	}
	if consumes && p.member == nil && !hasHeartbeat && p.unidentified.heartbeatDeadline.IsZero() {
		s.expectHeartbeat(p, r.Opaque)
	}
	st := MemberState{
		Member: p.member, heartbeatSummary: p.heartbeatSummary, hasRecentHeartbeat: hasHeartbeat,
		BlockedByGRPC: p.isBlockedByGRPC() && (p.member == nil || !p.member.GetBroadcasting()),
		IsNewcomer:    r.StartedAt.Before(p.unidentified.heartbeatDeadline) && !p.unidentified.mayBeMovedMember,
		IsSoleMember:  p.member != nil && p.isOnlyMember(p.member.GetClientId()),
	}
	if consumes && hasHeartbeat && p.member != nil && cache != nil {
		// The state is cached until the member's activity has to be recorded again, or its heartbeat is overdue.
		left := min(memberCheckInterval, heartbeatTimeout-r.StartedAt.Sub(c.heartbeatAt))
		p.cacheState(cache, st, topic, r.StartedAt.Add(left))
	}
	return st, nil
}

// cacheState needs the lock of the Service.
func (p *membership) cacheState(cache *StateCache, st MemberState, topic string, validUntil time.Time) {
	st.subscription = st.Member.subscriptions[topic]
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.state.Member == nil {
		p.stateCaches = append(p.stateCaches, cache)
	}
	cache.state, cache.validUntil = st, validUntil
}

// dropCachedState clears the caches. It must precede the waking of pulls, and needs the lock of the Service.
func (p *membership) dropCachedState() {
	for _, cache := range p.stateCaches {
		cache.mu.Lock()
		cache.state, cache.validUntil = MemberState{}, time.Time{}
		cache.mu.Unlock()
	}
	p.stateCaches = p.stateCaches[:0]
}

// FilterQuery is what a pull without a subscription of its own shows of its filter.
type FilterQuery struct {
	Group, Topic string
	SubVersion   int64
	WantsSQL     bool // its type of expression is not TAG
	FromGoClient bool
}

// EffectiveFilter returns the subscription of a pull, or nil while it must wait for the client's heartbeat.
func (c *Conn) EffectiveFilter(q FilterQuery, st MemberState) *wire.Subscription {
	// The pulls of the Go client always say TAG, and have no version.
	isSQL, mayHaveChanged := q.WantsSQL, q.FromGoClient && !st.hasRecentHeartbeat
	own := st.subscription
	if own == nil && st.Member != nil {
		own = st.Member.subscriptions[q.Topic]
	}
	if own != nil && own.IsSQL && mayHaveChanged && c.service.mayHaveStaleFilters(q.Group, st) {
		own = nil
	}
	switch {
	case own != nil && own.Version >= q.SubVersion && (own.IsSQL || !mayHaveChanged):
		return own
	case !isSQL && (own != nil || !q.FromGoClient):
		return wire.MatchAll
	case own != nil && st.hasRecentHeartbeat: // the heartbeat with a new expression is on its way
		return nil
	}
	shared := c.service.commonFilter(c, q, isSQL)
	if shared == nil && !isSQL && st.hasRecentHeartbeat {
		return wire.MatchAll
	}
	return shared
}
