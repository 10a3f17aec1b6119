package core

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

const (
	// overtakeTime is how long after a change of one lite topic a list may still come that was made before it.
	overtakeTime = 2 * time.Second
	// copyTime is how long a copy counts after the last list, or without one after its first entry. Clients list their
	// lite topics every 30 s, so after that time a balancer is passing the changes to other proxies.
	copyTime = 75 * time.Second
	// spreadTime is how long a copy stays in doubt after a change has come through another proxy.
	spreadTime = 5 * time.Minute
	// maxGivenUp bounds what an incomplete copy notes beside the member's lite topics.
	maxGivenUp = 10_000
)

var errBrokerGone = errdefs.New(errdefs.Unavailable, "BROKER_GROUP_DOWN", "a broker group of the topic has no master").
	WithRemedy("try again when it has one")

// IsLite reports whether a group's settings (may be nil) bind it to the lite topics of this topic.
func (s Subscription) IsLite(group *config.Group) bool {
	return group.GetAttributes()[rocketmq.AttributeLiteParent] == s.Topic
}

// CheckLite returns why a lite consumer cannot use a group with these settings (may be nil), or nil.
func (s Subscription) CheckLite(group *config.Group) error {
	switch bound := group.GetAttributes()[rocketmq.AttributeLiteParent]; {
	case bound == "":
		return coordinator.ErrNoLiteGroup.With("group", s.Group).WithRemedy(
			"bind it: `tandemctl group update %s --create --lite-parent %.127s`", s.Group, s.Topic)
	case bound != s.Topic:
		return coordinator.ErrOtherParent.With("group", s.Group).With("bound_topic", bound).
			WithRemedy("bind the consumer to that topic, or use another group")
	}
	return nil
}

// LiteMember is the proxy's copy of the lite topics that a consumer subscribes to. The proxy repeats them at a
// coordinator that has not inherited them. Its methods may be called concurrently.
type LiteMember struct {
	Subscription
	clientID string
	copyID   uint64
	notify   func(lost []string)
	calls    syncx.Lock // keeps the calls of SyncLite in order

	mu sync.Mutex
	// names is true for the member's lite topics. Until the member has listed them all, the copy is not complete, and
	// names is false for the ones that it has given up.
	names    map[string]bool
	complete bool
	synced   time.Time // when the copy was last known to be up to date
	// spreadUntil is how long a balancer is taken to spread the member's changes over the proxies. Meanwhile the copy
	// may have lite topics that the member has given up, so it is not complete, and only removals are repeated.
	spreadUntil time.Time
	changed     map[string]time.Time // when single lite topics were lately added or removed
	pruned      time.Time            // when changed last lost its old entries
	links       map[*route.Broker]*liteLink
}

// NewLiteMember returns an empty copy. notify tells the consumer of lite topics that other members have taken from it.
func NewLiteMember(sub Subscription, clientID string, notify func(lost []string)) *LiteMember {
	return &LiteMember{
		Subscription: sub, clientID: clientID, copyID: rand.Uint64(), notify: notify, calls: syncx.NewLock(),
		names: map[string]bool{}, links: map[*route.Broker]*liteLink{},
	}
}

// SyncLite passes a change on to all broker groups of the parent topic. One of them is enough unless offsets move: the
// others get the change before the member's next receive there. That receive may go through another proxy, so a
// removal needs every group that is not gone. SyncLite sets the names of group, topic and member.
func (c *Core) SyncLite(ctx context.Context, m *LiteMember, change *coordinator.LiteChange) error {
	t, err := c.Topic(ctx, m.Topic)
	if err != nil {
		return err
	}
	starts, err := findSplitStarts(ctx, t, change)
	if err != nil {
		return err
	}
	change.Group, change.Topic, change.ClientId, change.CopyId = m.Group, m.Topic, m.clientID, m.copyID
	return m.calls.Do(ctx, func() error {
		if change.GetReplace() {
			m.dropUnlistedSubscriptions(change.GetAdd())
		}
		m.prepare(ctx, t, change.GetReplace())
		m.expire(time.Now())
		if change.GetReplace() && m.isOvertaken(change.GetAdd(), time.Now()) {
			change = m.contents(true) // the list has just confirmed them
		} else if change.GetReplace() {
			change.Add = m.withoutGivenUp(change.GetAdd())
		}
		hasAll := change.GetReplace() || m.isBlank()
		needsAll := len(t.QueueDatas) == 1 || change.GetStart() != nil
		removes := change.GetAsked() && len(change.GetRemove()) > 0
		var missesNeeded atomic.Bool
		results, errs := route.AskAll(t.QueueDatas, func(s route.QueueData) (*coordinator.LiteResult, error) {
			needed := needsAll || removes && !s.DownForAllProxies()
			result, err := c.syncAt(ctx, m, s.Broker, starts.changeAt(s.Broker, change), needed)
			if err != nil && needed {
				missesNeeded.Store(true)
			}
			return result, err
		})
		err := syncFailure(errs, missesNeeded.Load() || change.GetAsked() && c.missesRewind(ctx, m.Group, t.QueueDatas, errs))
		m.finish(t, change, results, err == nil, hasAll)
		return err
	})
}

