package epoch

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/replication/acks"
)

// The simulation walks the deciding functions of this package, as they run, through what can happen to three to five
// storages: puts with acks of their own, deliveries, acks, flushes, killed processes, power losses, wiped disks, cut networks,
// clean stops, promotions, half a promise round, half a copy, truncations of the log that stop half-way, old files removed and the
// RESET that follows, chains, and a settling at the end. A record is one byte of the log. What slaves have confirmed is counted by
// the tracker of package acks, as it runs. What the runner (package mastership), the log and the streams do around a decision is modelled here
// in one line each.
//
// P1 a common prefix by the epochs is the same bytes; P2 a record that was PUT_OK with n acks survives while at most n copies
// of it are lost (with fewer than `required` acks: unless an epoch began whose master had found no copy); P3 no reader sees a
// record that vanishes (with refuse; without it: a PUT_OK one); P4 nothing is truncated without being kept; P5 it settles without an
// operator's step that no reason names; P6 Readable goes back only at a restart or a truncation. What retention has removed anywhere
// may vanish; so may what a forced promotion has given up: the records that its log lacks, and those that masters of no
// higher epoch take later.

const (
	simMost    = 5 // nodes
	simRecords = 14
	simFile    = 2 // records
)

// Rules of the neighbours, which only the simulation can switch off: they sit in commitlog.
const (
	ruleClipCheckpoint rule = firstSimulatedRule + iota // the checkpoint is lowered at a truncation and a start
	ruleNewReadable                                     // a restart begins a new Readable
)

type simStatus int8

const (
	simNone simStatus = iota
	simPending
	simOK
	simOther // FLUSH_SLAVE_TIMEOUT, SLAVE_NOT_AVAILABLE
)

type simNode struct {
	lin      Lineage // durable
	boot     int     // of the machine
	up       bool
	clean    bool // the last stop was clean, and it has accepted no writes since
	writable bool
	lag      bool
	log      [simRecords]int8
	first    int64
	end      int64
	synced   int64
	r, ck    int64 // Readable, its checkpoint
	seen     int64 // what readers have seen
	link     int   // upstream, -1
	acked    int64 // reported on the link, -1
	member   *acks.Member
	acks     *acks.Tracker // of the process
	want     int64
	sync     bool
	// required is the node's ha.required, begun the end of its log when it began to confirm puts by it.
	required int
	begun    int64
}

type simConfig struct {
	nodes    int // 0: three
	required int
	refuse   bool
	syncMask int
	keep     int64
	wipe     bool
	retain   bool
	acks     bool // puts bring their own
	force    bool // operators do
	change   bool // ha.required changes, node by node
	archive  bool // a master never resumes its epoch
}

// simRecord is one record's life.
type simRecord struct {
	stat simStatus
	at   int // node that it was put to
	off  int64
	key  uint64
	acks int
	// required is the lowest ha.required of a master that has shown it to readers, or has taken it.
	required int
	lost     int // copies
	seen     bool
	// expired: retention has removed a copy. outvoted: it was put with fewer acks than required, and an epoch has begun that
	// had found no copy.
	expired, outvoted bool
	// givenUp: by a forced promotion, or by an operator who keeps another log. log is the first epoch of its log.
	givenUp bool
	log     epochs.Entry
}

type simState struct {
	w           disabledRules
	c           simConfig
	n           []simNode
	cut         [simMost][simMost]bool
	recs        int8
	ids         uint64
	rec         [simRecords]simRecord
	begun       []epochs.Key // all epochs
	stop        int          // records after which a copy is interrupted, -1: never
	forced      int64        // the highest epoch that was begun by force
	forcedID    uint64
	newLog      bool // an epoch has begun on a node that had none
	truncations uint64
	resets      uint64
	viol        string
	polled      []PeerState
}

