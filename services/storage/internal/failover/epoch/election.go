package epoch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// ReasonSourceChanged ends a candidacy: the node with the best log no longer has what it promised with.
const ReasonSourceChanged = "SOURCE_CHANGED"

// Why a node withholds its vote; for the log.
const (
	voteOtherMembers   = "the candidate has other members"
	voteOtherSite      = "the standby has taken over"
	voteNotAwake       = "this node has not reached its peers for long enough"
	voteMasterServes   = "a master serves"
	voteDiskStalled    = "the disk of this node is stalled"
	voteOtherCandidate = "another candidate comes first"
	voteCopyLost       = "a log is missing that may be the only one with some messages"
)

// How far a log may end below the best one, bytes: for ha.priority to decide between them, and for config sync.
const (
	nearBest   = 1 << 20
	soonCopied = 32 << 20
)

// Refuses returns why the node makes no promise for r; with "" DecidePromise decides.
func (e *Elector) Refuses(s Self, r PromiseRequest) string {
	switch {
	case !r.Automatic || !e.rules.enabled(ruleSticky):
		return ""
	case r.Epoch.Number < e.candidacy(s): // promises to this node would depose the caller
		return voteOtherCandidate
	}
	return e.withholds(s, r)
}

// withholds returns why the node does not vote for the caller, "" when it does.
func (e *Elector) withholds(s Self, r PromiseRequest) string {
	returns := r.WasMaster && r.Known >= s.Lineage.HighestEpoch().Number
	unsure := e.paused(s) || !returns && (e.isolated(s) || s.within(e.Timeout, e.awake))
	favourite := int64(None)
	switch {
	case s.Site.Elsewhere:
		return voteOtherSite
	case s.within(e.Timeout, e.lastServed(s, r.NodeID)):
		return voteMasterServes
	case e.diskFault() == ReasonDiskStalled: // a candidate would wait for its promise in vain
		return voteDiskStalled
	case e.onlyCopyLost(s):
		return voteCopyLost
	case !sameMembers(r.Members, e.members(s)) && e.rules.enabled(ruleAgree):
		return voteOtherMembers
	case unsure && e.rules.enabled(ruleAwake):
		return voteNotAwake
	case e.standing:
		favourite = e.NodeID
	case s.within(e.Timeout, e.promiseDue(s)):
		favourite = e.promisedTo
	}
	if favourite == None || favourite == r.NodeID || !e.rules.enabled(rulePatience) {
		return ""
	}
	order := e.order(s)
	if at := slices.Index(order, r.NodeID); at >= 0 && at < slices.Index(order, favourite) && e.rules.enabled(ruleYield) {
		return ""
	}
	return voteOtherCandidate
}

// priority is ha.priority, or 0 where the node would not be a candidate now.
func (e *Elector) priority(s Self) int {
	if s.Stopping || s.Site.Elsewhere || s.Lineage.Role.Master() || e.diskFault() != "" || e.onlyCopyLost(s) {
		return 0
	}
	if e.rules.complete(s.Lineage) {
		return e.Priority
	}
	for i := range e.peers {
		if !e.Responds(s, i) || !e.peers[i].Ballot.Votes || !e.rules.enabled(ruleAllVote) {
			return 0
		}
	}
	return e.Priority
}

// runner is a node that would be a candidate.
type runner struct {
	Rank
	id       int64
	priority int
	sync     SyncState
}

// runners returns the nodes that would be candidates, this one included.
func (e *Elector) runners(s Self) []runner {
	all := []runner{{e.rules.rank(s.Lineage.Epochs, s.End), e.NodeID, e.priority(s), s.ConfigSync.State}}
	for i := range e.peers {
		if c := &e.peers[i]; e.Responds(s, i) {
			all = append(all, runner{e.rules.rank(c.Epochs, c.End), c.NodeID, c.Ballot.Priority, c.Ballot.ConfigSync})
		}
	}
	return slices.DeleteFunc(all, func(r runner) bool { return r.priority <= 0 })
}

// order returns the ids of the nodes that would be candidates, the preferred one first. Candidates yield to each other
// by it, so all have to compute the same: config sync counts only where none of them is of a version that ignores it.
func (e *Elector) order(s Self) []int64 {
	all := e.runners(s)
	return e.rules.sortRunners(all, !slices.ContainsFunc(all, func(r runner) bool { return r.sync == SyncUnknown }))
}

