package epoch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// ReasonSourceChanged ends a candidacy: the best-ranked log has changed since its node made the promise.
const ReasonSourceChanged = "SOURCE_CHANGED"

// These texts are logged when a node refuses its vote.
const (
	voteOtherMembers   = "the candidate has other members"
	voteOtherSite      = "the standby has taken over"
	voteNotAwake       = "this node has not reached its peers for long enough"
	voteMasterServes   = "a master serves"
	voteDiskStalled    = "the disk of this node is stalled"
	voteOtherCandidate = "another candidate comes first"
	voteCopyLost       = "a log is missing that may be the only one with some messages"
)

// A candidate's ha.priority and config sync node count only if its log is at most so many bytes behind the best log.
const (
	maxLagForPriority   = 1 << 20
	maxLagForConfigSync = 32 << 20
)

// PromiseRefusal returns why the node refuses to promise the epoch of r, or "" if DecidePromise is to decide.
func (e *Elector) PromiseRefusal(s LocalState, r PromiseRequest) string {
	switch {
	case !r.IsElection || !e.rules.enabled(ruleSticky):
		return ""
	case r.Epoch.Number < e.candidateEpoch(s): // promises to this node would depose the caller
		return voteOtherCandidate
	}
	return e.voteRefusal(s, r)
}

// voteRefusal returns why the node does not vote for the caller, "" when it does.
func (e *Elector) voteRefusal(s LocalState, r PromiseRequest) string {
	returns := r.WasMaster && r.HighestEpoch >= s.Lineage.HighestEpoch().Number
	unsure := e.wasProcessPaused(s) || !returns && (e.isolated(s) || s.isRecent(e.Timeout, e.connectedSince))
	favourite := int64(None)
	switch {
	case s.Site.Elsewhere:
		return voteOtherSite
	case s.isRecent(e.Timeout, e.masterServedAt(s, r.NodeID)):
		return voteMasterServes
	case e.diskFault() == ReasonDiskStalled: // a candidate would wait for its promise in vain
		return voteDiskStalled
	case e.onlyCopyLost(s):
		return voteCopyLost
	case !sameMembers(r.Members, e.members(s)) && e.rules.enabled(ruleAgree):
		return voteOtherMembers
	case unsure && e.rules.enabled(ruleAwake):
		return voteNotAwake
	case e.isCandidate:
		favourite = e.NodeID
	case s.isRecent(e.Timeout, e.candidateWaitStart(s)):
		favourite = e.promisedTo
	}
	if favourite == None || favourite == r.NodeID || !e.rules.enabled(ruleOneVote) {
		return ""
	}
	order := e.candidateOrder(s)
	if at := slices.Index(order, r.NodeID); at >= 0 && at < slices.Index(order, favourite) && e.rules.enabled(ruleYield) {
		return ""
	}
	return voteOtherCandidate
}

// priorityNow is ha.priority, or 0 where the node would not be a candidate now.
func (e *Elector) priorityNow(s LocalState) int {
	if s.Stopping || s.Site.Elsewhere || s.Lineage.Role.IsMaster() || e.diskFault() != "" || e.onlyCopyLost(s) {
		return 0
	}
	if e.rules.complete(s.Lineage) {
		return e.Priority
	}
	for i := range e.peers {
		if !e.PeerResponds(s, i) || !e.peers[i].Ballot.GrantsVote || !e.rules.enabled(ruleAllVote) {
			return 0
		}
	}
	return e.Priority
}

// candidateRank is a node that would be a candidate.
type candidateRank struct {
	Rank
	id         int64
	priority   int
	configSync ConfigSyncState
}

// candidates returns the nodes that would be candidates, this one included.
func (e *Elector) candidates(s LocalState) []candidateRank {
	all := []candidateRank{{e.rules.rankLog(s.Lineage.Epochs, s.End), e.NodeID, e.priorityNow(s), s.ConfigSync.State}}
	for i := range e.peers {
		if c := &e.peers[i]; e.PeerResponds(s, i) {
			all = append(all, candidateRank{e.rules.rankLog(c.Epochs, c.End), c.NodeID, c.Ballot.Priority, c.Ballot.ConfigSync})
		}
	}
	return slices.DeleteFunc(all, func(r candidateRank) bool { return r.priority <= 0 })
}

// candidateOrder returns the ids of the nodes that would be candidates, the preferred one first.
func (e *Elector) candidateOrder(s LocalState) []int64 {
	return e.rules.sortCandidates(e.candidates(s))
}

