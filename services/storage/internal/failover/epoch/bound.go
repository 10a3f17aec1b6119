package epoch

// MaxEpochJump bounds how far the epoch of a caller may be above every epoch that a node knows of. Each attempt of a
// promotion takes one number, so a node may miss four billion attempts before it refuses a legal one.
const MaxEpochJump = 1 << 32

// maxEpoch bounds the epoch numbers that a node accepts, so that a candidate can always choose a higher one.
const maxEpoch = 1 << 62

// ReasonEpochTooFar is the reason when a caller names an epoch that no promotion can have led to. If such epochs were
// accepted, a few calls would use up the numbers, and the group could never have a master again.
const ReasonEpochTooFar = "EPOCH_TOO_FAR"

// epochOutOfRange reports whether a node that knows of epoch known refuses epoch e.
func epochOutOfRange(e, known int64) bool { return e > maxEpoch || e-known > MaxEpochJump }

// HighestKnownEpoch returns the highest epoch number that the node or one of its peers knows of or has tried.
func HighestKnownEpoch(l Lineage, peers []PeerState) int64 {
	top := max(l.HighestEpoch().Number, l.CandidateEpoch.Number)
	for _, h := range peers {
		top = max(top, h.HighestEpoch().Number, h.Ballot.CandidateEpoch)
	}
	return top
}
