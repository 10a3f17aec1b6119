package coordinator

import (
	"context"

	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
)

// The functions in this file lock a group for as long as a callback runs. The callback does no I/O, and locks no
// other group.

// withGroup calls f with a group locked, if the session has that group.
func (s *session) withGroup(name string, f func(*group)) (found bool) {
	for {
		s.mu.RLock()
		g := s.groups[name]
		s.mu.RUnlock()
		if g == nil || g.withLockIfLive(f) {
			return g != nil
		}
	}
}

// withLockIfLive calls f with the group locked, unless a sweep has dropped the group since it was looked up.
func (g *group) withLockIfLive(f func(*group)) (called bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isDropped {
		return false
	}
	f(g)
	return true
}

// withEnsuredGroup calls f with a group locked. It creates the group if necessary, and records that it is in use.
func (s *session) withEnsuredGroup(name string, f func(*group) error) (err error) {
	use := func(g *group) {
		g.usedAt = s.now()
		s.recordUse(name, false)
		err = f(g)
	}
	for !s.withGroup(name, use) {
		if err := s.addGroup(name); err != nil {
			return err
		}
	}
	return err
}

func (s *session) addGroup(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.groups) >= maxCount {
		return limits.ErrFull.With("groups", maxCount)
	}
	s.ensureGroup(name)
	return nil
}

// withSubscription calls f with a subscription while its group is locked. With create, it adds a missing subscription
// unless a limit is reached. The messages of such a subscription are delivered again.
func (s *session) withSubscription(name, topic string, create bool, f func(*subscription)) (found bool) {
	visit := func(g *group) {
		sub := g.subs[topic]
		if sub == nil && create {
			sub, _ = g.addSubWithinQuota(snapshot.Subscription{Topic: topic}) // At a limit, sub stays nil.
		}
		if found = sub != nil; found {
			f(sub)
		}
	}
	if !s.withGroup(name, visit) && create && s.addGroup(name) == nil {
		s.withGroup(name, visit)
	}
	return found
}

// withStartOffsetLock calls f while it holds only the lock group.startOffsetLock, so this callback may do I/O.
func (s *session) withStartOffsetLock(ctx context.Context, name string, f func(*group) error) error {
	var used *group
	err := s.withEnsuredGroup(name, func(g *group) error {
		used = g
		return nil
	})
	if err != nil {
		return err
	}
	return used.startOffsetLock.Do(ctx, func() error { return f(used) })
}
