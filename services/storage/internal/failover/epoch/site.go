package epoch

import (
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// A group with a standby has two sites: its nodes, and the standby. Each generation belongs to one of them, and only
// that site may have a master. The sites take turns, so they never choose the same generation, not even while they
// cannot reach each other.

// ReasonFenced is the reason of a node whose log is of an earlier generation than the other site has begun.
const ReasonFenced = "FENCED"

// Site is the highest generation that a node knows of. The zero value is for nodes whose standby has never served.
type Site struct {
	Generation int64
	// Elsewhere says that the generation belongs to the other site. The node then neither leads nor votes.
	Elsewhere bool
	// Joined allows the site without the generation to give up its own history, and to copy the other site. It is set
	// by a planned switch or by an operator.
	Joined bool
}

// SiteReport is what nodes tell each other about the sites, with each PromiseRequest and its answer.
type SiteReport struct {
	Site
	// Address is the sender's address, and is empty if there is no report. LogID is the id of its first epoch.
	Address string
	LogID   uint64
	// ToOtherSite says that the sender takes the receiver for a node of the other site.
	ToOtherSite bool
	// CopyObstacle is why the sender does not copy the other site, and HasArchive says that it has an archive.
	CopyObstacle string
	HasArchive   bool
	// SwitchEpochID and SwitchEnd ask the master of that epoch for the next generation, if its log ends there.
	SwitchEpochID uint64
	SwitchEnd     int64
}

// EpochFloor returns the number that each new epoch must exceed.
func (s Site) EpochFloor() int64 { return epochs.GenerationFloor(s.Generation) }

// IsNewerThanLog reports whether a log has no epoch of this generation.
func (s Site) IsNewerThanLog(l epochs.History) bool {
	return epochs.GenerationOf(l.Last().Epoch) < s.Generation
}

// FencesLog reports whether a node with this log must not serve consumers.
func (s Site) FencesLog(l epochs.History) bool { return s.Elsewhere && s.IsNewerThanLog(l) }

// FollowsOtherSite reports whether a node copies the other site. An empty node among fenced ones does not: if their
// fence were lifted, its copy would outrank their logs.
func (s Site) FollowsOtherSite(l epochs.History, standby bool) bool {
	return s.Elsewhere && (s.Joined || !s.IsNewerThanLog(l) || standby && len(l) == 0)
}

// IsSwitchPending reports whether a planned switch has given this site the generation, which the node has not used.
func (s Site) IsSwitchPending(l Lineage) bool {
	return !s.Elsewhere && s.Joined && !l.Role.IsMaster() && s.IsNewerThanLog(l.Epochs)
}

// NextGeneration returns the next generation, which belongs to the site that lacks this one.
func (s Site) NextGeneration(l Lineage, joined bool) Site {
	last := max(s.Generation, epochs.GenerationOf(l.HighestEpoch().Number))
	return Site{Generation: last + 1, Elsewhere: !s.Elsewhere, Joined: joined}
}

// AfterReport returns the Site of a node whose log ends at end after a report. A node without a history cannot tell by
// the log whether the sender is of its group, so it believes only a sender that its configuration lists.
func (s Site) AfterReport(l Lineage, end int64, n SiteReport, listed bool) Site {
	said, blank := n.Site, len(l.Epochs) == 0
	said.Elsewhere = n.Elsewhere != n.ToOtherSite
	sameLog := !blank && n.LogID == l.Epochs.First().ID
	switch {
	case said.Generation >= epochs.GenerationOf(maxEpoch), said.Generation < epochs.GenerationOf(l.HighestEpoch().Number):
	case !sameLog && (!listed || !blank && end > 0):
	case !sameLog && n.ToOtherSite && !said.Elsewhere: // The generation belongs to a log that this node does not have.
	case said.Generation > s.Generation:
		return said
	case said.Generation == s.Generation && said.Elsewhere == s.Elsewhere:
		s.Joined = s.Joined || said.Joined
	}
	return s
}

// FencedNodesNeeded returns how many of a site's n nodes must be fenced so that the others cannot elect a master.
func FencedNodesNeeded(master PeerState, n int) int {
	if !master.Ballot.HasFailover {
		return 1
	}
	return min(n, max(master.RequiredSlaves, master.GroupAcks.Max)+1)
}

// CopiesNeededForSwitch returns how many peers must have the entire log before their site gets the generation. They
// suffice to promote the node and to confirm its puts, and each election without that node includes one of them.
func CopiesNeededForSwitch(n, confirmedBy int) int {
	if confirmedBy == 0 {
		return 0
	}
	return min(n-1, max(confirmedBy, n-confirmedBy-1))
}

// OnGenerationChanged makes the node count a master's silence anew, so that the node which an operator has chosen can
// become the master before an election begins.
func (e *Elector) OnGenerationChanged(s LocalState) {
	e.connectedSince, e.wasMaster, e.lastCandidacyEpoch = s.Now, false, epochs.Key{}
}
