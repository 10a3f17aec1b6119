package epoch

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Reasons why a slave could not take over, beside ReasonNotAgreed and the disk's reasons, and why a group is not ready.
const (
	ReasonNoQuorum      = "NO_QUORUM"
	ReasonConfigDiffers = "CONFIG_DIFFERS"
	ReasonNotComplete   = "NOT_COMPLETE"
	ReasonNotFollowing  = "NOT_FOLLOWING"
	ReasonPriorityZero  = "PRIORITY_0"
	ReasonStopping      = "STOPPING"
	ReasonNoMaster      = "NO_MASTER"
	ReasonNoTables      = "NO_TABLES"
	ReasonCannotSave    = "CANNOT_SAVE"
)

var obstacleRemedies = map[string]string{
	ReasonSameNode:      "a node of the pair or its witness runs twice: stop the copy",
	ReasonNotAtAddress:  "let the witness or the other node reach this node at its address in ha.peers",
	ReasonNoQuorum:      "start the other nodes of ha.peers, and let them reach each other",
	ReasonConfigDiffers: "give all nodes the same ha.peers and ha.failover: true, and restart them, the master last",
	ReasonNotAgreed:     "ha.failover or ha.peers is new: all nodes have to be in sync with a master once",
	ReasonNotComplete:   "wait until the slave has caught up with the master",
	ReasonNotFollowing:  "look at the link of the slave that does not follow the master",
	ReasonPriorityZero:  "give a slave an ha.priority above 0",
	ReasonStopping:      "start the node again",
	ReasonDiskFull:      "free some space on the disk that is full, or enlarge it",
	ReasonDiskStalled:   "look at the disk on which a write does not end",
	ReasonNoMaster:      "wait: the group elects a master after ha.failoverTimeout at the latest",
	ReasonNoTables:      "wait until a slave has copied the tables; `tandemctl config status` says what keeps it",
	ReasonOneCopy: "only one node has every confirmed message: have both nodes run until the slave has caught up. If that " +
		"node is lost for good, `tandemctl promote NODE --force` gives up the messages that it has confirmed alone",
	ReasonNoWitness: "start the witness that ha.witness names, and let both nodes reach it",
	ReasonWitnessNew: "the witness is new or has lost its file, or the nodes name different ones: give both the same " +
		"ha.witness, and have them in sync",
	ReasonWitnessTaken:      "the witness serves another pair of this name: see the status of the other node",
	ReasonWitnessRefuses:    "give the witness and both nodes the same cluster key in rights.keyFile",
	ReasonWitnessDiskFull:   "free some space on the witness's disk",
	ReasonWitnessCannotSave: "make the witness's data directory writable",
	ReasonCannotSave:        "make tandem/ in the node's data directory writable; if it was removed, restart the node",
	ReasonWrongCluster:      "give both nodes a witness of their cluster",
}

// Readiness is a node's view of failover, for an operator.
type Readiness struct {
	// NotReadyReason is "" when a master serves and another node would take over if it were lost now.
	NotReadyReason, NotReadyRemedy string
	// TakeoverObstacle is why this slave could not take over. On a master it is ReasonCannotSave or "".
	TakeoverObstacle, ObstacleRemedy string
	// MasterSilence is the time since a master was last known to serve, or since the start.
	MasterSilence time.Duration
	// MasterServes says that a master has served within the timeout and is not dead, as this node or its witness has seen.
	MasterServes bool
	// CandidateEpoch is the epoch that the node is a candidate for.
	CandidateEpoch int64
	// PeersWithoutConfigSync are the addresses of the peers that respond, and whose config sync node is down.
	PeersWithoutConfigSync []string
}

// configDiffers reports whether the peer has no ha.failover, or other members.
func (e *Elector) configDiffers(h PeerState) bool {
	return !h.Ballot.HasFailover || len(h.Ballot.Members) > 0 && !e.matchesMembers(h.Ballot.Members)
}

// diskFails reports whether the peer could confirm nothing to a new master.
func diskFails(h PeerState) bool {
	return h.Ballot.TakeoverObstacle == ReasonDiskFull || h.Ballot.TakeoverObstacle == ReasonDiskStalled
}

// lacksMasterLink reports whether a master responds that this slave does not follow. What keeps it from that, such as a
// full rollback folder, would keep it from following the next one too.
func (e *Elector) lacksMasterLink(s LocalState) bool {
	peer, _ := e.MasterToFollow(s)
	return peer != None && e.PeerResponds(s, peer) && e.peers[peer].ownUpstreamAtAnswer == None && s.UpstreamID == None
}

