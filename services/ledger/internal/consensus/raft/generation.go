package raft

import "fmt"

// Generation is one history of a group's log. A recovery begins a new one, in which terms and indexes may stand for
// other entries than before. The zero value is the first.
type Generation struct {
	Number uint64 // one more than the parent's
	ID     uint64 // distinguishes generations of one number; the later one has the higher
	Parent uint64 // ID of the generation that it was recovered from
	Shared Index  // the entries up to here are the parent's committed ones
}

// After reports whether g is newer than o.
func (g Generation) After(o Generation) bool {
	return g.Number > o.Number || g.Number == o.Number && g.ID > o.ID
}

func (g Generation) String() string { return fmt.Sprintf("%d.%x", g.Number, g.ID) }

// Suffix follows the group's name where releases compare names that know neither generations nor changes of members,
// so that they refuse what they would misread. It is empty for a group that has had neither.
func Suffix(g Generation, changed bool) string {
	suffix := ""
	if g.Number > 0 {
		suffix = "#" + g.String()
	}
	if changed {
		suffix += "+members"
	}
	return suffix
}

// Recovered returns the hard state with which the node self founds a new generation of the given id. Its log ends with
// the term last, and is committed up to the given index. Only an operator's explicit order may write it.
func (h HardState) Recovered(self NodeID, id uint64, last Term, committed Index) HardState {
	return HardState{
		Term: max(h.Term, last) + 1, Vote: self, Voter: true, Founding: true, Group: h.Group,
		Generation: Generation{Number: h.Generation.Number + 1, ID: id, Parent: h.Generation.ID, Shared: committed},
	}
}
