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

// Failover is the configuration of an Elector.
type Failover struct {
	NodeID int64
	// Peers are the addresses of the other nodes. The methods of Elector name a peer by its index here.
	Peers              []string
	Required, Priority int
	// Witness is the address of a pair's witness; "": none. NeverAlone is ha.refuseWithoutReplicas.
	Witness    string
	NeverAlone bool
	// Timeout is ha.failoverTimeout. StallTimeout is how long a put may wait for the disk.
	Timeout, StallTimeout time.Duration
	// Jitter returns a random duration below its argument.
	Jitter func(time.Duration) time.Duration
}

// Interval is the time between two heartbeats.
func (f Failover) Interval() time.Duration { return f.Timeout / 8 }

// Round is how long a candidate waits for promises, and how long an answer counts as current.
func (f Failover) Round() time.Duration { return f.Timeout / 2 }

// Self is the node of an Elector at one moment.
type Self struct {
	Now     time.Time
	Lineage Lineage
	End     int64
	// Writable: it is master of the last epoch, also while it holds puts back or cannot serve.
	Writable bool
	// Upstream is the id of the node that it has a link to, or None.
	Upstream int64
	// FewInSync: fewer than ha.required slaves report on their raw connections.
	FewInSync bool
	// Acked is the offset that a slave has confirmed in this master's epoch, bytes.
	Acked int64
	// Readable is how far readers may see this node's log, bytes. It grows as the master confirms puts.
	Readable int64
	// Flushed is the durable end of the log of a pair's master, bytes.
	Flushed int64
	// UpstreamReadable is the Readable that the last upstream has reported, bytes; 0 on a master.
	UpstreamReadable int64
	// Site says which site may have a master.
	Site Site
	// OutsideEpoch is the highest epoch number for which the node has refused a slave that is no peer.
	OutsideEpoch int64
	// Stopping: the process is about to end.
	Stopping bool
	// ConfigSync is the config sync node beside it.
	ConfigSync ConfigSync
}

// Disk is how the appends of a log fare.
type Disk struct {
	// Full: the last append found no space. Busy: an append is under way, or a flush that a put waits for.
	Full, Busy bool
	// NearlyFull says that a slave has no space for the file that its log needs next.
	NearlyFull bool
	// Done is the offset up to which these have ended.
	Done int64
}

// Ballot is what a node with ha.failover adds to its answers.
type Ballot struct {
	// On is false, and so is all the rest, for a node without ha.failover.
	On bool
	// Members are the node ids of its ha.peers, nil where it does not know all. Agreed: see Elector.Agreed.
	Members []int64
	Agreed  bool
	// Votes: it would promise an epoch to the caller now. Follows: the caller is its upstream.
	Votes, Follows bool
	// CannotServe is the reason of a writable master that counts as silent.
	CannotServe string
	// Priority is 0 where it would not be a candidate now.
	Priority int
	// Candidate is the number of the epoch that it is a candidate for.
	Candidate int64
	// Obstacle is why it could not take over if the master were lost now.
	Obstacle string
	// ConfigSync and Tables describe its config sync node.
	ConfigSync SyncState
	Tables     Tables
	// TablesBehind is ConfigSync.Behind.
	TablesBehind bool
	// Alone: it is the master of a pair, and confirms puts without its slave.
	Alone bool
	// SaveTime is how long the slowest recent save of its lineage has taken.
	SaveTime time.Duration
}

// contact is the last answer of a peer. Its times are those at which a heartbeat was sent; zero is never.
type contact struct {
	PeerState
	at       time.Time
	ownEnd   int64     // of this node's log, then
	upstream int64     // of this node, then
	missed   bool      // a later heartbeat got no answer
	foreign  bool      // or the answer of a node with an unrelated log
	followed time.Time // it followed this node and kept up
	served   time.Time // it served as master
	epoch    int64     // of which it was master then
	leaving  time.Time // it has announced its stop
	died     time.Time // see ObserveDeath
}

// Elector decides when a node is a candidate, whom it votes for, and when it cannot serve as master. It only decides
// who tries: what is confirmed stays safe by the promises, whatever the clocks do. It has no clock, disk or network of
// its own, forgets everything at a restart, and is not safe for concurrent use.
type Elector struct {
	Failover
	rules disabledRules
	peers []contact

	started, ticked time.Time
	responded       time.Time // the last answer of any peer
	awake           time.Time // since when the node has run and reached peers without a break
	opened          time.Time // the beginning of its epoch as master
	served          time.Time // the last tick at which it served
	futile          time.Time // the last tick at which lacksSlaves or isAsFullAsMaster

	stream           stream
	disk             Disk
	saveFailure      string    // see Probed
	hadSpace, moving time.Time // the last ticks at which the disk was not full, and not stalled

	promisedTo int64
	promised   time.Time // also when it stepped down: silence counts from then
	wasMaster  bool
	standing   bool       // it is an automatic candidate
	losses     int        // of elections in a row
	tried      epochs.Key // the epoch of its last candidacy
	slowest    slowSave
	notBefore  time.Time
	jitter     time.Duration
	nextRelief time.Time

	// Of a pair.
	witness witnessContact
	copies  copies
}