// takeoverObstacle returns why this slave could not take over if the master were lost now.
func (e *Elector) takeoverObstacle(s LocalState) string {
	switch {
	case e.voteSaveFailure != "" && (s.Writable || e.diskFault() == ""):
		return ReasonCannotSave
	case s.Writable:
		return ""
	case e.diskFault() != "":
		return e.diskFault()
	case s.Stopping:
		return ReasonStopping
	case e.onlyCopyLost(s):
		return ReasonOneCopy
	case e.lacksMasterLink(s):
		return ReasonNotFollowing
	case e.Priority == 0:
		return ReasonPriorityZero
	}
	peers, members := e.RespondingPeers(s), e.members(s)
	differs := slices.ContainsFunc(peers, e.configDiffers)
	voters := slices.DeleteFunc(peers, func(h PeerState) bool {
		return h.WritableMaster || !sameMembers(h.Ballot.Members, members) || diskFails(h) ||
			h.Ballot.TakeoverObstacle == ReasonNotFollowing
	})
	switch {
	case e.isQuorum(s, voters) && (s.Lineage.Complete() || len(voters) == len(e.peers)):
		return ""
	case differs:
		return ReasonConfigDiffers
	case !e.MembersAgreed(s),
		slices.ContainsFunc(voters, func(h PeerState) bool { return h.Complete && !h.Ballot.MembersAgreed }):
		return ReasonNotAgreed
	case !s.Lineage.Complete():
		return ReasonNotComplete
	case e.WitnessAddress == "":
		return ReasonNoQuorum
	case e.witnessFault(s) != "" || slices.Contains(e.witnessRecord(s).InSync, e.NodeID):
		return e.witnessFault(s)
	}
	return ReasonOneCopy
}

// OnMissedHeartbeat records a heartbeat without a valid answer. Readiness shows that at once, while elections wait.
func (e *Elector) OnMissedHeartbeat(peer int, unrelated bool) {
	e.peers[peer].missedHeartbeat, e.peers[peer].unrelatedLog = true, unrelated
}

// OnSaveProbe records why this node could not save a vote now, or "" if it could.
func (e *Elector) OnSaveProbe(failure string) { e.voteSaveFailure = failure }

// groupVoteSaveFault returns why a node could not save its vote, or "" if all that respond could.
func (e *Elector) groupVoteSaveFault(s LocalState) string {
	obstacles := []string{e.takeoverObstacle(s)}
	for i := range e.peers {
		if !e.peerAbsent(s, i) {
			obstacles = append(obstacles, e.peers[i].Ballot.TakeoverObstacle)
		}
	}
	for _, reason := range []string{ReasonCannotSave, ReasonDiskFull, ReasonDiskStalled} {
		if slices.Contains(obstacles, reason) {
			return reason
		}
	}
	return ""
}

func (e *Elector) peerAbsent(s LocalState, peer int) bool {
	return !e.PeerResponds(s, peer) || e.peers[peer].missedHeartbeat
}

// Readiness says whether the group would survive the loss of its master, and if not, why.
func (e *Elector) Readiness(s LocalState) Readiness {
	r := Readiness{TakeoverObstacle: e.takeoverObstacle(s), CandidateEpoch: e.candidateEpoch(s)}
	served := latest(e.startedAt, e.servedAsMasterAt, e.masterServedAt(s, None))
	for i := range e.peers {
		served = latest(served, e.peers[i].servedAsMasterAt)
		if !e.peerAbsent(s, i) && e.peers[i].Ballot.ConfigSync == SyncDown {
			r.PeersWithoutConfigSync = append(r.PeersWithoutConfigSync, e.Peers[i])
		}
	}
	r.MasterSilence = s.Now.Sub(served)
	r.MasterServes = s.isRecent(e.Timeout, e.masterServedAt(s, None)) || e.witnessResponds(s) && !e.witness.GrantsVote
	master, _ := e.MasterToFollow(s)
	var obstacles []string // why each slave that responds could not take over
	if !s.Writable {
		obstacles = append(obstacles, r.TakeoverObstacle)
	}
	for i := range e.peers {
		switch c := &e.peers[i]; {
		case e.peerAbsent(s, i):
		case e.configDiffers(c.PeerState):
			obstacles = append(obstacles, ReasonConfigDiffers)
		case c.WritableMaster:
		case c.Ballot.TakeoverObstacle == "" && !c.Ballot.MembersAgreed && (s.Writable || master != None):
			obstacles = append(obstacles, ReasonNotAgreed) // The peer has counted on the vote of the present master.
		default:
			obstacles = append(obstacles, c.Ballot.TakeoverObstacle)
		}
	}
	r.NotReadyReason = cmp.Or(e.groupVoteSaveFault(s), rootObstacle(obstacles))
	if s.Writable && e.WitnessAddress != "" {
		r.NotReadyReason = e.pairNotReadyReason(s, r.NotReadyReason)
	}
	switch {
	case e.IsSolo(s), e.onlyCopyLost(s):
		r.NotReadyReason = ReasonOneCopy
	case e.missingLogRemedy(s) != "":
		r.NotReadyReason = ReasonLogLost
	case len(obstacles) < len(e.peers)+1-e.RequiredSlaves: // the others may not have noticed yet
		r.NotReadyReason = ReasonNoQuorum
	case r.NotReadyReason != "":
	case !s.isRecent(e.RoundTimeout(), e.masterServedAt(s, None)),
		!s.Writable && (master == None || e.peerAbsent(s, master)):
		r.NotReadyReason = ReasonNoMaster
	case e.slavesLackTables(s):
		r.NotReadyReason = ReasonNoTables
	}
	r.NotReadyRemedy, r.ObstacleRemedy = e.remedy(s, r.NotReadyReason), e.remedy(s, r.TakeoverObstacle)
	return r
}

