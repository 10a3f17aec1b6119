package groups

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// A client uses a new route at once, and sends its next heartbeat up to 30 s later. Until then the proxy knows it only
// from the roster of its group, which the coordinators send to all proxies.

// rosterLifetime is how long a roster outlives its stream. No coordinator keeps an absent member for longer.
const rosterLifetime = 70 * time.Second

// groupRoster is a coordinator's latest list of a group's members, filters and proxies. Service.mu guards it.
type groupRoster struct {
	*configsyncv1.PullerRoster
	receivedAt        time.Time
	streamEndedAt     time.Time                     // when its stream ended; zero while that is open
	commonFilterCache map[string]*wire.Subscription // the results of commonFilter, by topic
}

// commonFilter returns the filter that all members have for a topic, or nil if there is no such filter.
func (r *groupRoster) commonFilter(topic string) *wire.Subscription {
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
	sub := wire.MatchAll
	if found.GetSql() {
		sub = wire.NewSubscription(found.GetExpression(), "SQL92")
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
func (r *groupRoster) hasLaterSubVersion(m *Member, version int64) bool {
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

// ApplyRoster keeps a coordinator's roster of a group.
func (s *Service) ApplyRoster(b *brokers.Broker, news *configsyncv1.PullerRoster) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := news.GetGroup()
	if len(news.GetMembers())+len(news.GetProxies())+len(news.GetTopics()) == 0 {
		delete(s.memberRosters[b], name)
		return
	}
	s.memberRosters[b][name] = &groupRoster{
		PullerRoster: news, receivedAt: time.Now(), commonFilterCache: map[string]*wire.Subscription{},
	}
	if g := s.byName[name]; g != nil {
		for c, p := range g.memberships {
			if s.markIfMovedMember(p) || p.pullAwaitsFilter {
				p.pullAwaitsFilter = false
				c.pulls.WakePulls()
			}
		}
	}
}

// RostersOfEndedStreams returns the rosters from earlier streams, for a newly connected coordinator.
func (s *Service) RostersOfEndedStreams(b *brokers.Broker) (kept []*configsyncv1.PullerRoster) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(s.memberRosters[b],
		func(_ string, r *groupRoster) bool { return now.Sub(r.streamEndedAt) >= rosterLifetime })
	for _, r := range s.memberRosters[b] {
		kept = append(kept, r.withAbsenceTimes(now))
	}
	return kept
}

// rosterOf returns a group's roster, from an open stream if there is one, with its broker group. Without any it returns
// an empty roster and nil. It needs the lock.
func (s *Service) rosterOf(name string) (found *groupRoster, from *brokers.Broker) {
	found = noRoster
	for _, b := range brokers.SilentLast(s.brokers) {
		switch r := s.memberRosters[b][name]; {
		case r == nil:
		case r.streamEndedAt.IsZero():
			return r, b
		case from == nil && time.Since(r.streamEndedAt) < rosterLifetime:
			found, from = r, b
		}
	}
	return found, from
}

var noRoster = &groupRoster{}

// commonFilter returns the filter that all members of a pull's group have for its topic. Without one it returns nil,
// and the next roster wakes the pulls of the connection. An SQL92 filter must certainly be the client's own, as
// another one would skip its messages.
func (s *Service) commonFilter(c *Conn, q FilterQuery, mustBeSQL bool) *wire.Subscription {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, _ := s.rosterOf(q.Group)
	sub := r.commonFilter(q.Topic)
	if sub != nil && (sub.IsSQL && r.coversSubVersion(q.SubVersion) || !sub.IsSQL && !mustBeSQL) {
		return sub
	}
	if at := c.memberships[q.Group]; at != nil {
		at.pullAwaitsFilter = true
	}
	return nil
}

// markIfMovedMember looks for a member that an unidentified client can be. A process numbers the requests on all its
// connections with one counter, so that member's last heartbeat has a lower number. It needs the lock.
func (s *Service) markIfMovedMember(p *membership) (newlyFound bool) {
	if p.unidentified.mayBeMovedMember || !time.Now().Before(p.unidentified.heartbeatDeadline) {
		return false
	}
	r, _ := s.rosterOf(p.name)
	if slices.ContainsFunc(r.GetMembers(), func(m *configsyncv1.RosterMember) bool {
		return p.unidentified.firstOpaque-m.GetPuller().GetHeartbeats().GetLastRequest() > 0
	}) {
		p.unidentified.mayBeMovedMember = true
		s.markUnreported(p.name)
	}
	return p.unidentified.mayBeMovedMember
}

// nextHeartbeatSummary returns the summary of a member's heartbeats after a further heartbeat. It needs the lock.
func (s *Service) nextHeartbeatSummary(p *membership, m *Member, request int32) *configsyncv1.PullerHeartbeats {
	next := &configsyncv1.PullerHeartbeats{Proxy: s.proxyID, FirstRequest: request, LastRequest: request}
	for _, sub := range m.subscriptions {
		next.Version = max(next.GetVersion(), sub.Version)
	}
	if p.heartbeatSummary != nil && p.heartbeatSummary.GetVersion() == next.GetVersion() {
		next.FirstRequest = p.heartbeatSummary.GetFirstRequest()
	}
	r, _ := s.rosterOf(p.name)
	next.Outdated = r.hasLaterSubVersion(m, next.GetVersion())
	return next
}

// mayHaveStaleFilters reports whether a member may have changed its filters since this connection's last heartbeat.
func (s *Service) mayHaveStaleFilters(group string, st MemberState) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, _ := s.rosterOf(group)
	return r.hasLaterSubVersion(st.Member, st.heartbeatSummary.GetVersion())
}

// CountOtherProxies returns how many other proxies have a client of a group, and the broker group that relays to them.
func (s *Service) CountOtherProxies(name string) (n int, through *brokers.Broker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, through := s.rosterOf(name)
	for _, proxy := range r.GetProxies() {
		if proxy != s.proxyID {
			n++
		}
	}
	return n, through
}
