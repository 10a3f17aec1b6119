package position

import configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"

// This file translates claims, answers and progress to and from their gRPC messages. It has no rules.

// Proto returns the claim as the proxy sends it.
func (c Claim) Proto() *configsyncv1.PositionClaim {
	m := &configsyncv1.PositionClaim{
		Committed: c.Unfinished, Next: c.Next, Chosen: c.Chosen, Kind: configsyncv1.PullerKind(c.Kind),
		Broadcaster: c.Broadcaster, CopyEnd: c.CopyEnd, Commits: c.Commits, Newcomer: c.Newcomer,
		Absence: configsyncv1.PullerAbsence(c.Absence), LeftAt: c.LeftAt, Visit: c.Visit.proto(),
	}
	if c.Basis.Known {
		m.Basis = &configsyncv1.PositionBasis{History: c.Basis.History, ResetEpoch: c.Basis.Resets}
	}
	if c.Start != nil {
		m.Start = &configsyncv1.GroupStart{Timestamp: c.Start.Timestamp}
	}
	return m
}

// ClaimOf returns the claim that the coordinator has received.
func ClaimOf(m *configsyncv1.PositionClaim) Claim {
	c := Claim{
		Unfinished: m.GetCommitted(), Next: m.GetNext(), Chosen: m.GetChosen(), Kind: Kind(m.GetKind()),
		Broadcaster: m.GetBroadcaster(), CopyEnd: m.GetCopyEnd(), Commits: m.GetCommits(), Newcomer: m.GetNewcomer(),
		Absence: Absence(m.GetAbsence()), LeftAt: m.GetLeftAt(), Visit: visitOf(m.GetVisit()),
	}
	if basis := m.GetBasis(); basis != nil {
		c.Basis = Basis{Known: true, History: basis.GetHistory(), Resets: basis.GetResetEpoch()}
	}
	if start := m.GetStart(); start != nil {
		c.Start = &Start{Timestamp: start.Timestamp}
	}
	return c
}

// Proto returns the verdict as the coordinator sends it.
func (v Verdict) Proto() configsyncv1.Verdict { return configsyncv1.Verdict(v) }

// AnswerOf returns the answer that the proxy has received.
func AnswerOf(m *configsyncv1.QueryPositionResponse) Answer {
	a := Answer{
		Verdict: Verdict(m.GetVerdict()), Offset: NoOffset, RewindTo: m.GetRewindTo(), Resets: m.GetResetEpoch(),
		History: m.GetHistory(), FromRelease3: m.GetServing() == nil,
	}
	if m.Offset != nil {
		a.Offset = m.GetOffset()
	}
	return a
}

func (v Visit) proto() *configsyncv1.PullerVisit {
	if v == (Visit{}) {
		return nil
	}
	return &configsyncv1.PullerVisit{
		Proxy: v.By.Proxy, Connection: v.By.Connection, Reading: v.Reading, ArrivedAt: v.ArrivedAt,
	}
}

func visitOf(m *configsyncv1.PullerVisit) Visit {
	return Visit{By: Visitor{m.GetProxy(), m.GetConnection()}, Reading: m.GetReading(), ArrivedAt: m.GetArrivedAt()}
}

// Proto returns the progress of a group in a queue as the proxy sends it.
func (p Progress) Proto(group, topic string, queueID int32) *configsyncv1.QueueProgress {
	return &configsyncv1.QueueProgress{
		Group: group, Queue: &configsyncv1.TopicQueue{Topic: topic, QueueId: queueID},
		Broadcaster: p.Broadcaster, Visit: p.Visit.proto(), Next: p.Next, History: p.History,
	}
}

// ProgressOf returns the progress that the coordinator has received.
func ProgressOf(m *configsyncv1.QueueProgress) Progress {
	return Progress{
		Visit: visitOf(m.GetVisit()), Broadcaster: m.GetBroadcaster(), History: m.GetHistory(), Next: m.GetNext(),
	}
}