func newSim(w disabledRules, c simConfig) *simState {
	if c.nodes == 0 {
		c.nodes = 3
	}
	s := &simState{w: w, c: c, n: make([]simNode, c.nodes), ids: 1, begun: []epochs.Key{keyOf(1, 1)}, stop: -1}
	list := epochs.History{entryOf(1, 0, 1)}
	for i := range s.n {
		n := &s.n[i]
		n.sync, n.required = c.syncMask&(1<<i) != 0, c.required
		n.up, n.link, n.acked, n.want = true, -1, -1, -1
		n.acks = n.newTracker()
		n.lin = Lineage{Role: RoleSlave, Epochs: list, Promised: list.Last().Key(), SyncFlush: n.sync, BootID: "0", EpochHasMajority: true}
		n.lin.GroupAcks = RequiredAcks{c.required, c.required, 0}
		if i > 0 {
			n.link = 0
			s.report(i, 0)
		}
	}
	s.n[0].lin.Role, s.n[0].lin.WasWritable, s.n[0].writable = RoleSyncMaster, true, true
	s.openTracker(0)
	return s
}

var errSim = errors.New("the epoch is over")

func (n *simNode) newTracker() *acks.Tracker {
	return acks.New(simMost, simRecords+1, func() int64 { return n.end })
}

func (s *simState) reach(a, b int) bool { return a != b && s.n[a].up && s.n[b].up && !s.cut[a][b] }

func (s *simState) unlink(i int) {
	n := &s.n[i]
	if n.member != nil {
		s.n[n.link].acks.Leave(n.member)
	}
	n.link, n.acked, n.lag, n.want, n.member = -1, -1, false, -1, nil
}

func (s *simState) dropSlaves(i int) {
	for j := range s.n {
		if s.n[j].link == i {
			s.unlink(j)
		}
	}
}

func (s *simState) endPuts(i int) {
	for r := range s.recs {
		if x := &s.rec[r]; x.stat == simPending && x.at == i {
			x.stat = simOther
		}
	}
}

// down is a process that ends.
func (s *simState) down(i int) {
	n := &s.n[i]
	n.up, n.writable = false, false
	n.acks.Shut(errSim)
	s.unlink(i)
	s.dropSlaves(i)
	s.endPuts(i)
}

// stepDown is mastership's: durable first, then the links, the waiting puts.
func (s *simState) stepDown(i int) {
	n := &s.n[i]
	n.lin, n.writable = AfterStepDown(n.lin), false
	if s.w.enabled(ruleEndPuts) { // else a put waits on, for the marks of whatever epoch
		n.acks.Shut(errSim)
	}
	s.dropSlaves(i)
	if s.w.enabled(ruleEndPuts) {
		s.endPuts(i)
	}
}

func (s *simState) ownState(j int) PeerState {
	n := &s.n[j]
	return PeerState{
		NodeID: int64(j), Epochs: n.lin.Epochs, Promised: n.lin.Promised, First: n.first, End: n.end, Complete: s.w.complete(n.lin),
		WritableMaster: n.writable, FileSize: 1 << 20, LacksHistory: n.lin.LacksHistory, RequiredSlaves: n.required, GroupAcks: n.lin.GroupAcks,
	}
}

// related reports whether the answers of two nodes count for each other.
func (s *simState) related(a, b int) bool {
	return !AreLogsUnrelated(s.n[a].lin.Epochs, s.n[a].end, s.n[b].lin.Epochs, s.n[b].end)
}

// poll asks all peers that m reaches.
func (s *simState) poll(m int) []PeerState {
	s.polled = s.polled[:0]
	for j := range s.n {
		if s.reach(m, j) && s.related(m, j) {
			s.polled = append(s.polled, s.ownState(j))
		}
	}
	return s.polled
}

func (s *simState) leadState(m int) LeadFacts {
	n := &s.n[m]
	return LeadFacts{
		Lineage: n.lin, First: n.first, End: n.end, SyncMaster: true, NumNodes: s.c.nodes, RequiredSlaves: n.required,
		CleanStop: n.clean, AlwaysNewEpoch: s.c.archive,
	}
}

