package sim

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

// harm is a fault, or a part of one, that is healed in one step.
type harm struct {
	text string
	// machines are those that count as failed.
	machines []*world.Machine
	// severe says that the machines are so slow that calls to them time out.
	severe bool
	heal   func()
}

type machineSet map[*world.Machine]bool

func (s machineSet) count(among []*world.Machine) (n int) {
	for _, m := range among {
		if s[m] {
			n++
		}
	}
	return n
}

// view is what the monitor has last seen of a broker group.
type view struct {
	master     *world.Machine // the last one that there was
	previous   *world.Machine // the master before that one; may be nil
	rival      *world.Machine // a writable master below the highest epoch that the group has had
	serves     bool           // it is the master still
	aloneSince time.Time      // zero: it does not confirm alone
	since      time.Time      // when the monitor first saw that master
	ready      bool           // the status says that the group would survive its loss
	lastPut    time.Time
	// longestPause is for how long a probe has waited at most in the present step of an ordinary day.
	longestPause time.Duration
	// epoch is the last master's. If it is below promotedTo, that master has not learned of a promotion.
	epoch, promotedTo int64
	// highest is the highest epoch that a master has had.
	highest int64
	// rivalsBelow is the epoch below which a promotion without a handover may have left a second history in the archive.
	rivalsBelow int64
	// conflict says that two masters have had epochs with the same number, which only the operator can resolve.
	conflict bool
	// disturbed is when a fault that may pause the group last began or ended.
	disturbed time.Time
	// forfeited is when a disk was last emptied or a node promoted without its master, and forced when by force.
	forfeited, forced time.Time
	// retired says that the group takes no more sends, so that it may have no message for a consumer.
	retired bool
	// best is the node that the manual says to promote: of those that answer, the one with the best log.
	best *world.Machine
}

// situation says what the manual promises under the present faults. Episodes and the monitor share it.
type situation struct {
	world *world.World

	mu           sync.Mutex // guards the following
	views        map[*world.Group]*view
	healthySince time.Time // zero: the status reports a problem
	problems     string
	changed      time.Time // when a fault last began or ended
	active       []*harm
	// clientsDisturbed is when a fault that may pause clients last began or ended.
	clientsDisturbed time.Time
	lastReceive      time.Time // of the probes' consumer
	demands          []demand  // at the monitor's last look
	probePosition    time.Time // when the last probe that the probes' consumer has got was stored
	// awaitedBucket has the last mishap of the bucket that may have held up each consumer.
	awaitedBucket map[string]time.Time
	// copied has when each replica was last seen to follow its master.
	copied map[*world.Machine]time.Time
	// pastBack is until when consumers may wait for archived messages that the master could not reach.
	pastBack time.Time
	// vouched is the group whose master the last change has ended, just after its status said that it was ready.
	vouched *world.Group
	past
}

// past is what has happened in the present episode.
type past struct {
	touched    map[*world.Machine]time.Time // when a fault of it last began or ended
	incomplete machineSet                   // they have lost power or a folder
	lostCopy   machineSet                   // of those, the ones that may have lost messages
	wasAlone   machineSet                   // they may have the only copy of messages
	wasMaster  machineSet
	promoted   machineSet // their promotion was not a planned one, or has failed
	forced     machineSet // of those, the ones that were promoted by force
	// lastCopy has, for each machine that was promoted or has lost data, until when it had followed its master before.
	lastCopy map[*world.Machine]time.Time
}

func newSituation(w *world.World) *situation {
	s := &situation{world: w, views: map[*world.Group]*view{}, changed: time.Now()}
	s.awaitedBucket, s.copied = map[string]time.Time{}, map[*world.Machine]time.Time{}
	for _, g := range w.Groups {
		s.views[g] = &view{master: g.Nodes[0], lastPut: time.Now()}
	}
	s.beginEpisode()
	return s
}

func (s *situation) lock() (unlock func()) {
	s.mu.Lock()
	return s.mu.Unlock
}

func (s *situation) beginEpisode() {
	defer s.lock()()
	s.past = past{
		touched: map[*world.Machine]time.Time{}, lastCopy: map[*world.Machine]time.Time{},
		incomplete: machineSet{}, lostCopy: machineSet{}, wasAlone: machineSet{},
		wasMaster: machineSet{}, promoted: machineSet{}, forced: machineSet{},
	}
}

func (s *situation) viewOf(g *world.Group) view {
	defer s.lock()()
	return *s.views[g]
}

func (s *situation) harms() []*harm {
	defer s.lock()()
	return slices.Clone(s.active)
}

func (s *situation) add(h *harm) {
	defer s.lock()()
	s.touch(h.machines)
	s.active = append(s.active, h)
}

func (s *situation) remove(h *harm) {
	defer s.lock()()
	s.touch(h.machines)
	s.active = slices.DeleteFunc(s.active, func(other *harm) bool { return other == h })
}

func (s *situation) touch(machines []*world.Machine) {
	s.restartClocks(machines)
	s.changed, s.vouched = time.Now(), nil
	for _, m := range machines {
		s.touched[m] = s.changed
	}
}

// losePower notes that a machine is about to lose what it has not flushed. A master that confirms alone flushes first.
func (s *situation) losePower(m *world.Machine) {
	defer s.lock()()
	for g, v := range s.views {
		slaveAway := slices.ContainsFunc(g.Nodes, func(n *world.Machine) bool { return n != m && s.harmed(n) })
		if v.master == m && v.serves && slaveAway && !v.aloneSince.IsZero() && v.lastPut.After(v.aloneSince) {
			return
		}
	}
	s.incomplete[m], s.lostCopy[m] = true, s.lostCopy[m] || s.world.AsyncFlush
	s.noteLastCopy(m)
}