// sortRunners returns the ids by the highest epoch, then with bySync by config sync, then by priority and log.
func (w disabledRules) sortRunners(all []runner, bySync bool) []int64 {
	var best Rank
	for _, r := range all {
		if Less(best, r.Rank) {
			best = r.Rank
		}
	}
	for i, r := range all {
		if r.Epoch < best.Epoch || r.End < best.End-nearBest {
			all[i].priority = 0
		}
	}
	merit := func(r runner) int {
		switch {
		case !bySync || !w.enabled(ruleSyncFirst) || r.sync == SyncDown || r.End < best.End-soonCopied:
			return 0
		case r.sync == SyncUnknown || r.sync == SyncNotConfigured: // it may have one
			return 1
		}
		return 2
	}
	slices.SortFunc(all, func(a, b runner) int {
		return cmp.Or(cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(merit(b), merit(a)),
			cmp.Compare(b.priority, a.priority), cmp.Compare(b.End, a.End), cmp.Compare(a.id, b.id))
	})
	ids := make([]int64, len(all))
	for i, r := range all {
		ids[i] = r.id
	}
	return ids
}

// place returns how many peers should try before this node.
func (e *Elector) place(s Self) int {
	if !e.rules.enabled(ruleOrder) {
		return 0
	}
	return max(0, slices.Index(e.order(s), e.NodeID))
}

// Successors returns the peers that a master asks to take over, the preferred one first.
func (e *Elector) Successors(s Self) (peers []int) {
	if e.strandsTables(s) {
		return nil
	}
	for _, id := range e.rules.sortRunners(e.runners(s), true) {
		follows := func(c contact) bool {
			return c.NodeID == id && c.Epochs.Last().Key() == s.Lineage.Epochs.Last().Key()
		}
		if i := slices.IndexFunc(e.peers, follows); i >= 0 {
			peers = append(peers, i)
		}
	}
	return peers
}

// LeadState returns what DecideElected needs, but for Asked and Peers.
func (e *Elector) LeadState(s Self) LeadState {
	return LeadState{
		Lineage: s.Lineage, End: s.End, Sync: true, N: len(e.peers) + 1, Required: e.Required,
		Failover: true, Agreed: e.Agreed(s),
	}
}

// quorum reports whether this node could be elected by these peers.
func (e *Elector) quorum(s Self, voters []PeerState) bool {
	state := e.LeadState(s)
	state.Peers = voters
	_, waits := e.rules.countQuorum(state)
	return !waits
}

// Stand is the decision to be a candidate: end all links, save the epoch as Lineage.Candidate, with a new id where it
// has none, call Elector.Stands, and ask the peers for promises. Votes and Place are for the log.
type Stand struct {
	Epoch        epochs.Key
	Votes, Place int
}

// DecideStand decides whether a slave becomes a candidate now.
func (e *Elector) DecideStand(s Self) (Stand, bool) {
	since := e.lastServed(s, None)
	if e.standing || s.within(e.Timeout, since) || s.Now.Before(e.notBefore) || e.priority(s) == 0 {
		return Stand{}, false
	}
	since = latest(since, e.started, e.futile)
	if e.rules.enabled(rulePatience) {
		since = latest(since, e.promiseDue(s))
	}
	if e.rules.enabled(ruleAwake) {
		since = latest(since, e.awake)
		if e.paused(s) {
			return Stand{}, false
		}
	}
	place := e.place(s)
	if place > 0 && e.awaitsRestoredPeer(s) {
		return Stand{}, false
	}
	if !e.standsAtOnce(s, place) {
		since = latest(since, e.lastServedBy(s, func(int) bool { return true }))
	}
	first := e.wasMaster && e.rules.enabled(ruleFirst)
	if !first && s.within(e.Timeout+time.Duration(3*place)*e.Interval()+e.jitter, since) {
		return Stand{}, false
	}
	voters := slices.DeleteFunc(e.Current(s), func(h PeerState) bool { return !h.Ballot.Votes })
	stand := Stand{Epoch: e.nextKey(s), Votes: len(voters) + 1, Place: place}
	return stand, e.quorum(s, voters) || e.witnessElects(s, epochs.Key{}) || !e.rules.enabled(rulePrevote)
}

