package core

import (
	"context"
	"maps"
	"time"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// maxBacklog bounds the changes of one member that wait for one broker group. Beyond it, the whole copy is repeated.
const maxBacklog = 10_000

// liteLink is what a copy knows about the member's record at one broker group. The copy's lock guards it.
type liteLink struct {
	token   uint64 // from the last answer of a master
	isStale bool   // the record has to be repaired before the next receive
	// backlog has the changes that are not known to be safe there, by lite topic.
	backlog map[string]owedChange
	// mayLackCopy says that the record, or the next coordinator's record, may lack more than the backlog.
	mayLackCopy bool
	replaced    time.Time // when the lite topics there were last replaced as a whole
}

type owedKind int

const (
	owedSubscription owedKind = iota
	owedRemoval
	owedClaim // restores a subscription, but takes nothing from another member
)

type owedChange struct {
	kind owedKind
	at   time.Time
}

// link returns the link to a broker group. The caller holds the lock.
func (m *LiteMember) link(b *route.Broker) *liteLink {
	if m.links[b] == nil {
		m.links[b] = &liteLink{isStale: true}
	}
	return m.links[b]
}

func (l *liteLink) owe(name string, kind owedKind) {
	if len(l.backlog) >= maxBacklog {
		l.backlog, l.mayLackCopy = nil, true
	}
	if l.backlog == nil {
		l.backlog = map[string]owedChange{}
	}
	l.backlog[name] = owedChange{kind, time.Now()}
}

// oweToOthers has all broker groups but one, which may be nil, get a change. The caller holds the lock.
func (m *LiteMember) oweToOthers(except *route.Broker, name string, kind owedKind) {
	for b, l := range m.links {
		if b != except {
			l.owe(name, kind)
			l.isStale = true
		}
	}
}

// noteDelivery keeps a confirmed change in the backlog of a broker group, unless it is safe there. The result is nil if
// the call has failed there.
func (m *LiteMember) noteDelivery(b *route.Broker, change *coordinator.LiteChange, result *coordinator.LiteResult) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.link(b)
	if !change.GetAsked() { // A list overrules the older changes that contradict it.
		maps.DeleteFunc(l.backlog, func(name string, c owedChange) bool { return m.names[name] == (c.kind == owedRemoval) })
		return
	}
	note := func(names []string, kind owedKind) {
		for _, name := range names {
			if isSettled(result) {
				delete(l.backlog, name)
			} else {
				l.owe(name, kind)
			}
		}
	}
	note(change.GetAdd(), owedSubscription)
	note(change.GetRemove(), owedRemoval)
}

// dropUnlistedSubscriptions takes from the backlogs the subscriptions that a later list lacks. The client has lost or
// given up those lite topics at another proxy, and their delivery would take them from the present holder.
func (m *LiteMember) dropUnlistedSubscriptions(list []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var listed map[string]bool
	for _, l := range m.links {
		if len(l.backlog) > 0 && listed == nil {
			listed = make(map[string]bool, len(list))
			for _, name := range list {
				listed[name] = true
			}
		}
		maps.DeleteFunc(l.backlog, func(name string, c owedChange) bool {
			return c.kind == owedSubscription && !listed[name] && time.Since(c.at) > overtakeTime
		})
	}
}

// isSettled reports whether a change needs no place in the backlog.
func isSettled(result *coordinator.LiteResult) bool {
	return result.GetToken() != 0 && result.GetSafe()
}

// answered takes the result of a call, which is nil if that has failed. hasAll says that the call had all of the copy.
func (m *LiteMember) answered(
	b *route.Broker, change *coordinator.LiteChange, result *coordinator.LiteResult, hasAll bool,
) {
	m.mu.Lock()
	l := m.link(b)
	if l.showsOtherProxy(result.GetToken(), change.GetAsked()) {
		m.spreadUntil, m.complete = time.Now().Add(spreadTime), false
	}
	if result.GetToken() == 0 { // No master has answered.
		l.isStale, l.mayLackCopy = true, l.mayLackCopy || !change.GetAsked() && hasAll
	} else {
		l.takeAnswer(result, hasAll)
	}
	m.mu.Unlock()
	m.lose(b, result.GetLost())
}