// tryLead is mastership's starting loop; half stops it after so many promises (-1: never).
func (s *simState) tryLead(m, half int) bool {
	n := &s.n[m]
	if !n.up || n.writable || !n.lin.Role.IsMaster() || s.ids > 100 {
		return false
	}
	st := s.leadState(m)
	if d := s.w.decideLead(st); d.Action == LeadContinue {
		n.writable, n.clean = true, false
		s.openTracker(m)
		return true
	}
	moved := false
	for range 2 * s.c.nodes {
		st = s.leadState(m)
		st.Peers = s.poll(m)
		d := s.w.decideLead(st)
		if d.Action == LeadAsk {
			done := false
			if d, done = s.round(m, st, d.Epoch, 1<<s.c.nodes-1, half); done {
				return true
			}
			moved = true
		}
		switch d.Action {
		case LeadNow:
			s.leadNow(m, d)
			return true
		case LeadStepDown:
			s.stepDown(m)
			return true
		case LeadCopy:
			if !s.copyLog(m, int(s.polled[d.CopyFromPeer].NodeID)) {
				return moved || !n.up
			}
			moved = true
		default:
			return moved
		}
	}
	return moved
}

// round saves the candidacy, has the peers in mask promise and decides again; done: the round was stopped half-way.
func (s *simState) round(m int, st LeadFacts, p epochs.Key, mask, half int) (LeadDecision, bool) {
	if p.ID == 0 {
		s.ids++
		p.ID = s.ids
	}
	if s.w.enabled(rulePromise) {
		s.n[m].lin.CandidateEpoch = p
	}
	if st.IsPromotion && !s.n[m].writable { // the order is durable before anybody is asked
		s.n[m].lin.Role, s.n[m].clean = RoleSyncMaster, false
		s.unlink(m)
	}
	st.Lineage = s.n[m].lin
	s.polled = s.polled[:0]
	for j := range s.n {
		if !s.reach(m, j) || mask&(1<<j) == 0 {
			continue
		}
		if half == 0 {
			return LeadDecision{}, true
		}
		half--
		if s.n[j].lin.Epochs.IsOfOtherGroup(s.n[j].end, s.n[m].lin.Epochs.First()) {
			continue
		}
		d := s.w.decidePromise(s.n[j].lin, PromiseRequest{Epoch: p, RequiredSlaves: s.n[m].required}, nil)
		if d.StepDown && (s.w.enabled(rulePromise) || st.IsPromotion) {
			s.stepDown(j)
		}
		if d.Accepted && s.w.enabled(rulePromise) {
			s.n[j].lin = d.NextLineage
		}
		if d.DropLinks {
			s.unlink(j)
			s.dropSlaves(j)
		}
		h := s.ownState(j)
		h.GavePromise = d.Accepted
		if s.related(m, j) {
			s.polled = append(s.polled, h)
		}
	}
	st.Peers, st.ProposedEpoch = s.polled, p
	return s.w.decideLead(st), false
}

func (s *simState) leadNow(m int, d LeadDecision) {
	n := &s.n[m]
	if d.FlushesFirst {
		n.synced = n.end
	}
	s.newLog = s.newLog || len(n.lin.Epochs) == 0
	n.lin = s.w.afterEpochStart(n.lin, n.end, n.synced, d, RoleSyncMaster)
	if s.w.enabled(ruleDropLinks) {
		s.dropSlaves(m)
	}
	s.unlink(m)
	n.writable, n.clean = true, false
	s.openTracker(m)
	s.epochBegins(m)
}

// copyLog follows b as a starting master does, to its end or until it is interrupted; the list is saved before.
func (s *simState) copyLog(m, b int) bool {
	n, p := &s.n[m], &s.n[b]
	l := LineageForCopying(n.lin, n.end)
	r := s.request(m, l)
	a, _ := s.w.decideFollow(s.upstream(b), r)
	plan := s.w.decideFollowPlan(SlaveState{Lineage: n.lin, FirstOffset: n.first, End: n.end, FileSize: 1 << 20, CopiesToLead: true}, a)
	if plan.Refused || plan.Truncate || plan.Reset && !s.truncateTo(m, b, plan) {
		return false
	}
	n.lin = plan.NextLineage
	to := p.end
	if s.stop >= 0 {
		to = min(to, n.end+int64(s.stop))
	}
	copy(n.log[n.end:to], p.log[n.end:to])
	n.end = to
	if s.stop >= 0 {
		s.down(m)
		return false
	}
	return true
}