// awaitsRestoredPeer reports whether this node is empty, while a peer has a log that no epoch has begun yet. That peer
// should be the first master, because only its folder has the notes that a restore leaves beside the log.
func (e *Elector) awaitsRestoredPeer(s Self) bool {
	isRestored := func(h PeerState) bool { return h.End > 0 && len(h.Epochs) == 0 }
	return s.End == 0 && len(s.Lineage.Epochs) == 0 && slices.ContainsFunc(e.Current(s), isRestored)
}

// top returns the highest epoch number that this node, a peer, the witness or a refused slave knows of.
func (e *Elector) top(s Self) int64 {
	return max(Top(s.Lineage, e.Current(s)), e.record(s).Epoch.Number, s.Site.Floor(), s.OutsideEpoch)
}

// DecideTakeOver decides whether a slave becomes a candidate at the request of the master of epoch. It needs no votes.
func (e *Elector) DecideTakeOver(s Self, epoch epochs.Key) (Stand, bool) {
	peers := e.Current(s)
	follows := s.Lineage.Epochs.Last().Key() == epoch && s.Lineage.Promised == epoch
	return Stand{Epoch: epochs.Key{Number: e.top(s) + 1}},
		follows && !e.standing && e.priority(s) > 0 && e.quorum(s, peers)
}

// DecideElected decides what a candidate does with the answers to its request for promises: LeadNow; LeadCopy, with
// Own.Source, and decide again on the same answers; or LeadWait, which ends the candidacy once the Round is over.
func DecideElected(s LeadState) LeadDecision { return disabledRules(0).decideElected(s) }

func (w disabledRules) decideElected(s LeadState) LeadDecision {
	if d, done := w.countQuorum(s); done {
		return d
	}
	best, from := w.rank(s.Lineage.Epochs, s.End), None
	for i, h := range s.Peers {
		if r := w.rank(h.Epochs, h.End); h.Accepted && Less(best, r) {
			best, from = r, i
		}
	}
	if from != None && w.enabled(ruleCopy) {
		return LeadDecision{Action: LeadCopy, From: from}
	}
	return s.leadNow(true)
}

// Deadline is how long a candidate waits for promises: a Round, and more after it has lost, as disks may be slow.
func (e *Elector) Deadline(s Self) time.Duration {
	return e.Round()<<min(e.losses, 2) + e.slack(s, None)
}

// Stands records that the node has saved its candidacy.
func (e *Elector) Stands(s Self) { e.standing, e.tried = true, s.Lineage.Candidate }

// Lost records the end of a candidacy without an epoch, and returns the pause before the next one.
func (e *Elector) Lost(s Self) time.Duration {
	most := e.Timeout << min(e.losses, 2)
	if e.place(s) == 0 && e.rules.enabled(ruleYield) && e.losses < 3 {
		most = 3 * e.Interval() // the others yield to it; but one that fails again and again has to let them try
	}
	pause := e.Interval() + e.Jitter(most)
	e.standing, e.notBefore, e.jitter = false, s.Now.Add(pause), e.Jitter(e.Interval())
	e.losses++
	return pause
}

// Promised records that the node has promised an epoch to node id, which ends its own candidacy.
func (e *Elector) Promised(s Self, id int64) {
	e.promisedTo, e.promised, e.wasMaster, e.standing = id, s.Now, false, false
}

// Opened records that the node is about to accept writes.
func (e *Elector) Opened(s Self) {
	e.opened, e.served, e.wasMaster, e.standing, e.losses = s.Now, s.Now, false, false, 0
	if e.Witness != "" {
		e.openPair(s)
	}
}

// Outranked records that a writable master is about to step down, as a peer knows of a newer epoch. Its candidate may
// be gone: a master that could serve is the first to try again.
func (e *Elector) Outranked(s Self) {
	e.promisedTo, e.promised, e.wasMaster, e.notBefore = None, s.Now, e.serves(s), s.Now.Add(e.Round())
}

// Demoted records that an operator has made the node a slave: the others get the time to be elected first.
func (e *Elector) Demoted(s Self) { e.wasMaster, e.notBefore = false, s.Now.Add(3*e.Timeout) }