func (c *Core) syncAt(
	ctx context.Context, m *LiteMember, b *route.Broker, change *coordinator.LiteChange, needed bool,
) (*coordinator.LiteResult, error) {
	if !needed {
		if b.InLongOutage() {
			return nil, errBrokerGone.With("broker", b.Name)
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, memberTimeout)
		defer cancel()
	}
	if _, err := c.GetOrCopyGroupAt(ctx, b, change.GetGroup()); err != nil {
		return nil, err
	}
	if change.GetReplace() {
		return m.replaceAt(ctx, b, change)
	}
	return b.Coordinator.SyncLite(ctx, change)
}

// missesRewind reports whether a broker group has failed a change of a group that rewinds at such changes.
func (c *Core) missesRewind(ctx context.Context, name string, shares []route.QueueData, errs []error) bool {
	answered := slices.Index(errs, nil)
	if answered < 0 || errors.Join(errs...) == nil {
		return false
	}
	group, err := c.GetOrCopyGroupAt(ctx, shares[answered].Broker, name)
	terms := rocketmq.LiteGroupOf(group.GetAttributes())
	return err != nil || terms.ResetOnTakeover || terms.ResetOnUnsubscribe
}

// syncFailure returns the error of a change from the errors of the broker groups.
func syncFailure(errs []error, needsAll bool) (outage error) {
	some := false
	for _, err := range errs {
		if err != nil && !Outage(err) {
			return err
		}
		some, outage = some || err == nil, cmp.Or(outage, err)
	}
	if some && !needsAll {
		return nil
	}
	return outage
}

// expire empties a copy that is out of date. A change does not renew it, as it says nothing about the older entries.
func (m *LiteMember) expire(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.synced) > copyTime {
		m.names, m.complete = map[string]bool{}, false
	}
	if !m.complete && len(m.names) == 0 {
		m.synced = now
	}
}

// isOvertaken reports whether a list differs from the copy only in the lite topics that have just changed. Clients
// send the list from a timer, and enter a change in it only when they have the answer.
func (m *LiteMember) isOvertaken(list []string, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.prune(now); len(m.changed) == 0 {
		return false
	}
	listed := make(map[string]bool, len(list))
	for _, name := range list {
		if listed[name] = true; !m.names[name] && m.changed[name].IsZero() {
			return false
		}
	}
	for name, subscribed := range m.names {
		if subscribed && !listed[name] && m.changed[name].IsZero() {
			return false
		}
	}
	return true
}

// withoutGivenUp takes from a list what the member has just given up. An incomplete copy knows too little for
// isOvertaken. While changes are spread, the member may have subscribed again at another proxy.
func (m *LiteMember) withoutGivenUp(list []string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.changed) == 0 || time.Now().Before(m.spreadUntil) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool {
		subscribed, known := m.names[name]
		return known && !subscribed && !m.changed[name].IsZero()
	})
}

func (m *LiteMember) prune(now time.Time) {
	m.pruned = now
	maps.DeleteFunc(m.changed, func(_ string, at time.Time) bool { return now.Sub(at) > overtakeTime })
	if len(m.changed) == 0 {
		m.changed = nil
	}
}