// sortCandidates returns the ids by the highest epoch, then by config sync, then by priority and log.
func (w disabledRules) sortCandidates(all []candidateRank) []int64 {
	var best Rank
	for _, r := range all {
		if RanksBelow(best, r.Rank) {
			best = r.Rank
		}
	}
	for i, r := range all {
		if r.Epoch < best.Epoch || r.End < best.End-maxLagForPriority {
			all[i].priority = 0
		}
	}
	merit := func(r candidateRank) int {
		switch {
		case !w.enabled(ruleSyncFirst) || r.configSync == SyncDown || r.End < best.End-maxLagForConfigSync:
			return 0
		case r.configSync <= SyncNotConfigured: // The node may have a config sync node.
			return 1
		}
		return 2
	}
	slices.SortFunc(all, func(a, b candidateRank) int {
		return cmp.Or(cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(merit(b), merit(a)),
			cmp.Compare(b.priority, a.priority), cmp.Compare(b.End, a.End), cmp.Compare(a.id, b.id))
	})
	ids := make([]int64, len(all))
	for i, r := range all {
		ids[i] = r.id
	}
	return ids
}

// candidatePosition returns how many peers should try before this node.
func (e *Elector) candidatePosition(s LocalState) int {
	if !e.rules.enabled(ruleOrder) {
		return 0
	}
	return max(0, slices.Index(e.candidateOrder(s), e.NodeID))
}

// Successors returns the peers that a master asks to take over, the preferred one first.
func (e *Elector) Successors(s LocalState) (peers []int) {
	// The slave of a pair needs this node's promise. Each election that it loses for that would delay its next one.
	cannotPromise := len(e.peers) == 1 && e.voteSaveFailure != ""
	if cannotPromise || e.slaveHasStaleTables(s) {
		return nil
	}
	for _, id := range e.candidateOrder(s) {
		follows := func(c peerContact) bool {
			return c.NodeID == id && c.Epochs.Last().Key() == s.Lineage.Epochs.Last().Key()
		}
		if i := slices.IndexFunc(e.peers, follows); i >= 0 {
			peers = append(peers, i)
		}
	}
	return peers
}

// LeadFacts returns what DecideCandidateStep needs, except for ProposedEpoch and Peers.
func (e *Elector) LeadFacts(s LocalState) LeadFacts {
	return LeadFacts{
		Lineage: s.Lineage, End: s.End, SyncMaster: true, NumNodes: len(e.peers) + 1, RequiredSlaves: e.RequiredSlaves,
		HasFailover: true, MembersAgreed: e.MembersAgreed(s),
	}
}

// isQuorum reports whether this node could be elected by these peers.
func (e *Elector) isQuorum(s LocalState, voters []PeerState) bool {
	state := e.LeadFacts(s)
	state.Peers = voters
	_, waits := e.rules.waitForQuorum(state)
	return !waits
}

// Candidacy is the decision to be a candidate: end all links, save the epoch as Lineage.CandidateEpoch, with a new id
// where it has none, call Elector.OnCandidacy, and ask the peers for promises. VoteCount and Position are only logged.
type Candidacy struct {
	Epoch               epochs.Key
	VoteCount, Position int
}

// DecideCandidacy decides whether a slave becomes a candidate now.
func (e *Elector) DecideCandidacy(s LocalState) (Candidacy, bool) {
	since := e.masterServedAt(s, None)
	if e.isCandidate || s.isRecent(e.Timeout, since) || s.Now.Before(e.noCandidacyBefore) || e.priorityNow(s) == 0 {
		return Candidacy{}, false
	}
	since = latest(since, e.startedAt, e.electionFutileAt)
	if e.rules.enabled(ruleOneVote) {
		since = latest(since, e.candidateWaitStart(s))
	}
	if e.rules.enabled(ruleAwake) {
		if !e.wasElectedTooLate(s) {
			since = latest(since, e.connectedSince)
		}
		if e.wasProcessPaused(s) {
			return Candidacy{}, false
		}
	}
	place := e.candidatePosition(s)
	if place > 0 && e.awaitsRestoredPeer(s) {
		return Candidacy{}, false
	}
	if !e.campaignsAtOnce(s, place) {
		since = latest(since, e.masterServedAtAmong(s, func(int) bool { return true }))
	}
	first := e.wasMaster && e.rules.enabled(ruleFirst)
	if !first && s.isRecent(e.Timeout+time.Duration(3*place)*e.HeartbeatInterval()+e.jitter, since) {
		return Candidacy{}, false
	}
	voters := slices.DeleteFunc(e.RespondingPeers(s), func(h PeerState) bool { return !h.Ballot.GrantsVote })
	stand := Candidacy{Epoch: e.nextCandidacyEpoch(s), VoteCount: len(voters) + 1, Position: place}
	return stand, e.isQuorum(s, voters) || e.witnessElects(s, epochs.Key{}) || !e.rules.enabled(rulePrevote)
}

// wasElectedTooLate reports whether the witness has saved this node's last candidacy, which has begun no epoch. The
// witness was then silent for its slow disk, and the old master could not go on alone any more.
func (e *Elector) wasElectedTooLate(s LocalState) bool {
	saved := e.witnessRecord(s).Epoch
	return saved == e.lastCandidacyEpoch && saved.Number > s.Lineage.Epochs.Last().Epoch
}