// NewElector makes the Elector of a process that starts.
func NewElector(f Failover, s Self) *Elector { return disabledRules(0).newElector(f, s) }

func (w disabledRules) newElector(f Failover, s Self) *Elector {
	return &Elector{
		Failover: f, rules: w, peers: make([]contact, len(f.Peers)), promisedTo: None, jitter: f.Jitter(f.Interval()),
		started: s.Now, ticked: s.Now, awake: s.Now, hadSpace: s.Now, moving: s.Now,
		// A master that has lost its log does not try first: puts would wait while it copies.
		wasMaster: s.Lineage.Role.Master() && !s.Lineage.state(s.End).bereft(),
	}
}

// within reports whether at most d has passed since t.
func (s Self) within(d time.Duration, t time.Time) bool { return !t.IsZero() && s.Now.Sub(t) <= d }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// Tick is called at every Interval. A longer gap means that the process was paused.
func (e *Elector) Tick(s Self, d Disk) {
	paused := e.paused(s)
	if paused {
		e.awake = s.Now
	}
	if !d.Full {
		e.hadSpace = s.Now
	}
	if !d.Busy || !e.disk.Busy || d.Done != e.disk.Done || paused {
		e.moving = s.Now
	}
	e.observeStream(s)
	e.ticked, e.disk = s.Now, d
	e.probeSlave(s)
	if e.serves(s) {
		e.served = s.Now
	}
	if (e.lacksSlaves(s) || e.isAsFullAsMaster(s)) && e.rules.enabled(ruleFutile) {
		e.futile = s.Now
	}
}

// isAsFullAsMaster reports whether this node would refuse the puts that the master refuses. Its own appends do not show
// that, as it gets only what the master has stored.
func (e *Elector) isAsFullAsMaster(s Self) bool {
	_, master := e.Master(s)
	return e.disk.NearlyFull && master.Ballot.CannotServe == ReasonDiskFull
}

// lacksSlaves reports whether a master responds and too few other nodes can append. No other master would serve either.
func (e *Elector) lacksSlaves(s Self) bool {
	master, slaves := false, 0
	if e.diskFault() == "" {
		slaves++
	}
	for i := range e.peers {
		switch c := &e.peers[i]; {
		case !e.Responds(s, i):
		case c.WritableMaster && !master:
			master = true
		case !diskFails(c.PeerState):
			slaves++
		}
	}
	return master && slaves < e.Required
}

func (e *Elector) paused(s Self) bool { return !s.within(e.Round(), e.ticked) }

// isolated reports whether no peer has responded for so long that the silence of the master says nothing about it. That
// is less than Timeout, as links that were down together do not come back at the same moment.
func (e *Elector) isolated(s Self) bool { return !s.within(e.Timeout*3/4, e.responded) }

// hears records an answer of a peer or of the witness.
func (e *Elector) hears(s Self) {
	if e.isolated(s) {
		e.awake = s.Now
	}
	e.responded = s.Now
}

// Observe takes the answer of a peer to a heartbeat that was sent at sent.
func (e *Elector) Observe(s Self, peer int, sent time.Time, h PeerState) {
	c := &e.peers[peer]
	e.hears(s)
	if h.WritableMaster && h.Ballot.CannotServe == "" {
		c.served, c.epoch = sent, h.HighestEpoch().Number
		if c.epoch >= s.Lineage.HighestEpoch().Number {
			e.wasMaster, e.losses = false, 0
		}
	}
	// A node that was forced while it was cut off can have had no slaves yet, so they get the time to connect.
	if h.Ballot.CannotServe == ReasonTooFewSlaves && !c.at.IsZero() && h.HighestEpoch().Number > c.HighestEpoch().Number {
		e.notBefore = latest(e.notBefore, s.Now.Add(e.Timeout))
	}
	// A link says little: its bytes may be lost on the way, or find a full disk.
	linked := h.Ballot.Follows || !h.Ballot.On && h.Epochs.Last().Key() == s.Lineage.Epochs.Last().Key()
	if linked && (h.End > c.End || h.End >= c.ownEnd && !s.FewInSync) {
		c.followed = sent
	}
	copying := h.Ballot.Candidate == s.Lineage.Promised.Number && h.End != c.End
	if h.NodeID == e.promisedTo && copying && e.rules.enabled(ruleCopying) {
		e.promised = latest(e.promised, sent)
	}
	c.PeerState, c.at, c.ownEnd, c.upstream, c.missed, c.foreign = h, sent, s.End, s.Upstream, false, false
}