// apply enters a change that has succeeded.
func (m *LiteMember) apply(change *coordinator.LiteChange, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if change.GetReplace() {
		m.names, m.complete, m.synced = make(map[string]bool, len(change.GetAdd())), now.After(m.spreadUntil), now
	}
	for _, name := range change.GetAdd() {
		m.names[name] = true
	}
	for _, name := range change.GetRemove() {
		m.giveUp(name)
	}
	if !change.GetAsked() || len(change.GetAdd())+len(change.GetRemove()) != 1 {
		return
	}
	if now.Sub(m.pruned) > overtakeTime {
		m.prune(now)
	}
	if m.changed == nil {
		m.changed = map[string]time.Time{}
	}
	for _, names := range [...][]string{change.GetAdd(), change.GetRemove()} {
		for _, name := range names {
			m.changed[name] = now
		}
	}
}

// finish enters a change in the copy, and in the backlog of each broker group that may lack it. Some coordinators may
// have made a change that has failed, so the backlogs take such a change back.
func (m *LiteMember) finish(
	t route.Topic, change *coordinator.LiteChange, results []*coordinator.LiteResult, hasSucceeded, hasAll bool,
) {
	if hasSucceeded {
		m.apply(change, time.Now())
	}
	for i, s := range t.QueueDatas {
		if hasSucceeded {
			m.noteDelivery(s.Broker, change, results[i])
		}
		m.answered(s.Broker, change, results[i], hasSucceeded && hasAll)
	}
	if !hasSucceeded && change.GetAsked() {
		m.undo(change)
	}
}

// undo takes back a change of the application that has failed.
func (m *LiteMember) undo(change *coordinator.LiteChange) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range change.GetAdd() {
		if !m.names[name] {
			m.giveUp(name)
			m.oweToOthers(nil, name, owedRemoval)
		}
	}
	for _, name := range change.GetRemove() {
		if m.names[name] {
			m.oweToOthers(nil, name, owedClaim)
		}
	}
}

func (m *LiteMember) giveUp(name string) {
	delete(m.names, name)
	if !m.complete && len(m.names) < maxGivenUp {
		m.names[name] = false
	}
}

// isBlank reports whether the copy says nothing yet.
func (m *LiteMember) isBlank() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.complete && len(m.names) == 0
}

// repetition returns what the copy says and may be trusted with.
func (m *LiteMember) repetition() *coordinator.LiteChange { return m.contents(false) }

func (m *LiteMember) contents(isConfirmed bool) *coordinator.LiteChange {
	m.mu.Lock()
	defer m.mu.Unlock()
	change := &coordinator.LiteChange{
		Group: m.Group, Topic: m.Topic, ClientId: m.clientID, CopyId: m.copyID, FromCopy: !isConfirmed, Replace: m.complete,
	}
	isSpread := !isConfirmed && time.Now().Before(m.spreadUntil)
	for name, subscribed := range m.names {
		if !subscribed {
			change.Remove = append(change.Remove, name)
		} else if !isSpread {
			change.Add = append(change.Add, name)
		}
	}
	return change
}

// receive receives at a broker group whose coordinator has the member's lite topics.
func (m *LiteMember) receive(
	ctx context.Context, t route.Topic, b *route.Broker, request coordinator.Request,
) (batch *coordinator.Batch, err error) {
	end, isStale := time.Now().Add(request.Wait), false
	for request.LiteToken = m.token(b); ; isStale = true {
		if !awaitReturn(ctx, t, b, end) {
			return &coordinator.Batch{}, ctx.Err()
		}
		if err := m.catchUp(ctx, t, b); err != nil {
			return nil, err
		}
		if isStale || request.LiteToken == 0 {
			if request.LiteToken, err = m.repeatAt(ctx, t, b, request.LiteToken); err != nil {
				return nil, err
			}
		}
		asked := time.Now()
		request.Wait = max(end.Sub(asked), 0)
		batch, err = b.Consumer.Receive(ctx, request)
		if errors.Is(err, coordinator.ErrRepeatLite) {
			continue
		}
		if err != nil {
			return nil, err
		}
		m.lose(b, m.withoutRegained(batch.LostLiteTopics))
		// A call that has begun during an outage ends at the returning coordinator, whatever others have done there.
		isInformed := request.LiteToken != 0 && m.token(b) != 0 &&
			(len(t.QueueDatas) == 1 || asked.After(b.LongOutageEndedAt()))
		if len(batch.Messages) == 0 || isInformed {
			return batch, nil
		}
		batch.Done(0) // the coordinator has missed a change, so the member may have given these lite topics up
	}
}
