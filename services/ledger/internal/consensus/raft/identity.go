package raft

import "fmt"

// Identity distinguishes a group from all earlier and later groups with the same name. It stays the same when an
// operator recovers the group from one surviving node.
type Identity struct {
	// ID is a random number. It is 0 while the group has no id.
	ID uint64
	// Settled is true once the ID is final, because every member is known to have it. From then on, a node with entries
	// and another ID is not a member. Until then, followers adopt the ID of their leader.
	Settled bool
}

// Excludes reports whether i and o are known to belong to different groups.
func (i Identity) Excludes(o Identity) bool { return i.ID != o.ID && (i.Settled || o.Settled) }

func (i Identity) String() string { return fmt.Sprintf("%016x", i.ID) }