// showsOtherProxy reports whether a token counts a change that has not come through this copy.
func (l *liteLink) showsOtherProxy(token uint64, isAsked bool) bool {
	expected := uint32(l.token)
	if isAsked {
		expected++
	}
	return !l.isStale && isSameRecord(l.token, token) && uint32(token) != expected
}

// isSameRecord compares the upper halves of two tokens. The lower half counts the changes of the record.
func isSameRecord(a, b uint64) bool { return a != 0 && a>>32 == b>>32 }

// takeAnswer takes the answer of a master.
func (l *liteLink) takeAnswer(result *coordinator.LiteResult, hasAll bool) {
	isNew := !isSameRecord(l.token, result.GetToken())
	l.token = result.GetToken()
	switch {
	case hasAll:
		l.mayLackCopy = !result.GetSafe()
		l.isStale = (l.isStale || isNew) && len(l.backlog) > 0
	case isNew:
		l.mayLackCopy = l.mayLackCopy || !result.GetIntact()
		l.isStale = l.mayLackCopy || len(l.backlog) > 0
	case !l.isStale && result.GetSafe(): // All that the record has got before is safe too.
		l.mayLackCopy = false
	}
}

// token returns 0 if the record at a broker group has to be repaired.
func (m *LiteMember) token(b *route.Broker) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.link(b); !l.isStale {
		return l.token
	}
	return 0
}

// repeatAt repairs the record at a broker group, unless another call has replaced the stale token meanwhile.
func (m *LiteMember) repeatAt(
	ctx context.Context, t route.Topic, b *route.Broker, stale uint64,
) (token uint64, _ error) {
	err := m.calls.Do(ctx, func() (err error) {
		if token = m.token(b); token == 0 || token == stale {
			err = m.repair(ctx, t, b)
			token = m.token(b)
		}
		return err
	})
	return token, err
}

// repair delivers the backlog to a broker group. The whole copy follows only if the coordinator may lack more, because
// the copy can be older than the coordinator's record. The caller holds m.calls.
func (m *LiteMember) repair(ctx context.Context, t route.Topic, b *route.Broker) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout) // The member's other calls wait for it.
	defer cancel()
	change, sent := m.backlogOf(t, b)
	result, err := b.Coordinator.SyncLite(ctx, change)
	if m.answered(b, change, result, false); result.GetToken() == 0 {
		return err
	}
	if m.needsCopy(b) {
		m.expire(time.Now())
		change = m.repetition()
		result, err = b.Coordinator.SyncLite(ctx, change)
		if m.answered(b, change, result, true); result.GetToken() == 0 {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.link(b)
	l.isStale = !maps.Equal(l.backlog, sent) // Another broker group may have reported a loss meanwhile.
	if !l.isStale && isSettled(result) {
		l.backlog = nil
	}
	return nil
}

func (m *LiteMember) needsCopy(b *route.Broker) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.link(b).isStale && m.link(b).mayLackCopy
}

func (m *LiteMember) hasBacklog(b *route.Broker) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.link(b).backlog) > 0
}

// backlogOf returns the backlog of a broker group as a call, and its entries. It first drops the entries that an
// unknown unsubscription may have followed: old ones, and the ones from while the broker group was gone.
func (m *LiteMember) backlogOf(t route.Topic, b *route.Broker) (*coordinator.LiteChange, map[string]owedChange) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l, change := m.link(b), m.emptyRepetition()
	for name, c := range l.backlog {
		switch {
		case time.Since(c.at) > copyTime,
			len(t.QueueDatas) > 1 && c.kind != owedRemoval && c.at.Before(b.LongOutageEndedAt()):
			delete(l.backlog, name)
			continue
		case c.kind == owedRemoval:
			change.Remove = append(change.Remove, name)
		default:
			change.Add = append(change.Add, name)
		}
		if c.kind != owedClaim {
			change.Ages[name] = time.Since(c.at).Milliseconds()
		}
	}
	return change, maps.Clone(l.backlog)
}

func (m *LiteMember) emptyRepetition() *coordinator.LiteChange {
	return &coordinator.LiteChange{
		Group: m.Group, Topic: m.Topic, ClientId: m.clientID, CopyId: m.copyID, FromCopy: true, Ages: map[string]int64{},
	}
}
