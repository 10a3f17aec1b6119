package epoch

import (
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Reasons why a master cannot serve. The reasons about the disk also keep a slave from being a candidate.
const (
	ReasonTooFewSlaves = "TOO_FEW_SLAVES"
	ReasonDiskFull     = "DISK_FULL"
	ReasonDiskStalled  = "DISK_STALLED"
)

// None stands for no node, in place of a node id or of the index of a peer.
const None = -1

// ElectorConfig is the configuration of an Elector.
type ElectorConfig struct {
	NodeID int64
	// Peers are the addresses of the other nodes. The methods of Elector name a peer by its index here.
	Peers                    []string
	RequiredSlaves, Priority int
	// WitnessAddress is the address of a pair's witness, or "". NeverConfirmAlone is ha.refuseWithoutReplicas.
	WitnessAddress    string
	NeverConfirmAlone bool
	// Timeout is ha.failoverTimeout. StallTimeout is how long a put may wait for the disk.
	Timeout, StallTimeout time.Duration
	// Jitter returns a random duration below its argument.
	Jitter func(time.Duration) time.Duration
}

// HeartbeatInterval is the time between two heartbeats.
func (f ElectorConfig) HeartbeatInterval() time.Duration { return f.Timeout / 8 }

// RoundTimeout is how long a candidate waits for promises, and how long an answer counts as current.
func (f ElectorConfig) RoundTimeout() time.Duration { return f.Timeout / 2 }

// LocalState is a snapshot of the node on which an Elector runs.
type LocalState struct {
	Now     time.Time
	Lineage Lineage
	End     int64
	// Writable says that the node is master of the last epoch, also while it holds puts back or cannot serve.
	Writable bool
	// UpstreamID is the id of the node that this node replicates from, or None.
	UpstreamID int64
	// TooFewInSync says that fewer than ha.required slaves report on their raw connections.
	TooFewInSync bool
	// AckedEnd is the offset that a slave has confirmed in this master's epoch, in bytes.
	AckedEnd int64
	// ReadableEnd is how far readers may see this node's log, in bytes. It grows as the master confirms puts.
	ReadableEnd int64
	// FlushedEnd is the durable end of the log of a pair's master, in bytes.
	FlushedEnd int64
	// UpstreamReadable is the ReadableEnd that the last upstream has reported, or 0 on a master.
	UpstreamReadable int64
	// Site says which site may have a master.
	Site Site
	// RefusedSlaveEpoch is the highest epoch number for which the node has refused a slave that is no peer.
	RefusedSlaveEpoch int64
	// Stopping says that the process is about to end.
	Stopping bool
	// ConfigSync is the state of the config sync node beside this storage.
	ConfigSync ConfigSyncStatus
}

// DiskHealth says whether the appends to a log succeed and make progress.
type DiskHealth struct {
	// Full says that the last append found no space. Busy says that an append runs, or a put waits for a flush.
	Full, Busy bool
	// NearlyFull says that a slave has no space for the file that its log needs next.
	NearlyFull bool
	// FinishedWritesEnd is the offset up to which appends, or flushes, have ended.
	FinishedWritesEnd int64
}

// Ballot is what a node with ha.failover adds to its answers.
type Ballot struct {
	// HasFailover is false, and so is all the rest, for a node without ha.failover.
	HasFailover bool
	// Members are the node ids of the sender's ha.peers, or nil if it does not know all.
	Members       []int64
	MembersAgreed bool
	// GrantsVote says that the sender would promise an epoch to the caller now. FollowsCaller says that the caller is its upstream.
	GrantsVote, FollowsCaller bool
	// CannotServeReason says why a writable master cannot confirm puts. Its peers then treat it as silent.
	CannotServeReason string
	// Priority is 0 if the sender would not be a candidate now.
	Priority int
	// CandidateEpoch is the number of the epoch that the sender is a candidate for.
	CandidateEpoch int64
	// TakeoverObstacle is why the sender could not take over if the master were lost now.
	TakeoverObstacle string
	// ConfigSync and Tables describe the sender's config sync node.
	ConfigSync ConfigSyncState
	Tables     TablesDigest
	// TablesBehind is ConfigSyncStatus.TablesBehind.
	TablesBehind bool
	// ConfirmsAlone says that the sender is the master of a pair, and confirms puts without its slave.
	ConfirmsAlone bool
	// SlowestSave is how long the slowest recent save of its lineage has taken.
	SlowestSave time.Duration
}

// peerContact is the last answer of a peer. Its times are those at which a heartbeat was sent; zero is never.
type peerContact struct {
	PeerState
	askedAt             time.Time
	ownEndAtAnswer      int64     // the end of this node's log when the answer came
	ownUpstreamAtAnswer int64     // this node's upstream when the answer came
	missedHeartbeat     bool      // a later heartbeat got no answer
	unrelatedLog        bool      // A later answer came from a node with another group's log.
	keptUpAsSlaveAt     time.Time // when the peer last followed this node and kept up
	servedAsMasterAt    time.Time // when the peer last served as master
	servedEpoch         int64     // the peer's epoch at servedAsMasterAt
	stopAnnouncedAt     time.Time // when the peer announced its stop
	diedAt              time.Time // when the peer's address took no connection
}

// Elector decides when a node is a candidate, whom it votes for, and when it cannot serve as master. It only starts
// elections: promises protect the confirmed messages. It has no clock, disk or network of its own, forgets everything
// at a restart, and is not safe for concurrent use.
type Elector struct {
	ElectorConfig
	rules disabledRules
	peers []peerContact

	startedAt, lastTick time.Time
	lastResponseAt      time.Time // the last answer of any peer
	connectedSince      time.Time // since when the node has run and reached peers without a break
	becameWritableAt    time.Time // when this node last became a writable master
	servedAsMasterAt    time.Time // the last tick at which this node served as master
	electionFutileAt    time.Time // the last tick at which a new master could not have served either

	streamProgress                   streamProgress
	disk                             DiskHealth
	voteSaveFailure                  string    // why the node could not save a vote now, or ""
	diskHadSpaceAt, diskProgressedAt time.Time // the last ticks at which the disk was not full, and not stalled

	promisedTo         int64
	promisedAt         time.Time // when the node last promised or stepped down; the election timeout counts from then
	wasMaster          bool
	isCandidate        bool       // The node is a candidate in an election.
	lostElections      int        // how many elections the node has lost in a row
	lastCandidacyEpoch epochs.Key // the epoch of its last candidacy
	slowestSave        slowSave
	noCandidacyBefore  time.Time
	jitter             time.Duration
	nextHandoverAt     time.Time

	// Only a pair with a witness uses the following.
	witness witnessContact
	solo    soloState
}

// NewElector makes the Elector of a process that starts.
func NewElector(f ElectorConfig, s LocalState) *Elector { return allEnabled.newElector(f, s) }

func (w disabledRules) newElector(f ElectorConfig, s LocalState) *Elector {
	return &Elector{
		ElectorConfig: f, rules: w, peers: make([]peerContact, len(f.Peers)), promisedTo: None,
		jitter:    f.Jitter(f.HeartbeatInterval()),
		startedAt: s.Now, lastTick: s.Now, connectedSince: s.Now, diskHadSpaceAt: s.Now, diskProgressedAt: s.Now,
		// A master that has lost its log does not try first: puts would wait while it copies.
		wasMaster: s.Lineage.Role.IsMaster() && !s.Lineage.asPeerState(s.End).lacksLog(),
	}
}

// isRecent reports whether at most d has passed since t.
func (s LocalState) isRecent(d time.Duration, t time.Time) bool {
	return !t.IsZero() && s.Now.Sub(t) <= d
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// Tick is called at every HeartbeatInterval. A longer gap means that the process was paused.
func (e *Elector) Tick(s LocalState, d DiskHealth) {
	paused := e.wasProcessPaused(s)
	if paused {
		e.connectedSince = s.Now
	}
	if !d.Full {
		e.diskHadSpaceAt = s.Now
	}
	if !d.Busy || !e.disk.Busy || d.FinishedWritesEnd != e.disk.FinishedWritesEnd || paused {
		e.diskProgressedAt = s.Now
	}
	e.observeReplication(s)
	e.lastTick, e.disk = s.Now, d
	e.sampleSlaveLag(s)
	if e.isServingMaster(s) {
		e.servedAsMasterAt = s.Now
	}
	if (e.groupLacksSlaves(s) || e.isDiskAsFullAsMaster(s)) && e.rules.enabled(ruleFutile) {
		e.electionFutileAt = s.Now
	}
}

// isDiskAsFullAsMaster reports whether this node would refuse the puts that the master refuses. Its own appends do not
// show that, as it gets only what the master has stored.
func (e *Elector) isDiskAsFullAsMaster(s LocalState) bool {
	_, master := e.MasterToFollow(s)
	return e.disk.NearlyFull && master.Ballot.CannotServeReason == ReasonDiskFull
}

// groupLacksSlaves reports whether a master responds and too few other nodes can append. No other master would serve
// either.
func (e *Elector) groupLacksSlaves(s LocalState) bool {
	master, slaves := false, 0
	if e.diskFault() == "" {
		slaves++
	}
	for i := range e.peers {
		switch c := &e.peers[i]; {
		case !e.PeerResponds(s, i):
		case c.WritableMaster && !master:
			master = true
		case !diskFails(c.PeerState):
			slaves++
		}
	}
	return master && slaves < e.RequiredSlaves
}

func (e *Elector) wasProcessPaused(s LocalState) bool {
	return !s.isRecent(e.RoundTimeout(), e.lastTick)
}

// isolated reports whether no peer has responded for so long that the silence of the master says nothing about it. That
// is less than Timeout, as links that were down together do not come back at the same moment.
func (e *Elector) isolated(s LocalState) bool { return !s.isRecent(e.Timeout*3/4, e.lastResponseAt) }

// recordResponse records an answer of a peer or of the witness.
func (e *Elector) recordResponse(s LocalState) {
	if e.isolated(s) {
		e.connectedSince = s.Now
	}
	e.lastResponseAt = s.Now
}

// ObservePeerAnswer takes the answer of a peer to a heartbeat that was sent at sent.
func (e *Elector) ObservePeerAnswer(s LocalState, peer int, sent time.Time, h PeerState) {
	c := &e.peers[peer]
	e.recordResponse(s)
	if h.WritableMaster && h.Ballot.CannotServeReason == "" {
		c.servedAsMasterAt, c.servedEpoch = sent, h.HighestEpoch().Number
		if c.servedEpoch >= s.Lineage.HighestEpoch().Number {
			e.wasMaster, e.lostElections = false, 0
		}
	}
	// A node that was promoted by force during a partition has no slaves yet, so they get time to connect.
	if h.Ballot.CannotServeReason == ReasonTooFewSlaves && !c.askedAt.IsZero() && h.HighestEpoch().Number > c.HighestEpoch().Number {
		e.noCandidacyBefore = latest(e.noCandidacyBefore, s.Now.Add(e.Timeout))
	}
	// A connected slave may still make no progress: bytes may be lost on the way, or its disk may be full.
	linked := h.Ballot.FollowsCaller || !h.Ballot.HasFailover && h.Epochs.Last().Key() == s.Lineage.Epochs.Last().Key()
	if linked && (h.End > c.End || h.End >= c.ownEndAtAnswer && !s.TooFewInSync) {
		c.keptUpAsSlaveAt = sent
	}
	copying := h.Ballot.CandidateEpoch == s.Lineage.Promised.Number && h.End != c.End
	if h.NodeID == e.promisedTo && copying && e.rules.enabled(ruleCopying) {
		e.promisedAt = latest(e.promisedAt, sent)
	}
	c.PeerState, c.askedAt, c.ownEndAtAnswer, c.ownUpstreamAtAnswer = h, sent, s.End, s.UpstreamID
	c.missedHeartbeat, c.unrelatedLog = false, false
}

// PeerResponds reports whether the last answer of the peer is current.
func (e *Elector) PeerResponds(s LocalState, peer int) bool {
	return s.isRecent(e.RoundTimeout(), e.peers[peer].askedAt) && !e.isDead(s, peer)
}

// RespondingPeers returns the last answers of the peers that have responded recently.
func (e *Elector) RespondingPeers(s LocalState) []PeerState {
	states := make([]PeerState, 0, len(e.peers))
	for i := range e.peers {
		if e.PeerResponds(s, i) {
			states = append(states, e.peers[i].PeerState)
		}
	}
	return states
}

// MasterToFollow returns the peer to follow and its last answer: the writable master of the newest epoch, also one that
// cannot serve, as it may lack only slaves. It is None when no such peer was seen within Timeout, or it is dead.
func (e *Elector) MasterToFollow(s LocalState) (peer int, h PeerState) {
	peer = None
	for i := range e.peers {
		c := &e.peers[i]
		lives := s.isRecent(e.Timeout, latest(c.askedAt, c.servedAsMasterAt)) && !e.isDead(s, i)
		if c.WritableMaster && lives && c.HighestEpoch().Number > h.HighestEpoch().Number {
			peer, h = i, c.PeerState
		}
	}
	return peer, h
}

// diskFault returns why the log takes no appends, "" when it does or has not failed for long.
func (e *Elector) diskFault() string {
	switch {
	case e.lastTick.Sub(e.diskProgressedAt) > e.StallTimeout:
		return ReasonDiskStalled
	case e.lastTick.Sub(e.diskHadSpaceAt) > e.Timeout:
		return ReasonDiskFull
	}
	return ""
}

// CannotServeReason returns why a writable master has not been able to confirm puts for Timeout, or else "".
func (e *Elector) CannotServeReason(s LocalState) string {
	if !s.Writable || !e.rules.enabled(ruleCannotServe) {
		return ""
	}
	slaves := 0
	for i := range e.peers {
		if s.isRecent(e.Timeout, e.peers[i].keptUpAsSlaveAt) ||
			s.isRecent(e.Timeout+e.slowDiskDelay(s, e.peers[i].NodeID), e.becameWritableAt) {
			slaves++
		}
	}
	if slaves < e.RequiredSlaves && !e.solo.confirmsAlone && !s.isRecent(e.Timeout, e.streamProgress.confirmedAt) {
		return ReasonTooFewSlaves
	}
	return e.diskFault()
}

func (e *Elector) isServingMaster(s LocalState) bool {
	return s.Writable && e.CannotServeReason(s) == ""
}

// masterServedAt returns when a master other than node except was last known to serve an epoch that this node may
// follow. A dead master does not count.
func (e *Elector) masterServedAt(s LocalState, except int64) time.Time {
	return e.masterServedAtAmong(s, func(peer int) bool { return e.peers[peer].NodeID != except && !e.isDead(s, peer) })
}

func (e *Elector) masterServedAtAmong(s LocalState, counts func(peer int) bool) (at time.Time) {
	if e.isServingMaster(s) {
		return s.Now
	}
	for i := range e.peers {
		if c := &e.peers[i]; counts(i) && c.servedEpoch >= s.Lineage.HighestEpoch().Number {
			at = latest(at, c.servedAsMasterAt)
		}
	}
	return at
}

// WithElectionFields adds to r what peers need for their votes.
func (e *Elector) WithElectionFields(s LocalState, r PromiseRequest) PromiseRequest {
	r.HighestEpoch, r.Members = s.Lineage.HighestEpoch().Number, e.members(s)
	r.WasMaster, r.WritableMaster, r.Stopping = e.wasMaster, s.Writable, s.Stopping
	return r
}

// Ballot returns what the node adds to its answer to r.
func (e *Elector) Ballot(s LocalState, r PromiseRequest) Ballot {
	b := e.electionBallot(s, r)
	b.TakeoverObstacle = e.takeoverObstacle(s)
	return b
}

// electionBallot returns the part of a Ballot that elections depend on.
func (e *Elector) electionBallot(s LocalState, r PromiseRequest) Ballot {
	return Ballot{
		HasFailover: true, Members: e.members(s), MembersAgreed: e.MembersAgreed(s),
		GrantsVote:    e.voteRefusal(s, r) == "",
		FollowsCaller: s.UpstreamID == r.NodeID, CannotServeReason: e.CannotServeReason(s), Priority: e.priorityNow(s),
		CandidateEpoch: e.candidateEpoch(s), TakeoverObstacle: e.diskFault(), ConfigSync: s.ConfigSync.State, Tables: s.ConfigSync.Tables,
		TablesBehind: s.ConfigSync.TablesBehind, ConfirmsAlone: e.IsSolo(s), SlowestSave: e.slowestSaveDuration(s),
	}
}

// candidateEpoch returns the number of the epoch that the node tries to begin, by an election or a promotion, or 0.
func (e *Elector) candidateEpoch(s LocalState) int64 {
	if e.isCandidate || s.Lineage.Role.IsMaster() {
		return s.Lineage.CandidateEpoch.Number
	}
	return 0
}
