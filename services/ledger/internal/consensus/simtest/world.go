package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Options name a run.
type Options struct {
	Seed  uint64
	Nodes int   // 3 or 5
	Keep  []int // numbers of the plan's actions to do; nil: all
	Trace bool
	// Operator says what is ordered besides the plan's faults.
	Operator Operator
}

// size is the number of nodes, spares included.
func (o Options) size() int {
	if o.Operator >= Changes {
		return o.Nodes + spares
	}
	return o.Nodes
}

// Stats says what a run exercised.
type Stats struct {
	Steps, Leaders, Commits, Reads, Crashes, Wipes, Rejoins, Truncations, Resets, Transfers, DiskErrors, Repeated, Refused int

	Tears, PowerLosses, FullDisks, Upgrades, Learned int

	Overlaps      int // flushes during which further entries were written
	LostUnflushed int // entries that a loss of power took before their flush

	Purges, Floors, Minorities, Recoveries, Changes, Bootstraps int // with an Operator
}

// Add sums up.
func (s *Stats) Add(o Stats) {
	for _, p := range [][2]*int{
		{&s.Steps, &o.Steps},
		{&s.Leaders, &o.Leaders},
		{&s.Commits, &o.Commits},
		{&s.Reads, &o.Reads},
		{&s.Crashes, &o.Crashes},
		{&s.Wipes, &o.Wipes},
		{&s.Rejoins, &o.Rejoins},
		{&s.Truncations, &o.Truncations},
		{&s.Resets, &o.Resets},
		{&s.Transfers, &o.Transfers},
		{&s.DiskErrors, &o.DiskErrors},
		{&s.Repeated, &o.Repeated},
		{&s.Refused, &o.Refused},
		{&s.Overlaps, &o.Overlaps},
		{&s.LostUnflushed, &o.LostUnflushed},
		{&s.Tears, &o.Tears},
		{&s.PowerLosses, &o.PowerLosses},
		{&s.FullDisks, &o.FullDisks},
		{&s.Upgrades, &o.Upgrades},
		{&s.Learned, &o.Learned},
		{&s.Bootstraps, &o.Bootstraps},
		{&s.Purges, &o.Purges},
		{&s.Floors, &o.Floors},
		{&s.Minorities, &o.Minorities},
		{&s.Recoveries, &o.Recoveries},
		{&s.Changes, &o.Changes},
	} {
		*p[0] += *p[1]
	}
}

// Times of a run, in ticks of a perfect clock.
const (
	faultyTime = 4000
	healTime   = 4000
	electMin   = 100
	electMax   = 200
	tickEvery  = 7
)