// awaitsRestoredPeer reports whether this node is empty, while a peer has a log that no epoch has begun yet. That peer
// should be the first master, because only its folder has the files that a restore leaves beside the log.
func (e *Elector) awaitsRestoredPeer(s LocalState) bool {
	isRestored := func(h PeerState) bool { return h.End > 0 && len(h.Epochs) == 0 }
	return s.End == 0 && len(s.Lineage.Epochs) == 0 && slices.ContainsFunc(e.RespondingPeers(s), isRestored)
}

// highestEpoch returns the highest epoch number that this node, a peer, the witness or a refused slave knows of.
func (e *Elector) highestEpoch(s LocalState) int64 {
	known := HighestKnownEpoch(s.Lineage, e.RespondingPeers(s))
	return max(known, e.witnessRecord(s).Epoch.Number, s.Site.EpochFloor(), s.RefusedSlaveEpoch)
}

// DecideTakeOver decides whether a slave becomes a candidate at the request of the master of epoch. It needs no votes.
func (e *Elector) DecideTakeOver(s LocalState, epoch epochs.Key) (Candidacy, bool) {
	peers := e.RespondingPeers(s)
	follows := s.Lineage.Epochs.Last().Key() == epoch && s.Lineage.Promised == epoch
	return Candidacy{Epoch: epochs.Key{Number: e.highestEpoch(s) + 1}},
		follows && !e.isCandidate && e.priorityNow(s) > 0 && e.isQuorum(s, peers)
}

// DecideCandidateStep decides what a candidate does with the answers to its request for promises: after LeadCopy, which
// uses SlaveState.CopySource, it decides again on the same answers. LeadWait ends the candidacy after RoundTimeout.
func DecideCandidateStep(s LeadFacts) LeadDecision { return allEnabled.decideCandidateStep(s) }

func (w disabledRules) decideCandidateStep(s LeadFacts) LeadDecision {
	if d, done := w.waitForQuorum(s); done {
		return d
	}
	best, from := w.rankLog(s.Lineage.Epochs, s.End), None
	for i, h := range s.Peers {
		if r := w.rankLog(h.Epochs, h.End); h.GavePromise && RanksBelow(best, r) {
			best, from = r, i
		}
	}
	if from != None && w.enabled(ruleCopy) {
		return LeadDecision{Action: LeadCopy, CopyFromPeer: from}
	}
	return w.leadNowDecision(s, true)
}

// PromiseTimeout is how long a candidate waits for promises: RoundTimeout, and more after a loss, as disks may be slow.
func (e *Elector) PromiseTimeout(s LocalState) time.Duration {
	return e.RoundTimeout()<<min(e.lostElections, 2) + e.slowDiskDelay(s, None)
}

// OnCandidacy records that the node has saved its candidacy.
func (e *Elector) OnCandidacy(s LocalState) {
	e.isCandidate, e.lastCandidacyEpoch = true, s.Lineage.CandidateEpoch
}

// OnElectionLost records the end of a candidacy without an epoch, and returns the pause before the next one.
func (e *Elector) OnElectionLost(s LocalState) time.Duration {
	most := e.Timeout << min(e.lostElections, 2)
	if e.candidatePosition(s) == 0 && e.rules.enabled(ruleYield) && e.lostElections < 3 {
		most = 3 * e.HeartbeatInterval() // The preferred candidate retries soon, unless it keeps failing.
	}
	pause := e.HeartbeatInterval() + e.Jitter(most)
	e.isCandidate, e.noCandidacyBefore, e.jitter = false, s.Now.Add(pause), e.Jitter(e.HeartbeatInterval())
	e.lostElections++
	return pause
}

// OnPromised records that the node has promised an epoch to node id, which ends its own candidacy.
func (e *Elector) OnPromised(s LocalState, id int64) {
	e.promisedTo, e.promisedAt, e.wasMaster, e.isCandidate = id, s.Now, false, false
}

// OnWritable records that the node is about to accept writes.
func (e *Elector) OnWritable(s LocalState) {
	e.becameWritableAt, e.servedAsMasterAt, e.wasMaster, e.isCandidate, e.lostElections = s.Now, s.Now, false, false, 0
	if e.WitnessAddress != "" {
		e.initSoloState(s)
	}
}

// OnOutranked records that a writable master is about to step down, as a peer knows of a newer epoch. That epoch's
// candidate may be gone, so a master that could serve is the first to try again.
func (e *Elector) OnOutranked(s LocalState) {
	e.promisedTo, e.promisedAt, e.wasMaster, e.noCandidacyBefore =
		None, s.Now, e.isServingMaster(s), s.Now.Add(e.RoundTimeout())
}

// OnDemoted records that an operator has made the node a slave: the others get the time to be elected first.
func (e *Elector) OnDemoted(s LocalState) {
	e.wasMaster, e.noCandidacyBefore = false, s.Now.Add(3*e.Timeout)
}