// Responds reports whether the last answer of the peer is current.
func (e *Elector) Responds(s Self, peer int) bool {
	return s.within(e.Round(), e.peers[peer].at) && !e.isDead(s, peer)
}

// Current returns the answers that are current.
func (e *Elector) Current(s Self) []PeerState {
	states := make([]PeerState, 0, len(e.peers))
	for i := range e.peers {
		if e.Responds(s, i) {
			states = append(states, e.peers[i].PeerState)
		}
	}
	return states
}

// Master returns the peer to follow and its last answer: the writable master of the newest epoch, also one that cannot
// serve, as it may lack only slaves. It is None when no such peer was seen within Timeout, or it is dead.
func (e *Elector) Master(s Self) (peer int, h PeerState) {
	peer = None
	for i := range e.peers {
		c := &e.peers[i]
		lives := s.within(e.Timeout, latest(c.at, c.served)) && !e.isDead(s, i)
		if c.WritableMaster && lives && c.HighestEpoch().Number > h.HighestEpoch().Number {
			peer, h = i, c.PeerState
		}
	}
	return peer, h
}

// diskFault returns why the log takes no appends, "" when it does or has not failed for long.
func (e *Elector) diskFault() string {
	switch {
	case e.ticked.Sub(e.moving) > e.StallTimeout:
		return ReasonDiskStalled
	case e.ticked.Sub(e.hadSpace) > e.Timeout:
		return ReasonDiskFull
	}
	return ""
}

// CannotServe returns why a writable master has not been able to confirm puts for Timeout; "" for every other node.
func (e *Elector) CannotServe(s Self) string {
	if !s.Writable || !e.rules.enabled(ruleAble) {
		return ""
	}
	slaves := 0
	for i := range e.peers {
		if s.within(e.Timeout, e.peers[i].followed) || s.within(e.Timeout+e.slack(s, e.peers[i].NodeID), e.opened) {
			slaves++
		}
	}
	if slaves < e.Required && !e.copies.alone && !s.within(e.Timeout, e.stream.confirmed) {
		return ReasonTooFewSlaves
	}
	return e.diskFault()
}

func (e *Elector) serves(s Self) bool { return s.Writable && e.CannotServe(s) == "" }

// lastServed returns when a master other than node except was last known to serve an epoch that this node may follow.
// A dead master does not count.
func (e *Elector) lastServed(s Self, except int64) time.Time {
	return e.lastServedBy(s, func(peer int) bool { return e.peers[peer].NodeID != except && !e.isDead(s, peer) })
}

func (e *Elector) lastServedBy(s Self, counts func(peer int) bool) (at time.Time) {
	if e.serves(s) {
		return s.Now
	}
	for i := range e.peers {
		if c := &e.peers[i]; counts(i) && c.epoch >= s.Lineage.HighestEpoch().Number {
			at = latest(at, c.served)
		}
	}
	return at
}

// Request adds to r what peers need for their votes.
func (e *Elector) Request(s Self, r PromiseRequest) PromiseRequest {
	r.Known, r.Members = s.Lineage.HighestEpoch().Number, e.members(s)
	r.WasMaster, r.WritableMaster, r.Stopping = e.wasMaster, s.Writable, s.Stopping
	return r
}

// Ballot returns what the node adds to its answer to r.
func (e *Elector) Ballot(s Self, r PromiseRequest) Ballot {
	b := e.ballot(s, r)
	b.Obstacle = e.obstacle(s)
	return b
}

// ballot returns the part of a Ballot that elections depend on.
func (e *Elector) ballot(s Self, r PromiseRequest) Ballot {
	return Ballot{
		On: true, Members: e.members(s), Agreed: e.Agreed(s), Votes: e.withholds(s, r) == "",
		Follows: s.Upstream == r.NodeID, CannotServe: e.CannotServe(s), Priority: e.priority(s),
		Candidate: e.candidacy(s), Obstacle: e.diskFault(), ConfigSync: s.ConfigSync.State, Tables: s.ConfigSync.Tables,
		TablesBehind: s.ConfigSync.Behind, Alone: e.Alone(s), SaveTime: e.saveTime(s),
	}
}

// candidacy returns the number of the epoch that the node tries to begin, by itself or by an order; 0: none.
func (e *Elector) candidacy(s Self) int64 {
	if e.standing || s.Lineage.Role.Master() {
		return s.Lineage.Candidate.Number
	}
	return 0
}