func (s *situation) loseFolder(m *world.Machine) {
	defer s.lock()()
	s.incomplete[m], s.lostCopy[m] = true, true
	s.noteLastCopy(m)
	for g, v := range s.views {
		if slices.Contains(g.Members(), m) {
			v.forfeited = time.Now()
		}
	}
}

// promote notes a promotion that no master has handed over to. The epoch is 0 if the promotion has failed.
func (s *situation) promote(g *world.Group, m *world.Machine, epoch int64, force bool) {
	defer s.lock()()
	v := s.views[g]
	s.touch(nil)
	s.noteLastCopy(m)
	v.promotedTo, v.rivalsBelow, s.promoted[m] = max(v.promotedTo, epoch), math.MaxInt64, true
	v.forfeited, v.disturbed, s.clientsDisturbed = s.changed, s.changed, s.changed
	if force {
		v.forced, s.forced[m] = s.changed, true
	}
	if epoch > 0 { // the new master goes on without what only the others have
		for _, n := range g.Nodes {
			s.wasAlone[n] = s.wasAlone[n] && (n == m || !force)
		}
	}
}

// reunite notes that the two masters of a forced promotion reach each other again, so that one loses its changes.
func (s *situation) reunite(g *world.Group) {
	defer s.lock()()
	s.views[g].forfeited, s.views[g].forced = time.Now(), time.Now()
}

// forgetPromotions ends the excuses that the episode's promotions give.
func (s *situation) forgetPromotions() {
	defer s.lock()()
	clear(s.promoted)
	clear(s.forced)
}

// endRivalry notes that the highest epoch of a broker group, and each later one, belongs to its only history.
func (s *situation) endRivalry(g *world.Group) {
	defer s.lock()()
	v := s.views[g]
	v.rivalsBelow = min(v.rivalsBelow, v.highest)
}

func (s *situation) wasForced(g *world.Group) bool {
	defer s.lock()()
	return s.forced.count(g.Nodes) > 0
}

// prevails notes that a node is the master in an epoch. It reports whether the node has thereby won with its own log:
// by force, or by any higher epoch in an asynchronous pair whose operator has forced a node. The caller holds mu.
func (s *situation) prevails(g *world.Group, m *world.Machine, epoch int64) bool {
	v := s.views[g]
	s.wasMaster[m] = true
	if epoch <= v.highest {
		return false
	}
	v.highest = epoch
	return s.forced[m] || s.world.Layout.Required == 0 && s.forced.count(g.Nodes) > 0
}

// keepsConfirmed reports whether confirmations rely on a node's disk, which they do not on an asynchronous slave's.
func (s *situation) keepsConfirmed(g *world.Group, m *world.Machine) bool {
	defer s.lock()()
	return s.world.Layout.Required > 0 || s.wasMaster[m] || s.views[g].master == m
}

// noticeTime is within what the status of a group knows of a fault.
const noticeTime = 10 * time.Second

// readyWithout returns the group whose status says that it would survive the loss of m, its master; nil: none does.
func (s *situation) readyWithout(m *world.Machine) *world.Group {
	defer s.lock()()
	for g, v := range s.views {
		if v.master == m && v.serves && v.ready && time.Since(s.changed) > noticeTime {
			return g
		}
	}
	return nil
}

func (s *situation) vouch(g *world.Group) {
	defer s.lock()()
	s.vouched = g
}

// mayLoseChanges reports whether the episode may have taken all copies of a change of a group's offsets or tables.
func (s *situation) mayLoseChanges(g *world.Group) bool {
	defer s.lock()()
	required := s.world.Layout.Required
	return s.forced.count(g.Replicas()) > 0 || required == 0 && s.promoted.count(g.Nodes) > 0 ||
		s.lostCopy.count(g.Nodes) > required
}

// noteCopies notes which replicas follow their master at a look of the monitor. The caller holds mu.
func (s *situation) noteCopies(g *world.Group, complete bool) {
	v := s.views[g]
	for _, m := range g.Replicas() {
		if complete || v.serves && s.untouched(v.master) && s.untouched(m) {
			s.copied[m] = time.Now()
		}
	}
}

// noteLastCopy keeps the earliest time of an episode. The caller holds mu.
func (s *situation) noteLastCopy(m *world.Machine) {
	if _, noted := s.lastCopy[m]; !noted {
		s.lastCopy[m] = s.copied[m]
	}
}

// lastCopyOf returns the time from which a group may have lost changes in this episode.
func (s *situation) lastCopyOf(g *world.Group) time.Time {
	defer s.lock()()
	first := time.Now()
	for _, m := range g.Replicas() {
		if at, noted := s.lastCopy[m]; noted && at.Before(first) {
			first = at
		}
	}
	return first
}

// overdue reports whether a demand with at most that bound has not been met since the last change.
func (s *situation) overdue(bound time.Duration) bool {
	defer s.lock()()
	return slices.ContainsFunc(s.demands, func(d demand) bool {
		return d.bound <= bound && d.served.Before(s.changed.Add(lookInterval))
	})
}

// harmed reports whether a fault of m lasts. The caller holds mu.
func (s *situation) harmed(m *world.Machine) bool {
	return slices.ContainsFunc(s.active, func(h *harm) bool { return slices.Contains(h.machines, m) })
}
