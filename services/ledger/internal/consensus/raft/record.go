package raft

import (
	"fmt"
	"hash/fnv"
	"slices"
)

// MaxMembers is the largest size of a group. The limit lets the core count quorums in arrays of a fixed size.
const MaxMembers = 15

// Key distinguishes a member from all earlier and later members with the same id. A node draws a random key when it is
// added to a group. The members with which a group begins, or begins again after a recovery, have the key 0.
type Key uint64

// Member is one node of a group.
type Member struct {
	ID  NodeID
	Key Key
	// Address is where the other members reach this one. The core stores it, but never connects to it.
	Address string
	// Voter is false for a non-voter, which copies the log but counts for no quorum.
	Voter bool
}

// Record is a membership record: the complete list of a group's members, which Raft calls a configuration. A Record is
// immutable. A membership change appends an entry with a new Record.
type Record struct {
	// At names the log entry that holds the record. Index 0 means that the record lists the initial members and is not
	// in the log. This is unambiguous, because entry 0 is always a no-op or a client's entry.
	At Mark
	// Generation is the Generation.ID that the group had when the record was written. A recovery from one surviving
	// node changes that ID, so that the older records in the survivor's log are ignored.
	Generation uint64
	// Members is sorted by ID.
	Members []Member
}

func (r *Record) String() string { return fmt.Sprintf("%v at %d/%d", r.Members, r.At.Index, r.At.Term) }

// Member returns the member with the id.
func (r *Record) Member(id NodeID) (m Member, ok bool) {
	if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return r.Members[i], true
	}
	return Member{}, false
}

// Sum returns a hash of the members' ids. It is never 0.
func (r *Record) Sum() uint64 {
	h := fnv.New64a()
	for _, m := range r.Members {
		_, _ = h.Write(append([]byte(m.ID), 0)) // Writing to a hash never fails.
	}
	return h.Sum64() | 1
}

// Voters returns the number of voting members.
func (r *Record) Voters() int {
	n := 0
	for _, m := range r.Members {
		if m.Voter {
			n++
		}
	}
	return n
}
