package epoch

import (
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// ForcedPromotion is what a master remembers of its forced promotion. The operator has given up the nodes that were
// silent then, and all that they had promised to each other. The zero value says that no node is given up.
type ForcedPromotion struct {
	// Epoch is the epoch that the promotion began. The record has no meaning in any other epoch.
	Epoch epochs.Key
	// Survivors are the ids of the master and of each node that has promised or followed that epoch.
	Survivors []int64
}

// NewForcedPromotion returns the record of a promotion that is about to begin its epoch.
func NewForcedPromotion(s LeadFacts) ForcedPromotion {
	if !s.IsPromotion || !s.Force {
		return ForcedPromotion{}
	}
	f := ForcedPromotion{Epoch: s.ProposedEpoch}.WithSurvivor(s.NodeID, s.NumNodes)
	for _, h := range s.Peers {
		f = f.WithSurvivor(h.NodeID, s.NumNodes)
	}
	return f
}

// WithSurvivor returns the record once a node has joined, in a group of n nodes.
func (f ForcedPromotion) WithSurvivor(id int64, n int) ForcedPromotion {
	if f.Epoch.Number == 0 || slices.Contains(f.Survivors, id) {
		return f
	}
	if len(f.Survivors)+1 >= n {
		return ForcedPromotion{}
	}
	return ForcedPromotion{f.Epoch, append(slices.Clone(f.Survivors), id)}
}

// DecideReplacementFollow lets an empty node follow in the place of one that a forced promotion has given up, although
// too few peers respond for DecideFollowWithoutPromise. All survivors must respond, as any of them may know of a later
// epoch. A survivor that has lost its folder gets no such exception, because it may have promised a later epoch itself.
func DecideReplacementFollow(l Lineage, id int64, peers []PeerState) FollowPermission {
	cannotVouch := func(survivor int64) bool {
		return !slices.ContainsFunc(peers, func(h PeerState) bool {
			return h.NodeID == survivor && h.Promised.Number > 0 && h.Ballot.CandidateEpoch == 0
		})
	}
	hasGivenUp := func(h PeerState) bool {
		return h.WritableMaster && len(h.PromotionSurvivors) > 0 && !slices.Contains(h.PromotionSurvivors, id) &&
			!slices.ContainsFunc(h.PromotionSurvivors, cannotVouch)
	}
	if !slices.ContainsFunc(peers, hasGivenUp) {
		return FollowPermission{NextLineage: l}
	}
	return DecideFollowWithoutPromise(l, peers, len(peers)+1, len(peers)) // The group consists of the nodes that respond.
}
