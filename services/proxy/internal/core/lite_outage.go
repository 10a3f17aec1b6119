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
		m.replaced[b] = time.Now()
	}
	return result, err
}

// isBehind reports whether a broker group may have lite topics that the member has given up while that group was gone.
// Neither the group nor this copy can tell, as the member may have done so at another proxy.
func (m *LiteMember) isBehind(t route.Topic, b *route.Broker) bool {
	if len(t.Shares) == 1 {
		return false
	}
	back := b.BackAt()
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(back) < listTime && m.replaced[b].Before(back)
}

// renewAt leaves a broker group that is behind only what the client has listed since the group's return.
func (m *LiteMember) renewAt(ctx context.Context, b *route.Broker) error {
	back := b.BackAt()
	m.mu.Lock()
	if !m.complete || m.synced.Before(back) {
		m.names, m.complete = map[string]bool{}, false
	}
	m.mu.Unlock()
	change := m.repetition()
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
	for len(t.Shares) > 1 && b.Gone() {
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
		return m.renewAt(ctx, b)
	})
}
