package position

import configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"

// This file translates claims and answers to and from the messages of QueryPosition. It has no rules.

// Proto returns the claim as the proxy sends it.
func (c Claim) Proto() *configsyncv1.PositionClaim {
	m := &configsyncv1.PositionClaim{
		Committed: c.Unfinished, Next: c.Next, Chosen: c.Chosen, Kind: configsyncv1.PullerKind(c.Kind),
		Broadcaster: c.Broadcaster, CopyEnd: c.CopyEnd, Commits: c.Commits,
		Absence: configsyncv1.PullerAbsence(c.Absence), LeftAt: c.LeftAt,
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
		Broadcaster: m.GetBroadcaster(), CopyEnd: m.GetCopyEnd(), Commits: m.GetCommits(),
		Absence: Absence(m.GetAbsence()), LeftAt: m.GetLeftAt(),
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