// promote is mastership's Promote by an operator who reaches the nodes of mask; half stops it after so many promises (-1: never). A
// node that has been promoted half-way goes on by the event "lead", or is promoted again.
func (s *simState) promote(t, mask, half int, force bool) bool {
	if mask&(1<<t) == 0 || !s.n[t].up || s.ids > 100 || half >= 0 && s.n[t].writable {
		return false
	}
	st := s.leadState(t)
	st.IsPromotion, st.Force = true, force
	for j := range s.n {
		if j != t && mask&(1<<j) != 0 {
			if !s.reach(t, j) {
				return false
			}
			if s.related(t, j) {
				st.Peers = append(st.Peers, s.ownState(j))
			}
		}
	}
	d := s.w.decideLead(st)
	if d.Action == LeadCopy && !s.n[t].writable {
		return s.copyLog(t, int(st.Peers[d.CopyFromPeer].NodeID))
	}
	if d.Action != LeadAsk {
		return false
	}
	if d, _ = s.round(t, st, d.Epoch, mask, half); d.Action == LeadNow {
		if force {
			s.giveUp(t, d.Epoch)
		}
		s.leadNow(t, d)
	}
	return true
}

func (s *simState) path(u int) (ids []int64) {
	for k := 0; k < s.c.nodes && u >= 0; k++ {
		ids = append(ids, int64(u))
		u = s.n[u].link
	}
	return ids
}

func (s *simState) upstream(u int) UpstreamState {
	p := &s.n[u]
	return UpstreamState{NodeID: int64(u), Lineage: p.lin, Writable: p.writable, First: p.first, End: p.end, FileSize: 1 << 20, MaxFrame: 1, PathToMaster: s.path(u)}
}

func (s *simState) request(i int, l Lineage) FollowRequest {
	n := &s.n[i]
	return FollowRequest{NodeID: int64(i), Epochs: l.Epochs, Promised: l.Promised, First: n.first, End: n.end, FileSize: 1 << 20, MaxFrame: 1}
}

// How a follow is stopped.
const (
	stopTruncated = 1 // after the truncation
	stopList      = 2 // after the saved list
	stopKept      = 3 // the range is kept and the truncation written down: the next start ends it
	stopAhead     = 4 // the range is kept, nothing else is done
	stopPower     = 8 // in that the machine goes down, not only the process
)

// follow is mastership's slave path.
func (s *simState) follow(i, u, stop int) bool {
	n := &s.n[i]
	if !s.reach(i, u) || n.lin.Role.IsMaster() || n.link >= 0 {
		return false
	}
	e := s.w.decideFollowWithoutPromise(n.lin, s.poll(i), s.c.nodes, n.required)
	if !e.Granted {
		return false
	}
	n.lin = e.NextLineage
	a, down := s.w.decideFollow(s.upstream(u), s.request(i, n.lin))
	if down {
		s.stepDown(u)
	}
	plan := s.w.decideFollowPlan(SlaveState{Lineage: n.lin, FirstOffset: n.first, End: n.end, FileSize: 1 << 20}, a)
	if plan.Refused || plan.CompareLogs {
		return down || e.NeedsSave
	}
	at, truncates := stop&^stopPower, plan.Truncate || plan.Reset
	if truncates && at == stopAhead {
		s.dropSlaves(i)
		s.stopped(i, stop)
		return true
	}
	if truncates && !s.truncateTo(i, u, plan) {
		return down || e.NeedsSave
	}
	if at == stopTruncated || truncates && at == stopKept {
		s.stopped(i, stop)
		return true
	}
	n.lin = plan.NextLineage
	if plan.DropSlaveLinks {
		s.dropSlaves(i)
	}
	if at == stopList {
		s.stopped(i, stop)
		return true
	}
	n.link, n.acked, n.want = u, -1, plan.CatchUpEnd
	s.caughtUp(i)
	return true
}