type event struct {
	at  int64
	seq int
	do  func()
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// agenda is a heap of events. container/heap would allocate twice for each.
type agenda []event

func (a *agenda) push(e event) {
	*a = append(*a, e)
	h := *a
	for i := len(h) - 1; i > 0 && h[i].before(&h[(i-1)/2]); i = (i - 1) / 2 {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
	}
}

func (a *agenda) pop() event {
	h := *a
	first, last := h[0], len(h)-1
	h[0], h[last] = h[last], event{}
	*a = h[:last]
	for i, child := 0, 1; child < last; i, child = child, 2*child+1 {
		if child+1 < last && h[child+1].before(&h[child]) {
			child++
		}
		if !h[child].before(&h[i]) {
			break
		}
		h[i], h[child] = h[child], h[i]
	}
	return first
}

type world struct {
	opts     Options
	rng      *rand.Rand
	now      int64
	seq      int
	agenda   agenda
	nodes    []*node
	net      network
	check    check
	stats    Stats
	trace    []string
	failed   string
	lossless bool  // see Failure
	calm     bool  // faults are over
	quiet    int64 // until then no client writes
	nextID   uint64
	async    bool // entries are acknowledged from the page cache
	prefer   bool // priorities are set
	uneven   bool // every other node waits longer before it stands for election, and promises so

	group       int             // counts the bootstraps
	unsettledAt int64           // when a node with promises last sent a message without a settled id
	generation  raft.Generation // the newest
	founders    *raft.Record    // the members of its configuration
	healedAt    int64
	ordered     raft.Index // highest floor that a node has accepted from the operator
}

// Run plays one seed. The result is nil when nothing was found.
func Run(o Options) (*Failure, Stats) {
	w := &world{opts: o, rng: rand.New(rand.NewPCG(o.Seed, uint64(o.Nodes)))}
	plan := newPlan(w.rng, o.size())
	w.prefer = w.rng.IntN(4) == 0
	w.uneven = w.rng.IntN(4) == 0
	w.async = w.rng.IntN(4) == 0
	w.net.init(w)
	w.begin()
	for i, a := range plan {
		if o.Keep == nil || slices.Contains(o.Keep, i) {
			w.at(a.at, func() { w.perform(i, a) })
		}
	}
	if o.Seed%16 == 3 && o.Operator == NoOperator {
		w.at(2*electMax, w.falseMajority)
	}
	w.client()
	if o.Operator != NoOperator {
		w.operate()
	}
	w.playUntil(faultyTime, func() bool { return false })
	if w.failed == "" && o.Operator != NoOperator {
		w.withoutMinority()
	}
	if w.failed == "" {
		w.heal()
		w.playUntil(w.healedAt+healTime, w.agreed)
		if w.failed == "" && !w.agreed() {
			w.lossless = true
			w.fail("the group does not agree %d ticks after all faults ended:%s", healTime, w.describe())
		}
	}
	for _, n := range w.nodes {
		n.account()
	}
	if w.failed == "" {
		return nil, w.stats
	}
	return &Failure{
		opts: o, Reason: w.failed, Lossless: w.lossless, Step: w.stats.Steps, Time: w.now,
		plan: plan, trace: w.trace,
	}, w.stats
}

// begin starts the first group. It gets its id from the bootstrap, from its leader, or after an upgrade.
func (w *world) begin() {
	const withID, withoutID, oldRelease = 0, 1, 2
	how := w.rng.IntN(oldRelease + 1)
	if how == oldRelease && w.opts.Operator >= Changes { // a core that is alone would settle an id
		how = withoutID
	}
	for i := range w.opts.size() {
		w.nodes = append(w.nodes, newNode(w, i))
	}
	w.found(w.nodes[:w.opts.Nodes])
	for _, n := range w.nodes {
		n.old = how == oldRelease
		n.choosePeers()
	}
	w.bootstrap(how == withID)
	for _, n := range w.nodes {
		n.start()
		n.scheduleTick()
	}
}

func (w *world) playUntil(end int64, done func() bool) {
	for w.failed == "" && len(w.agenda) > 0 && w.agenda[0].at <= end {
		e := w.agenda.pop()
		w.now = e.at
		w.stats.Steps++
		e.do()
		if w.stats.Steps%64 == 0 && done() {
			return
		}
	}
}

func (w *world) at(t int64, do func()) {
	w.seq++
	w.agenda.push(event{at: max(t, w.now), seq: w.seq, do: do})
}

func (w *world) after(d int64, do func()) { w.at(w.now+d, do) }

func (w *world) fail(format string, args ...any) {
	if w.failed == "" {
		w.failed = fmt.Sprintf(format, args...)
	}
}

func (w *world) note(format string, args ...any) {
	if w.opts.Trace {
		w.trace = append(w.trace, fmt.Sprintf("%6d ", w.now)+fmt.Sprintf(format, args...))
	}
}

// client writes and reads now and then, anywhere.
func (w *world) client() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if l := w.leader(); l != nil && w.rng.IntN(2) == 0 {
		n = l
	}
	if n.up {
		if w.rng.IntN(3) > 0 && w.now >= w.quiet {
			n.propose(1 + w.rng.IntN(5))
		} else {
			n.read()
		}
	}
	w.after(1+w.rng.Int64N(16), w.client)
}

// leader returns the running leader of the highest term.
func (w *world) leader() *node {
	var best *node
	for _, n := range w.nodes {
		if n.up && n.current() && n.soft.Role == consensus.Leader && (best == nil || n.soft.Term > best.soft.Term) {
			best = n
		}
	}
	return best
}

// heal ends all faults.
func (w *world) heal() {
	w.note("all faults end")
	if !w.calm {
		w.after(0, w.wipeMisled)
	}
	w.calm, w.healedAt = true, max(w.now, faultyTime)
	w.net.heal()
	for _, n := range w.nodes {
		n.diskFails, n.tears, n.slowUntil, n.fullUntil = false, false, 0, 0
		n.resume()
		n.start()
	}
}

// agreed says that all nodes vote, have an id, hold the same and have committed it, some of it in the calm.
func (w *world) agreed() bool {
	l := w.leader()
	if !w.calm || l == nil || w.now < w.healedAt+healTime/8 {
		return false
	}
	s := l.core.Status()
	for _, n := range w.members() {
		t := n.core.Status()
		if !n.up || !n.current() || !t.Voter || t.Leader != l.id || t.Term != s.Term ||
			!t.Group.Settled && !w.hasOldRelease() ||
			t.Committed < s.Committed-64 || t.Committed < w.check.published(l) {
			return false
		}
	}
	return s.Committed > 0 && w.check.top().Term == s.Term && w.purgedToFloor()
}

func (w *world) describe() string {
	out := ""
	for _, n := range w.nodes {
		out += fmt.Sprintf("\n    %s up=%v busy=%v %+v saved end %v", n.id, n.up, n.busy, n.core.Status(), n.saved.end())
	}
	return out
}