// pairNotReadyReason adds what the master of a pair knows to the obstacle of its slave, whose last answer may be older.
func (e *Elector) pairNotReadyReason(s LocalState, obstacle string) string {
	if e.slaveKeepsUp(s) && e.usesWitness(s) && e.awaitsSlaveTables(s) {
		return ReasonNoTables
	}
	reason := cmp.Or(obstacle, e.witnessFault(s))
	if reason != "" || len(e.solo.requestedRecord.InSync) == 2 && e.witnessHasSaved(s) {
		return reason
	}
	return ReasonOneCopy
}

// slavesLackTables reports whether slaves have running config sync nodes, and none of them has current tables. Such
// a node does not lead while the lost master may have the only ones.
func (e *Elector) slavesLackTables(s LocalState) bool {
	up := !s.Writable && s.ConfigSync.State >= SyncUp
	copied := up && s.ConfigSync.Tables.ChangeCount > 0
	for i := range e.peers {
		if c := &e.peers[i]; !e.peerAbsent(s, i) && !c.WritableMaster && c.Ballot.ConfigSync >= SyncUp {
			// Missing consumer offsets do not count: a busy slave may lag, and a later leader merges them.
			lacks := c.Ballot.TablesBehind && !c.Ballot.Tables.covers(s.ConfigSync.SettledTables)
			up, copied = true, copied || c.Ballot.Tables.ChangeCount > 0 && !lacks
		}
	}
	return up && !copied
}

// rootObstacle returns the obstacle that explains the others, "" when one slave has none.
func rootObstacle(obstacles []string) string {
	for _, reason := range []string{
		"", ReasonConfigDiffers, ReasonDiskFull, ReasonDiskStalled, ReasonNotFollowing, ReasonNotAgreed,
		ReasonNotComplete, ReasonNoQuorum, ReasonStopping, ReasonPriorityZero, ReasonOneCopy, ReasonNoWitness,
		ReasonWitnessRefuses, ReasonWrongCluster, ReasonWitnessTaken, ReasonWitnessDiskFull, ReasonWitnessCannotSave,
		ReasonWitnessNew,
	} {
		if slices.Contains(obstacles, reason) {
			return reason
		}
	}
	return ReasonNoQuorum
}

// remedy says what to do about reason, and names the peers that something is wrong with.
func (e *Elector) remedy(s LocalState, reason string) string {
	if reason == "" {
		return ""
	}
	parts := []string{e.witnessRemedy(reason)}
	switch {
	case e.missingLogRemedy(s) != "":
		parts[0] = e.missingLogRemedy(s)
	case e.WitnessAddress != "":
		parts[0] = e.pairRemedy(s, reason)
	}
	own := s.Lineage.asPeerState(s.End)
	own.NodeID = e.NodeID
	parts[0] = oldCopiesText(append(e.RespondingPeers(s), own)) + parts[0]
	if fault := e.diskFault(); fault != "" {
		parts = append(parts, "this node reports "+fault)
	}
	if e.voteSaveFailure != "" {
		parts = append(parts, e.voteSaveFailure)
	}
	for i, addr := range e.Peers {
		switch c := &e.peers[i]; {
		case c.unrelatedLog:
			parts = append(parts, addr+" has the log of another group ("+ReasonUnrelated+"): "+RemedyUnrelated)
		case e.peerAbsent(s, i):
			parts = append(parts, "no answer from "+addr)
		case !c.Ballot.HasFailover:
			parts = append(parts, addr+" has no ha.failover")
		case e.configDiffers(c.PeerState):
			parts = append(parts, fmt.Sprintf("ha.peers of %s are the nodes %v", addr, c.Ballot.Members))
		case diskFails(c.PeerState), c.Ballot.TakeoverObstacle == ReasonNotFollowing,
			c.Ballot.TakeoverObstacle == ReasonCannotSave:
			parts = append(parts, addr+" reports "+c.Ballot.TakeoverObstacle)
		case !c.Complete:
			parts = append(parts, addr+" is not complete")
		}
	}
	return strings.Join(parts, "; ")
}