func (s *simState) stopped(i, stop int) {
	what := "crash"
	if stop&stopPower != 0 {
		what = "power"
	}
	s.stopOrStart(simAct{what: what, a: i})
}

func (s *simState) caughtUp(i int) {
	if n := &s.n[i]; n.want >= 0 && n.end >= n.want && !n.lin.Complete() {
		n.synced = n.end
		n.lin = AfterCatchUp(n.lin, n.end, n.required)
	}
}

// confirmed is what k slaves have confirmed, by the tracker that runs.
func (s *simState) confirmed(m, k int) int64 {
	if k == 0 {
		return s.n[m].end
	}
	return s.n[m].acks.Acked(k).Load()
}

// openTracker opens the tracker, with n's links or without.
func (s *simState) openTracker(m int) {
	own := s.ownStart(m)
	if !s.w.enabled(ruleOwnStart) {
		own = 0
	}
	s.n[m].acks.Open(own)
	s.n[m].begun = s.n[m].end
}

// report is a slave's word on its link; the first one begins its session.
func (s *simState) report(i int, v int64) {
	n := &s.n[i]
	u := &s.n[n.link]
	n.acked = v
	if n.member == nil {
		n.member = &acks.Member{Key: acks.Key{Node: int64(i)}, Counts: true, Flushes: n.sync}
		u.acks.Join(n.member, v, time.Time{}, time.Time{})
		return
	}
	u.acks.Report(n.member, v, time.Time{})
}

func (s *simState) ownStart(m int) int64 {
	if l := s.n[m].lin.Epochs; len(l) > 0 {
		return l[len(l)-1].Start
	}
	return 0
}

// inSync counts the slaves in sync; one that lags is connected and is none.
func (s *simState) inSync(m int) int {
	k := s.n[m].acks.InSync()
	for j := range s.n {
		if n := &s.n[j]; n.link == m && n.acked >= 0 && n.lag {
			k--
		}
	}
	return k
}

func (s *simState) progress(m int) MasterProgress {
	n := &s.n[m]
	p := MasterProgress{
		Written: n.end, Flushed: n.synced, InSyncSlaves: s.inSync(m), RequiredSlaves: n.required,
		EpochStart: s.ownStart(m), Acked: s.confirmed(m, n.required),
		SyncMaster: true, SyncFlush: n.sync, NeedsReplicas: s.c.refuse,
	}
	return p
}

// eager lets watermarks grow, puts end and readers see.
func (s *simState) eager() {
	for m := range s.n {
		if n := &s.n[m]; n.up && n.writable {
			if p := s.progress(m); p.InSyncSlaves >= p.RequiredSlaves {
				r, _ := s.w.readableEnd(p)
				for k := max(n.r, n.first); k < r; k++ {
					x := &s.rec[n.log[k]]
					x.required = min(x.required, n.required)
				}
				n.r = max(n.r, r)
			}
		}
	}
	for r := range s.recs {
		if x := &s.rec[r]; x.stat == simPending {
			n := &s.n[x.at]
			if n.up && n.lin.Role.IsMaster() && s.confirmed(x.at, x.acks) > x.off && (!n.sync || n.synced > x.off) {
				x.stat = simOK
			}
		}
	}
	for i := range s.n {
		n := &s.n[i]
		if !n.up {
			continue
		}
		v := min(n.r, n.end)
		if v < n.seen {
			s.viol = "P6: Readable went back without a truncation"
		}
		n.seen = v
		for k := n.first; k < v; k++ {
			s.rec[n.log[k]].seen = true
		}
	}
}

func (s *simState) lose(i int, from int64) {
	n := &s.n[i]
	for k := max(from, n.first); k < n.end; k++ {
		s.rec[n.log[k]].lost++
	}
	n.end = min(n.end, from)
	n.synced = min(n.synced, n.end)
}

