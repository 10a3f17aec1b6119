package consensus

import (
	"cmp"
	"errors"
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// ChangeKind says what a Change does.
type ChangeKind uint8

// These are the kinds of changes. Each affects one member, so that every majority of the new voters overlaps every
// majority of the old voters.
const (
	Add     ChangeKind = iota + 1 // Add adds a node as a non-voter.
	Promote                       // Promote makes a voter of a non-voter that has caught up.
	Remove                        // Remove removes a voter or a non-voter.
	Update                        // Update changes a member's address.
)

// Change is an operator's request to change the members of the group.
type Change struct {
	Kind ChangeKind
	// BasedOn is the index of the membership record that the operator saw. The change is refused if that record is no
	// longer the newest, which catches duplicate and concurrent requests.
	BasedOn raft.Index
	ID      raft.NodeID
	// Key is used by Add. It is the random number that sets the new node apart from earlier members with the same id.
	// The new node draws it in Core.Enlisted.
	Key raft.Key
	// Address is used by Add and Update.
	Address string
}

// CheckChange and ChangeMembers return these errors. Each means that the members are unchanged.
var (
	ErrNotLeader    = errors.New("consensus: only the leader changes members")
	ErrUnsettled    = errors.New("consensus: a membership change or a change of the leader is still in progress")
	ErrOutdated     = errors.New("consensus: the members have changed since they were listed")
	ErrIDInUse      = errors.New("consensus: a member already has this id")
	ErrAddressInUse = errors.New("consensus: another member has this address")
	ErrNoMember     = errors.New("consensus: no member has this id")
	ErrIsVoter      = errors.New("consensus: the member is a voter already")
	ErrBehind       = errors.New("consensus: the member has not caught up")
	ErrTooMany      = errors.New("consensus: the group would have too many members, or their list would be too large")
	ErrNoMajority   = errors.New("consensus: the change would leave too few working voters to form a majority")
	ErrIsLeader     = errors.New("consensus: the leader cannot be removed until it has transferred leadership")
)

// CheckChange returns the error that ChangeMembers would return now.
func (c *Core) CheckChange(now raft.Ticks, ch Change) error {
	c.clock(now)
	_, err := c.plan(ch)
	return err
}

// ChangeMembers appends the membership record that results from a change, and returns it. The record takes effect at
// once, but a later leader may truncate it unless it is committed.
func (c *Core) ChangeMembers(now raft.Ticks, ch Change) (*raft.Record, error) {
	c.clock(now)
	e, err := c.plan(ch)
	if err != nil {
		return nil, err
	}
	c.push(e)
	return e.Record, nil
}

// plan validates a change, and returns the entry that holds the resulting membership record.
func (c *Core) plan(ch Change) (raft.Entry, error) {
	switch {
	case c.role != Leader:
		return raft.Entry{}, ErrNotLeader
	case c.committed < c.termStart:
		// Until this leader has committed an entry of its own term, an earlier leader's uncommitted change may
		// survive in another node's log. Together, the two changes could create majorities that do not overlap.
		return raft.Entry{}, ErrUnsettled
	case !c.recordCommitted():
		return raft.Entry{}, ErrUnsettled
	case c.transferee != "" || c.founding:
		return raft.Entry{}, ErrUnsettled
	case ch.BasedOn != c.record().At.Index:
		return raft.Entry{}, ErrOutdated
	}
	members, err := c.changed(ch)
	if err != nil {
		return raft.Entry{}, err
	}
	r := &raft.Record{
		At: raft.Mark{Index: c.log.Last + 1, Term: c.hard.Term}, Generation: c.hard.Generation.ID, Members: members,
	}
	payload := c.cfg.Encode(r)
	switch {
	case len(members) > maxPeers || payload == nil:
		return raft.Entry{}, ErrTooMany
	case !c.couldCommit(r) && c.now-c.leadsSince < c.cfg.ElectionMin:
		// Too few voters have answered, but the leader is so new that their first answers may still be on their way. So
		// the caller gets a temporary error.
		return raft.Entry{}, ErrUnsettled
	case !c.couldCommit(r):
		return raft.Entry{}, ErrNoMajority
	case ch.Kind == Remove && ch.ID == c.cfg.ID:
		return raft.Entry{}, ErrIsLeader
	}
	return raft.Entry{
		Index: r.At.Index, Term: r.At.Term, Kind: raft.Members, Size: len(payload), Payload: payload, Record: r,
	}, nil
}

// changed returns the members after a change.
func (c *Core) changed(ch Change) ([]raft.Member, error) {
	members := slices.Clone(c.record().Members)
	i := slices.IndexFunc(members, func(m raft.Member) bool { return m.ID == ch.ID })
	hasAddress := func(m raft.Member) bool { return m.Address == ch.Address && m.ID != ch.ID }
	switch {
	case ch.Kind == Add && i >= 0:
		return nil, ErrIDInUse
	case ch.Kind != Add && i < 0:
		return nil, ErrNoMember
	case (ch.Kind == Add || ch.Kind == Update) && slices.ContainsFunc(members, hasAddress):
		return nil, ErrAddressInUse
	case ch.Kind == Promote && members[i].Voter:
		return nil, ErrIsVoter
	case ch.Kind == Promote && !c.caughtUp(c.peer(ch.ID)):
		return nil, ErrBehind
	}
	switch ch.Kind {
	case Add:
		members = append(members, raft.Member{ID: ch.ID, Key: ch.Key, Address: ch.Address})
	case Promote:
		members[i].Voter = true
	case Remove:
		members = slices.Delete(members, i, i+1)
	case Update:
		members[i].Address = ch.Address
	}
	slices.SortFunc(members, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	return members, nil
}

// couldCommit reports whether a majority of the voters in r is able to store entries now. Without such a majority the
// group would be stuck: neither r nor any later entry could be committed, and no further change could undo r.
func (c *Core) couldCommit(r *raft.Record) bool {
	able := 0
	for _, m := range r.Members {
		if m.Voter && (m.ID == c.cfg.ID || c.takesEntries(c.peer(m.ID))) {
			able++
		}
	}
	return able > r.Voters()/2
}

// SetFull tells the core whether this node's disk lacks room for entries. The node reports that to the leader in its
// answers to heartbeats.
func (c *Core) SetFull(full bool) { c.full = full }

// takesEntries reports whether a follower is able to store entries: it answers, its disk has room, and it keeps up with
// the commit index.
func (c *Core) takesEntries(d *member) bool {
	return c.answers(d) && !d.Full && c.now-d.goalAt <= c.cfg.ElectionMin
}

// answers reports whether a follower has answered this leader within ElectionMin. A follower does not count if it may
// have lost votes or entries (Learner), or if its committed entries conflict with the leader's log.
func (c *Core) answers(d *member) bool {
	return !d.Learner && !d.Conflicts && d.Round > 0 && d.LastAnswer > c.now-c.cfg.ElectionMin
}

// pace tracks how well a follower keeps up with the commit index. It measures the lag in time rather than in entries,
// because a busy group commits thousands of entries at once.
type pace struct {
	// goal is the index that the follower has to reach next. It is the leader's commit index as of the time goalAt.
	// When the follower reaches it, both fields get the current values, so an old goalAt shows that the follower lags.
	goal   raft.Index
	goalAt raft.Ticks
	// behindAt is the last time at which the follower did not answer, had a full disk, or had been short of its goal
	// for longer than ElectionMin.
	behindAt raft.Ticks
}

func (c *Core) notePace(d *member) {
	if !c.takesEntries(d) {
		d.behindAt = c.now
	}
	if d.Match >= d.goal {
		d.goal, d.goalAt = c.committed, c.now
	}
}

// caughtUp reports whether a follower has kept up for at least ElectionMax, so that it can become a voter without
// delaying commits.
func (c *Core) caughtUp(d *member) bool {
	return c.takesEntries(d) && c.now-d.behindAt >= c.cfg.ElectionMax
}

// Enlisted prepares an empty node for being added to a group, and returns the hard state that the node needs for that.
// The state has a new random key, which sets the node apart from earlier members with the same id. The node cannot have
// forgotten a vote under a new key, so it need not regain its right to vote as a wiped node must. If the node was
// already prepared for this group, it keeps its key. ok is false if the node is not empty. The caller must save the
// state and then call Begin.
func (c *Core) Enlisted(group raft.Identity, g raft.Generation) (h raft.HardState, ok bool) {
	h = c.hard
	switch {
	case h.Term != 0 || c.log.Last != raft.NoIndex || h.Voter && h.Key == 0 || h.Generation.After(g):
		return h, false
	case h.Key == 0 || h.Generation != g || h.Group.Excludes(group):
		h = raft.HardState{Voter: true, Key: raft.Key(c.cfg.Random.Uint64() | 1), Generation: g}
	}
	h.Group = group
	return h, true
}
