package classic

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// A cursor caches what its pulls have looked up in the tables and in the consumer group. With many consumers these
// lookups miss the processor's cache, and they take locks that all pulls share.

// isPermittedByCache reports whether the cached topic and group settings allow a pull. The cursor caches the result.
func (p *pull) isPermittedByCache() bool {
	c := p.cursor
	if c == nil || p.group == toolsGroup {
		return false
	}
	c.mu.Lock()
	permit := c.readPermit
	c.mu.Unlock()
	if p.broker.IsPermitValid(permit, p.stepStartedAt) {
		return true
	}
	permit, group := p.broker.ReadPermitFromCache(p.group, p.topic, p.id)
	if group == nil || p.checkGroupSettings(group) != nil {
		return false
	}
	if !slices.Contains(group.GetForbiddenTopics(), p.topic) { // else it depends on the kind of pull
		c.mu.Lock()
		defer c.mu.Unlock()
		c.readPermit = permit
	}
	return true
}

// retryChecksAfterOutage turns the failure of a new pull's checks into errMustWait, after a pause, if the tables have
// not answered and the pull may be held for another try.
func (p *pull) retryChecksAfterOutage(err error) error {
	s, left := p.conn.server, p.longPollTime-time.Since(p.request.startedAt)
	if !isOutage(err) || left < requestTimeout || p.interruptionError() != nil || s.shortensLongPolls.Load() {
		return err
	}
	s.logFailure(p.request.requestType.Name, p.conn, err)
	backoff.Sleep(context.Background(), outagePause)
	return errMustWait
}

// cachedMemberState is the memberState of a member whose heartbeats come on the cursor's connection.
type cachedMemberState struct {
	memberState
	validUntil time.Time // it holds for the pulls that have come before this time
}

// memberState returns the state of the pull's client in its group, from the cursor's cache if that is valid.
func (p *pull) memberState(consumes bool) (memberState, error) {
	if c := p.cursor; c != nil {
		c.mu.Lock()
		kept := c.memberCache
		c.mu.Unlock()
		if p.request.startedAt.Before(kept.validUntil) {
			return kept.memberState, nil
		}
	}
	return p.conn.server.groups.memberState(p.request, p.group, consumes)
}

// cacheState lets a cursor cache a memberState until the member's activity has to be recorded again, or its heartbeat
// is overdue. It needs the lock of groupRegistry.
func (p *membership) cacheState(c *cursor, st memberState, now time.Time) {
	st.subscription = st.member.subscriptions[c.topic]
	left := min(memberCheckInterval, heartbeatTimeout-now.Sub(c.conn.heartbeatAt))
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.memberCache.member == nil {
		p.cursorsCachingState = append(p.cursorsCachingState, c)
	}
	c.memberCache = cachedMemberState{st, now.Add(left)}
}

// dropCachedState clears the cursors' caches. It must precede the waking of pulls, and needs the lock of groupRegistry.
func (p *membership) dropCachedState() {
	for _, c := range p.cursorsCachingState {
		c.mu.Lock()
		c.memberCache = cachedMemberState{}
		c.mu.Unlock()
	}
	p.cursorsCachingState = p.cursorsCachingState[:0]
}

// checkForbiddenTopic refuses a pull of a topic that the group may not read. As in RocketMQ, that holds only for a pull
// without a subscription of its own, as a push consumer sends it.
func checkForbiddenTopic(group *config.Group, p *pull) error {
	if _, forbidden := slices.BinarySearch(group.GetForbiddenTopics(), p.topic); !forbidden || p.subscription != nil {
		return nil
	}
	return Refuse(NoPermission, "the group %[1]s is forbidden to read the topic %[2]s; "+
		"see `tandemctl group get %[1]s`, and `tandemctl group update %[1]s --forbidden-topics`", p.group, p.topic)
}

// recheckReadPermission gives a pull that has waited the checks of a new one. If the tables do not answer, it goes on.
func (s *Server) recheckReadPermission(p *pull) error {
	if p.isPermittedByCache() {
		return nil
	}
	if p.mustNotBlock {
		return errMustWait
	}
	if err := s.checkPullAllowed(s.pullContext(), p); !isOutage(err) {
		return err
	}
	return nil
}
