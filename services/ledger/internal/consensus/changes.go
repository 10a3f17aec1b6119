package consensus

import (
	"cmp"
	"errors"
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// ChangeKind says what a Change does.
type ChangeKind uint8

// Kinds of changes. Each alters one member, so that every majority of the new voters overlaps every one of the old.
const (
	Add     ChangeKind = iota + 1 // as a non-voter
	Promote                       // a non-voter that has caught up
	Remove
	Update // its address
)

// Change is an operator's order.
type Change struct {
	Kind ChangeKind
	// BasedOn is the index of the record that the operator saw. So an order that is repeated, or that crosses another
	// one, is refused.
	BasedOn raft.Index
	ID      raft.NodeID
	Key     raft.Key // Add: as Enlisted returned it on that node
	Address string   // Add, Update
}

// Errors of a change. Nothing was changed.
var (
	ErrNotLeader    = errors.New("consensus: only the leader changes members")
	ErrUnsettled    = errors.New("consensus: the last change or the leader's no-op is not committed, or a transfer runs")
	ErrOutdated     = errors.New("consensus: the members have changed since")
	ErrIDInUse      = errors.New("consensus: a member has this id")
	ErrAddressInUse = errors.New("consensus: another member has this address")
	ErrNoMember     = errors.New("consensus: no member has this id")
	ErrIsVoter      = errors.New("consensus: the member is a voter already")
	ErrBehind       = errors.New("consensus: the member has not caught up")
	ErrTooMany      = errors.New("consensus: the group or its record would be too large")
	ErrNoMajority   = errors.New("consensus: no majority of the new voters takes entries")
	ErrIsLeader     = errors.New("consensus: the leader must hand over before it is removed")
)

// CheckChange returns the error that ChangeMembers would return now.
func (c *Core) CheckChange(now raft.Ticks, ch Change) error {
	c.clock(now)
	_, err := c.plan(ch)
	return err
}

// ChangeMembers appends the record that results from a change. It is in force at once, and stays if it is committed.
func (c *Core) ChangeMembers(now raft.Ticks, ch Change) (*raft.Record, error) {
	c.clock(now)
	e, err := c.plan(ch)
	if err != nil {
		return nil, err
	}
	c.push(e)
	return e.Record, nil
}

// plan makes the entry of a change.
func (c *Core) plan(ch Change) (raft.Entry, error) {
	switch {
	case c.role != Leader:
		return raft.Entry{}, ErrNotLeader
	case c.committed < c.termStart: // a change of an earlier leader may stand in another log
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
	case !c.couldCommit(r) && c.now-c.leadsSince < c.cfg.ElectionMin: // the first answers may be on their way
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

// couldCommit says whether a majority of a record's voters would take it now. No change can undo a record that is not
// committed, and no entry is committed after it.
func (c *Core) couldCommit(r *raft.Record) bool {
	able := 0
	for _, m := range r.Members {
		if m.Voter && (m.ID == c.cfg.ID || c.takesEntries(c.peer(m.ID))) {
			able++
		}
	}
	return able > r.Voters()/2
}

// SetFull says whether this node's disk lacks room for entries. Its answers to heartbeats report that to the leader.
func (c *Core) SetFull(full bool) { c.full = full }

// takesEntries says whether a follower answers, has room, and is not stuck for another reason.
func (c *Core) takesEntries(d *member) bool {
	return c.answers(d) && !d.Full && c.now-d.goalAt <= c.cfg.ElectionMin
}

// answers says whether a follower has lately answered this leader, with all that it has promised.
func (c *Core) answers(d *member) bool {
	return !d.Learner && !d.Conflicts && d.Round > 0 && d.LastAnswer > c.now-c.cfg.ElectionMin
}

// pace is how well a follower keeps up. A count of entries would not do: a busy group commits thousands at once.
type pace struct {
	goal     raft.Index // the commit index at goalAt
	goalAt   raft.Ticks
	behindAt raft.Ticks // when it was last silent or full, or lacked what had been committed for ElectionMin
}

func (c *Core) notePace(d *member) {
	if !c.takesEntries(d) {
		d.behindAt = c.now
	}
	if d.Match >= d.goal {
		d.goal, d.goalAt = c.committed, c.now
	}
}

// caughtUp says whether a follower has kept up for so long that commits may wait for it.
func (c *Core) caughtUp(d *member) bool {
	return c.takesEntries(d) && c.now-d.behindAt >= c.cfg.ElectionMax
}

// Enlisted returns the hard state with which this node can be added to a group: under a new key, for which it has
// promised nothing, so that it needs no rejoin. One that it has got from that group before is kept. ok is false when
// the node is not empty. The caller saves the state, and then calls Begin.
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
