package raft

import "fmt"

// Identity tells a group from all others that had or will have its name. A recovery keeps it.
type Identity struct {
	ID uint64 // random; 0: none yet
	// Settled: every member has the id, so a node with entries and another id is no member. Until then the id of the
	// leader counts.
	Settled bool
}

// Excludes reports whether the two are known to be of different groups.
func (i Identity) Excludes(o Identity) bool { return i.ID != o.ID && (i.Settled || o.Settled) }

func (i Identity) String() string { return fmt.Sprintf("%016x", i.ID) }