// check holds P1 and P2 against the state.
func (s *simState) check() {
	for a := range s.n {
		for b := a + 1; b < s.c.nodes; b++ {
			x, y := &s.n[a], &s.n[b]
			at, common := epochs.Divergence(x.lin.Epochs, x.end, y.lin.Epochs, y.end)
			for k := max(x.first, y.first); common > 0 && k < at; k++ {
				if x.log[k] != y.log[k] {
					s.viol = fmt.Sprintf("P1: nodes %d and %d differ at %d below the common offset", a, b, k)
					return
				}
			}
		}
	}
	for r := range s.recs {
		if s.rec[r].promised() && !s.somewhere(r) {
			s.viol = "P2: a PUT_OK record is on no node"
			return
		}
	}
}

func (s *simState) somewhere(r int8) bool {
	for i := range s.n {
		if s.n[i].has(r) {
			return true
		}
	}
	return false
}

func (n *simNode) has(r int8) bool {
	for k := n.first; k < n.end; k++ {
		if n.log[k] == r {
			return true
		}
	}
	return false
}

// simAct is one event of a trace: its name and three numbers. See parseTrace for their meaning.
type simAct struct {
	what    string
	a, b, c int
}

func (a simAct) String() string { return fmt.Sprintf("%s %d %d %d", a.what, a.a, a.b, a.c) }

// parseTrace parses the notation in which the tests of this package write their scenarios. A trace is a list of events
// that are separated by semicolons. An event is a name and up to three numbers, and a missing number is 0. The first
// number, N, is the node to which the event happens. Node 0 is the master at the start.
//
// A set of nodes is a bit mask in which node i has the value 1<<i. For example, "promote 2 28" promotes node 2 while it
// can ask only the nodes 2, 3 and 4, because 28 is 11100 in binary.
//
// These are the events of the untimed simulation (simState.event). The timed simulation has the same syntax but other
// events, which world.apply lists.
//
//	put N 0 A        Master N appends a record that waits for A-1 slaves, or for ha.required slaves if A is 0.
//	timeout N        The puts that are waiting on N time out.
//	deliver N        Slave N receives one record.
//	ack N            Slave N reports its offset.
//	readable N       Slave N learns how far consumers may read.
//	catchup N K F    Slave N does K+1 times "deliver", then "ack" and "readable". F = 1 omits "ack", F = 2 omits
//	                 "readable", and F = 3 omits both.
//	lag N            Slave N stops counting as in sync, or counts again.
//	degraded N       Master N, which has too few slaves in sync, advances the readable offset as far as it may.
//	follow N U S     N begins to follow U. If S is not 0, N crashes at that step (see stopTruncated).
//	join N K F       N follows a writable master that it can reach, and then does "catchup N K F".
//	sync N A         N flushes one record, or all records if A is not 0.
//	checkpoint N     N saves its readable offset.
//	retain N A       N removes its oldest file, or all flushed files if A is not 0.
//	clean N          N stops cleanly.
//	crash N          The process of N is killed.
//	power N          N loses its power, and with it the unflushed records.
//	wipe N           N stops and loses its disk.
//	restart N        N starts.
//	lead N           N, which has the role of a master, tries to begin accepting writes.
//	boot N           N does "restart" and "lead".
//	half N K         Like "lead", but N stops after it has asked K peers for their promise.
//	halfcopy N K     Like "lead", but N crashes after it has copied at most K records from a peer.
//	promote N SET K  An operator promotes N, which asks the nodes in SET. If K is not 0, N stops after K-1 of them.
//	force N SET K    Like "promote", but the promotion is forced.
//	demote N         An operator demotes N.
//	required N R C   N restarts with ha.required = 1 + R%(nodes-1), after a clean stop, or a crash if C is not 0.
//	agree N K        Master N polls its peers K+1 times for their ha.required. If K is not 0, its slaves learn of it.
//	cut N M          The network between N and M fails.
//	heal N M         The network between N and M works again.
//	settle           All faults end, and an operator promotes the best node if no node becomes master by itself.
func parseTrace(text string) (tr []simAct) {
	for line := range strings.SplitSeq(text, ";") {
		var a simAct
		if _, err := fmt.Sscan(line, &a.what); err != nil {
			continue
		}
		_, _ = fmt.Sscan(strings.TrimPrefix(strings.TrimSpace(line), a.what), &a.a, &a.b, &a.c)
		tr = append(tr, a)
	}
	return tr
}

