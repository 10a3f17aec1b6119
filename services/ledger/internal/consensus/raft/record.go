package raft

import (
	"fmt"
	"hash/fnv"
	"slices"
)

// MaxMembers bounds a group, so that quorums are counted in fixed arrays.
const MaxMembers = 15

// Key distinguishes a member from all others that had or will have its id. The members that a group or a generation
// began with have 0.
type Key uint64

// Member is one node of a group.
type Member struct {
	ID      NodeID
	Key     Key
	Address string // where the others reach it; the core only hands it through
	Voter   bool   // false: it copies the log, and is counted for nothing
}

// Record lists the members of a group. It is never changed: a change of members appends an entry with a new one.
type Record struct {
	// At is its entry. Index 0, which is always a no-op or a client's, stands for the members of the configuration.
	At Mark
	// Generation is the ID of the one that it is meant for. A recovered log still has the records of its parents.
	Generation uint64
	Members    []Member // in the order of their ids
}

func (r *Record) String() string { return fmt.Sprintf("%v at %d/%d", r.Members, r.At.Index, r.At.Term) }

// Member returns the member with the id.
func (r *Record) Member(id NodeID) (m Member, ok bool) {
	if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return r.Members[i], true
	}
	return Member{}, false
}

// Sum is the same for records with the same ids, and never 0.
func (r *Record) Sum() uint64 {
	h := fnv.New64a()
	for _, m := range r.Members {
		_, _ = h.Write(append([]byte(m.ID), 0)) // a hash does not fail
	}
	return h.Sum64() | 1
}

// Voters counts the members that decide.
func (r *Record) Voters() int {
	n := 0
	for _, m := range r.Members {
		if m.Voter {
			n++
		}
	}
	return n
}
