package classic

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// A client uses a new route at once, and sends its next heartbeat up to 30 s later. Until then the proxy knows it only
// from the roster of its group, which the coordinators send to all proxies.

// rosterLifetime is how long a roster outlives its stream. No coordinator keeps an absent member for longer.
const rosterLifetime = 70 * time.Second

// groupRoster is a coordinator's latest list of a group's members, filters and proxies. groupRegistry.mu guards it.
type groupRoster struct {
	*configsyncv1.PullerRoster
	receivedAt        time.Time
	streamEndedAt     time.Time                // when its stream ended; zero while that is open
	commonFilterCache map[string]*subscription // the results of commonFilter, by topic
}

// commonFilter returns the filter that all members have for a topic, or nil if there is no such filter.
func (r *groupRoster) commonFilter(topic string) *subscription {
	if sub, known := r.commonFilterCache[topic]; known {
		return sub
	}
	var found *configsyncv1.PulledTopic
	for _, t := range r.GetTopics() {
		if t.GetTopic() != topic {
			continue
		}
		if found != nil || t.GetSql() && t.GetExpression() == "" {
			return nil
		}
		found = t
	}
	if found == nil {
		return nil
	}
	sub := matchAll
	if found.GetSql() {
		sub = newSubscription(found.GetExpression(), "SQL92")
	}
	r.commonFilterCache[found.GetTopic()] = sub
	return sub
}

// coversSubVersion reports whether the filter of a pull with this subVersion is certainly among the roster's topics.
func (r *groupRoster) coversSubVersion(version int64) bool {
	isUnlisted := func(t *configsyncv1.PulledTopic) bool { return t.GetTopic() == "" }
	isAsNew := func(m *configsyncv1.RosterMember) bool { return m.GetPuller().GetHeartbeats().GetVersion() >= version }
	return r.streamEndedAt.IsZero() && r.GetComplete() && !slices.ContainsFunc(r.GetTopics(), isUnlisted) &&
		slices.ContainsFunc(r.GetMembers(), isAsNew)
}

// hasLaterSubVersion reports whether another connection with a member's client id has shown a higher subVersion.
func (r *groupRoster) hasLaterSubVersion(m *member, version int64) bool {
	return slices.ContainsFunc(r.GetMembers(), func(listed *configsyncv1.RosterMember) bool {
		other := listed.GetPuller()
		return other.GetClientId() == m.GetClientId() && other.GetAddress() != m.GetAddress() &&
			other.GetHeartbeats().GetVersion() > version
	})
}

// withAbsenceTimes returns a roster whose stream has ended, with the time for which each member has not been reported.
func (r *groupRoster) withAbsenceTimes(now time.Time) *configsyncv1.PullerRoster {
	aged := proto.CloneOf(r.PullerRoster)
	for _, m := range aged.GetMembers() {
		since := r.streamEndedAt
		if m.GetAbsence() != nil {
			since = r.receivedAt.Add(-m.GetAbsence().AsDuration())
		}
		m.Absence = durationpb.New(now.Sub(since))
	}
	return aged
}

// applyRoster keeps a coordinator's roster of a group.
func (gs *groupRegistry) applyRoster(b *Broker, news *configsyncv1.PullerRoster) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	name := news.GetGroup()
	if len(news.GetMembers())+len(news.GetProxies())+len(news.GetTopics()) == 0 {
		delete(gs.memberRosters[b], name)
		return
	}
	gs.memberRosters[b][name] = &groupRoster{
		PullerRoster: news, receivedAt: time.Now(), commonFilterCache: map[string]*subscription{},
	}
	if g := gs.byName[name]; g != nil {
		for c, p := range g.memberships {
			if gs.markIfMovedMember(p) || p.pullAwaitsFilter {
				p.pullAwaitsFilter = false
				c.wakePulls()
			}
		}
	}
}

