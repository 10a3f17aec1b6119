package lite

import (
	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// MaxSubscriptions bounds the pairs of member and lite topic in all groups.
	MaxSubscriptions = 1_000_000
	// quotaSlack is how far beyond its quota a member may repeat lite topics, as in RocketMQ.
	quotaSlack = 300
	// listInterval is a little more than the time between two lists of a running client.
	listInterval = 35_000
	// maxCopyDelay is how long a proxy's copy may have been on its way.
	maxCopyDelay = 1000
)

// The refusals of a change.
var (
	ErrWildcard = errdefs.New(errdefs.FailedPrecondition, "WILDCARD_GROUP",
		"the members of a wildcard group get all lite topics").WithRemedy("subscribe to none, or use another group")
	ErrQuota = errdefs.New(errdefs.ResourceExhausted, "TOO_MANY_LITE_SUBSCRIPTIONS", "too many lite subscriptions")
)

// ChangeSource says who has made a change, and so how much it counts.
type ChangeSource int

// The sources.
const (
	// Application has just called subscribeLite or unsubscribeLite.
	Application ChangeSource = iota
	// ClientList is the client's periodic repetition of its set of lite topics.
	ClientList
	// ProxyCopy is a proxy's repetition of what it has seen of the client.
	ProxyCopy
)

// SubscriptionChange is a call that changes or repeats the subscriptions of a member. It takes two steps, BeginChange
// and FinishChange, so that the coordinator can move offsets while neither the old nor the new holder gets the lite
// topic.
type SubscriptionChange struct {
	Source      ChangeSource
	Add, Remove []string
	// ReplacesAll also removes every lite topic that Add lacks.
	ReplacesAll bool
	// ProxyCopyID names the proxy's copy through which the change comes; 0: there is none.
	ProxyCopyID uint64
	// LateChangeAges has the names of a ProxyCopy from the proxy's backlog, with the time since their change.
	LateChangeAges map[string]int64
}

// BeginChange ends the subscriptions that a change ends, also for other members. It returns the lite topics that the
// group's settings now rewind to their first message. After an error nothing has changed.
func (g *Group) BeginChange(m *Member, c SubscriptionChange, now int64) (rewound []string, _ error) {
	added := make(map[string]bool, len(c.Add))
	for _, name := range c.Add {
		added[name] = true
	}
	if err := g.checkChange(m, c, added); err != nil {
		return nil, err
	}
	for _, name := range c.Remove {
		// A member that has lost a lite topic must not rewind it for the new holder. A repeated call finds no holder.
		mayRewind := m.subscribes(name) || !m.hasLostTopic(name) && !g.IsSubscribed(name)
		if c.Source == Application && g.settings.ResetOnUnsubscribe && mayRewind {
			rewound = append(rewound, name)
		}
		if age, isLate := c.LateChangeAges[name]; !isLate || m.topics.All[name].since <= now-age {
			g.removeSubscription(m, name, now)
		}
	}
	if c.ReplacesAll {
		for name, sub := range m.topics.All {
			if !added[name] && (c.Source != ProxyCopy || now-sub.since > maxCopyDelay) {
				g.removeSubscription(m, name, now)
			}
		}
	}
	for _, name := range c.Add {
		if c.Source == Application && g.evictOthers(m, name, now, now) && g.settings.ResetOnTakeover {
			rewound = append(rewound, name)
		}
	}
	g.updateTrustedCopy(m, c, now)
	return rewound, nil
}

// FinishChange adds the lite topics of a change.
func (g *Group) FinishChange(m *Member, c SubscriptionChange, now int64) {
	if c.Source == Application {
		m.changeCount++
	}
	if g.settings.Wildcard {
		return
	}
	for _, name := range c.Add {
		switch age, isLate := c.LateChangeAges[name]; {
		case c.Source == Application:
			g.subscribe(m, name, now, now)
		case c.Source == ClientList:
			g.reassertSubscription(m, name, now)
			g.resolveRivalClaims(m, name, now)
		case isLate && (m.trustsProxyCopy(c.ProxyCopyID) || now-age > m.noUnsubscribeAfter):
			g.applyLateSubscription(m, name, now-age, now)
		case m.trustsProxyCopy(c.ProxyCopyID):
			g.reassertSubscription(m, name, now)
		}
	}
}

// subscribe brings a member into the state Holding.
func (g *Group) subscribe(m *Member, name string, since, now int64) {
	g.evictOthers(m, name, since, now)
	m.forgetLostTopic(name)
	g.addSubscription(m, name)
	sub := m.topics.All[name]
	sub.since = max(sub.since, since)
	m.topics.Put(name, sub)
}

// applyLateSubscription applies a subscription that this coordinator has missed. Of two subscribers, the later wins.
func (g *Group) applyLateSubscription(m *Member, name string, since, now int64) {
	takenAt := int64(unknownTime)
	if holders := g.activeSubscribers(name); g.settings.Exclusive && len(holders) > 0 && holders[0] != m {
		takenAt = holders[0].topics.All[name].since
	}
	if m.hasLostTopic(name) {
		takenAt = max(takenAt, m.lostTopics.All[name].takenOverAt)
	}
	if takenAt > since {
		g.evict(m, name, takenAt, now)
	} else {
		g.subscribe(m, name, since, now)
	}
}

// reassertSubscription applies a subscription that a client or proxy repeats. It may be from before a takeover, so it
// takes nothing from the holder.
func (g *Group) reassertSubscription(m *Member, name string, now int64) {
	if m.hasLostTopic(name) {
		g.announceLostTopic(m, name, m.lostTopics.All[name], now)
	} else {
		g.addSubscription(m, name)
	}
}

// resolveRivalClaims ends the state Waiting after a member has listed a lite topic. That member keeps the lite topic if
// it is the holder, and gets it if the holder's client has stopped.
func (g *Group) resolveRivalClaims(m *Member, name string, now int64) {
	all := g.subscribers.All[name]
	if len(all) > 1 && m.subscribes(name) && !g.opts.SnapshotOrigin.ForActingMaster &&
		(all[0] == m || now-all[0].lastSeen > listInterval) {
		g.evictOthers(m, name, m.topics.All[name].since, now)
	}
}

// checkChange returns why a member may not make a change, or nil.
func (g *Group) checkChange(m *Member, c SubscriptionChange, added map[string]bool) error {
	if g.settings.Wildcard && c.Source == Application {
		return ErrWildcard.With("group", g.opts.GroupName)
	}
	before, after := m.TopicCount(), len(added)
	if !c.ReplacesAll {
		after = before
		for name := range added {
			if !m.subscribes(name) {
				after++
			}
		}
	}
	quota := int64(g.settings.Quota)
	if c.Source != Application {
		quota += quotaSlack
	}
	switch {
	case after <= before:
	case int64(after) > quota:
		return ErrQuota.WithMsg("the member would have %d lite topics, and its group allows %d", after, g.settings.Quota).
			WithRemedy("unsubscribe from others, or raise the quota: `tandemctl group update %s --lite-quota %d`",
				g.opts.GroupName, after)
	case g.opts.TotalSubscriptions.Load()+int64(after-before) > MaxSubscriptions:
		return ErrQuota.WithMsg("the broker group has reached its limit of %d lite subscriptions", MaxSubscriptions).
			WithRemedy("unsubscribe from lite topics that are finished, or use a wildcard group")
	}
	return nil
}
