package epoch

import (
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Reasons about a master outside of a group's ha.peers. The group's nodes never call it, so they neither follow it nor
// see its epochs.
const (
	// ReasonNotListed is the reason of the unlisted master, and of an unlisted slave that lists itself as a member.
	ReasonNotListed = "NOT_LISTED"
	// ReasonOtherMaster is the reason of the group's own master, which refuses puts meanwhile.
	ReasonOtherMaster = "OTHER_MASTER"
)

// MasterClaim is what a master, or a node that is about to be promoted, says to nodes that may not list it.
type MasterClaim struct {
	// Address is the caller's address. It is empty if there is no claim.
	Address string
	// Epoch is the epoch that the caller would lose by stepping down. It is zero before a promotion.
	Epoch epochs.Key
	// ConfirmsPuts says that the caller confirms puts in Epoch.
	ConfirmsPuts bool
}

// NewMasterClaim returns the claim of a master whose log ends at end, and that was promoted with the epoch of the
// number promotion, or 0. It claims the first epoch since the promotion that has bytes, or else the last such epoch. A
// group that has followed this epoch has only taken the master off its list, so the master gives way, whatever epochs
// its restarts have begun since.
func NewMasterClaim(l Lineage, end, promotion int64, address string, confirms bool) MasterClaim {
	l.Epochs = l.Epochs.StartedBelow(end)
	i := slices.IndexFunc(l.Epochs, func(e epochs.Entry) bool { return e.Epoch >= promotion })
	if i >= 0 && promotion > 0 {
		l.Epochs = l.Epochs[:i+1]
	}
	if len(l.Epochs) == 0 {
		return MasterClaim{}
	}
	return MasterClaim{Address: address, Epoch: l.Epochs.Last().Key(), ConfirmsPuts: confirms}
}

// ClaimApplies reports whether a node has to say if it lists the caller of r: the caller is about to be promoted, or is
// a master of this group's log whose epoch the node has not followed.
func ClaimApplies(l Lineage, r PromiseRequest) bool {
	c := r.MasterClaim
	return c.Address != "" && (c.Epoch.Number == 0 || l.Epochs.First() == r.FirstEpoch && !l.Epochs.Has(c.Epoch))
}

// DoesNotList reports whether the peer's ha.peers lack the caller, which has this id.
func (h PeerState) DoesNotList(id int64) bool {
	return h.CallerUnlisted || len(h.Ballot.Members) > 0 && !slices.Contains(h.Ballot.Members, id)
}