// rostersOfEndedStreams returns the rosters from earlier streams, for a newly connected coordinator.
func (gs *groupRegistry) rostersOfEndedStreams(b *Broker) (kept []*configsyncv1.PullerRoster) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(gs.memberRosters[b],
		func(_ string, r *groupRoster) bool { return now.Sub(r.streamEndedAt) >= rosterLifetime })
	for _, r := range gs.memberRosters[b] {
		kept = append(kept, r.withAbsenceTimes(now))
	}
	return kept
}

// rosterOf returns a group's roster, from an open stream if there is one, with its broker group. Without any it returns
// an empty roster and nil. It needs the lock.
func (gs *groupRegistry) rosterOf(name string) (found *groupRoster, from *Broker) {
	found = noRoster
	for _, b := range silentLast(gs.brokers) {
		switch r := gs.memberRosters[b][name]; {
		case r == nil:
		case r.streamEndedAt.IsZero():
			return r, b
		case from == nil && time.Since(r.streamEndedAt) < rosterLifetime: // a coordinator of release 5 never replaces it
			found, from = r, b
		}
	}
	return found, from
}

var noRoster = &groupRoster{}

// commonFilter returns the filter that all members of a pull's group have for its topic. Without one it returns nil,
// and the next roster wakes the pulls of the connection. An SQL92 filter must certainly be the client's own, as
// another one would skip its messages.
func (gs *groupRegistry) commonFilter(p *pull, mustBeSQL bool) *subscription {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	r, _ := gs.rosterOf(p.group)
	sub := r.commonFilter(p.topic)
	if sub != nil && (sub.isSQL && r.coversSubVersion(p.subVersion) || !sub.isSQL && !mustBeSQL) {
		return sub
	}
	if at := p.conn.memberships[p.group]; at != nil {
		at.pullAwaitsFilter = true
	}
	return nil
}

// markIfMovedMember looks for a member that an unidentified client can be. A process numbers the requests on all its
// connections with one counter, so that member's last heartbeat has a lower number. It needs the lock.
func (gs *groupRegistry) markIfMovedMember(p *membership) (newlyFound bool) {
	if p.unidentified.mayBeMovedMember || !time.Now().Before(p.unidentified.heartbeatDeadline) {
		return false
	}
	r, _ := gs.rosterOf(p.name)
	if slices.ContainsFunc(r.GetMembers(), func(m *configsyncv1.RosterMember) bool {
		return p.unidentified.firstOpaque-m.GetPuller().GetHeartbeats().GetLastRequest() > 0
	}) {
		p.unidentified.mayBeMovedMember = true
		gs.markUnreported(p.name)
	}
	return p.unidentified.mayBeMovedMember
}

// nextHeartbeatSummary returns the summary of a member's heartbeats after a further heartbeat. It needs the lock.
func (gs *groupRegistry) nextHeartbeatSummary(p *membership, m *member, request int32) *configsyncv1.PullerHeartbeats {
	next := &configsyncv1.PullerHeartbeats{Proxy: gs.proxyID, FirstRequest: request, LastRequest: request}
	for _, sub := range m.subscriptions {
		next.Version = max(next.GetVersion(), sub.version)
	}
	if p.heartbeatSummary != nil && p.heartbeatSummary.GetVersion() == next.GetVersion() {
		next.FirstRequest = p.heartbeatSummary.GetFirstRequest()
	}
	r, _ := gs.rosterOf(p.name)
	next.Outdated = r.hasLaterSubVersion(m, next.GetVersion())
	return next
}

// mayHaveStaleFilters reports whether a member may have changed its filters since this connection's last heartbeat.
func (gs *groupRegistry) mayHaveStaleFilters(st memberState) bool {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	r, _ := gs.rosterOf(st.name)
	return r.hasLaterSubVersion(st.member, st.heartbeatSummary.GetVersion())
}

// countOtherProxies returns how many other proxies have a client of a group, and the broker group that relays to them.
func (gs *groupRegistry) countOtherProxies(name string) (n int, through *Broker) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	r, through := gs.rosterOf(name)
	for _, proxy := range r.GetProxies() {
		if proxy != gs.proxyID {
			n++
		}
	}
	return n, through
}
