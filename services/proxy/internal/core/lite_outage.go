package core

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// listTime is a little more than the time between two lists of a client's lite topics.
const listTime = 35 * time.Second

// LiteCopies has the copies of consumers' lite topics.
type LiteCopies interface {
	// LiteMember returns the copy for the client whose call has this context.
	LiteMember(ctx context.Context, sub Subscription) *LiteMember
}

// replaceAt makes a call at a broker group, and notes if that has replaced what the group had before an outage.
func (m *LiteMember) replaceAt(
	ctx context.Context, b *route.Broker, change *coordinator.LiteChange,
) (*coordinator.LiteResult, error) {
	result, err := b.Coordinator.SyncLite(ctx, change)
	if result.GetToken() != 0 {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.link(b).replaced = time.Now()
	}
	return result, err
}

// isBehind reports whether a broker group may have lite topics that the member has given up while that group was gone.
// Neither the group nor this copy can tell, as the member may have done so at another proxy.
func (m *LiteMember) isBehind(t route.Topic, b *route.Broker) bool {
	if len(t.QueueDatas) == 1 {
		return false
	}
	back := b.LongOutageEndedAt()
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(back) < listTime && m.link(b).replaced.Before(back)
}

// prepare gives the broker groups what they have missed, before a change of the client. Otherwise a list would meet an
// outdated holder, and a later renewal could undo the change. After a failure the next receive tries again.
func (m *LiteMember) prepare(ctx context.Context, t route.Topic, isList bool) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	for _, s := range t.QueueDatas {
		switch {
		case s.Down():
		case m.isBehind(t, s.Broker) && !isList:
			_ = m.renewAt(ctx, t, s.Broker)
		case m.isBehind(t, s.Broker):
			if held := m.heldElsewhere(ctx, t, s.Broker); held != nil {
				_ = m.overwriteAt(ctx, s.Broker, held)
			}
		case isList && m.hasBacklog(s.Broker):
			_ = m.repair(ctx, t, s.Broker)
		}
	}
}

// heldElsewhere returns the member's lite topics at another broker group that has not been gone, or nil if no such
// group answers. The caller holds m.calls.
func (m *LiteMember) heldElsewhere(ctx context.Context, t route.Topic, b *route.Broker) *coordinator.LiteChange {
	for _, s := range t.QueueDatas {
		if s.Broker == b || s.Down() || m.isBehind(t, s.Broker) || m.repair(ctx, t, s.Broker) != nil {
			continue
		}
		question := m.emptyRepetition()
		question.ListHeld = true
		result, _ := s.Coordinator.SyncLite(ctx, question) // Without a result, the next broker group is asked.
		if m.answered(s.Broker, question, result, false); result.GetToken() != 0 {
			held := m.emptyRepetition()
			held.Add, held.Ages = result.GetHeld(), result.GetAges()
			return held
		}
	}
	return nil
}

// regainAt gives a broker group the subscriptions to its lost lite topics that another broker group knows.
func (m *LiteMember) regainAt(ctx context.Context, t route.Topic, b *route.Broker, lost []string) error {
	ages, change := m.heldElsewhere(ctx, t, b).GetAges(), m.emptyRepetition()
	for _, name := range lost {
		if age, isHeld := ages[name]; isHeld {
			change.Add, change.Ages[name] = append(change.Add, name), age
		}
	}
	if len(change.GetAdd()) == 0 {
		return nil
	}
	result, err := b.Coordinator.SyncLite(ctx, change)
	m.answered(b, change, result, false)
	return err
}

// renewAt gives a broker group that is behind the lite topics that the member has at another one. If no other one
// knows them, it leaves only what the client has listed since the group's return.
func (m *LiteMember) renewAt(ctx context.Context, t route.Topic, b *route.Broker) error {
	if held := m.heldElsewhere(ctx, t, b); held != nil {
		return m.overwriteAt(ctx, b, held)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	back := b.LongOutageEndedAt()
	m.mu.Lock()
	if !m.complete || m.synced.Before(back) {
		m.names, m.complete = map[string]bool{}, false
	}
	m.mu.Unlock()
	return m.overwriteAt(ctx, b, m.repetition())
}

func (m *LiteMember) overwriteAt(ctx context.Context, b *route.Broker, change *coordinator.LiteChange) error {
	change.Replace = true
	result, err := m.replaceAt(ctx, b, change)
	m.answered(b, change, result, true)
	return err
}

// awaitReturn waits while one of several broker groups is gone, and reports whether it is there. Such a group gives no
// lite messages, and each receive there would empty the copy, which the other groups need.
func awaitReturn(ctx context.Context, t route.Topic, b *route.Broker, end time.Time) bool {
	if deadline, ok := ctx.Deadline(); ok && deadline.Add(-answerTime).Before(end) {
		end = deadline.Add(-answerTime)
	}
	for len(t.QueueDatas) > 1 && b.InLongOutage() {
		if left := time.Until(end); left <= 0 || !backoff.Sleep(ctx, min(left, rejoinEvery)) {
			return false
		}
	}
	return true
}

// catchUp renews a broker group that is behind, before a receive there.
func (m *LiteMember) catchUp(ctx context.Context, t route.Topic, b *route.Broker) error {
	if !m.isBehind(t, b) {
		return nil
	}
	return m.calls.Do(ctx, func() error {
		if !m.isBehind(t, b) {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, memberTimeout)
		defer cancel()
		return m.renewAt(ctx, t, b)
	})
}