// randomAct draws an event with weights, most often for a node that it can happen to.
func (s *simState) randomAct(r *rand.Rand) simAct {
	a := s.c.draw(r)
	for k := 0; k < s.c.nodes && !s.suits(a); k++ {
		if r.IntN(8) == 0 {
			break
		}
		a.a = (a.a + 1) % s.c.nodes
	}
	return a
}

// suits reports whether a may have an effect.
func (s *simState) suits(a simAct) bool {
	n := &s.n[a.a]
	switch a.what {
	case "put", "degraded", "demote", "agree":
		return n.up && n.writable
	case "deliver", "ack", "readable", "catchup", "lag":
		return n.link >= 0
	case "lead", "half", "halfcopy":
		return n.up && n.lin.Role.IsMaster() && !n.writable
	case "join":
		return n.up && !n.lin.Role.IsMaster()
	case "boot", "restart":
		return !n.up
	case "follow":
		return n.up && n.link < 0 && !n.lin.Role.IsMaster() && s.reach(a.a, a.b)
	}
	return true
}

func (c simConfig) draw(r *rand.Rand) simAct {
	a := simAct{a: r.IntN(c.nodes), b: r.IntN(c.nodes)}
	if r.IntN(5) == 0 {
		a.what = "catchup"
		if r.IntN(4) == 0 {
			a.what = "boot"
		}
		a.c = r.IntN(4)
		return a
	}
	if c.retain && r.IntN(12) == 0 {
		a.what = "retain"
		return a
	}
	if c.change && r.IntN(8) > 0 {
		a.what = simChanges[r.IntN(len(simChanges))]
		switch a.what {
		case "promote":
			a.b = 1 + r.IntN(1<<c.nodes-1)
		case "put":
		default:
			a.c = r.IntN(4)
		}
		return a
	}
	for w, k := r.IntN(100), 0; ; k++ {
		w -= simWeights[k].n
		if w < 0 {
			a.what = simWeights[k].what
			break
		}
	}
	switch a.what {
	case "put":
		if c.acks && r.IntN(2) == 0 {
			a.c = 1 + r.IntN(c.nodes)
		}
	case "promote":
		if c.force && r.IntN(4) == 0 {
			a.what = "force"
		}
		a.b, a.c = 1+r.IntN(1<<c.nodes-1), max(0, r.IntN(8)-4)
	case "half":
		if r.IntN(2) == 0 {
			a.what = "halfcopy"
		}
	case "settle":
		if r.IntN(3) > 0 {
			a = stoppedFollow(r, a)
		}
	case "wipe":
		if !c.wipe {
			a = stoppedFollow(r, a)
		}
	}
	return a
}

func stoppedFollow(r *rand.Rand, a simAct) simAct {
	a.what, a.c = "follow", 1+r.IntN(4)+stopPower*(r.IntN(3)/2)
	return a
}

// simChanges are the events around a change of ha.required.
var simChanges = strings.Fields("required agree agree join join join put put crash crash boot boot promote promote cut heal heal")

var simWeights = []struct {
	what string
	n    int
}{
	{"put", 14},
	{"deliver", 16},
	{"ack", 12},
	{"readable", 6},
	{"half", 2},
	{"sync", 4},
	{"crash", 3},
	{"power", 4},
	{"clean", 2},
	{"restart", 6},
	{"lead", 4},
	{"promote", 5},
	{"demote", 1},
	{"cut", 2},
	{"heal", 2},
	{"follow", 10},
	{"lag", 1},
	{"checkpoint", 2},
	{"degraded", 1},
	{"timeout", 1},
	{"wipe", 1},
	{"settle", 1},
}
