package sim

import (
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
	// severe says that the manual promises nothing while it lasts.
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
	serves     bool           // it is the master still
	aloneSince time.Time      // zero: it does not confirm alone
	ready      bool           // the status says that the group would survive its loss
	lastPut    time.Time
	// epoch is the last master's. If it is below promotedTo, that master has not learned of a promotion.
	epoch, promotedTo int64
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
	forfeited    time.Time // when a disk was last emptied, or a node promoted without its master
	active       []*harm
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
	promoted   bool                         // a promotion was not a planned one, or has failed
	forced     bool                         // a node has become the master with its own log, whatever the others had
}

func newSituation(w *world.World) *situation {
	s := &situation{world: w, views: map[*world.Group]*view{}, changed: time.Now()}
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
		touched:    map[*world.Machine]time.Time{},
		incomplete: machineSet{}, lostCopy: machineSet{}, wasAlone: machineSet{},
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
	s.active = append(s.active, h)
	s.touch(h.machines)
}

func (s *situation) remove(h *harm) {
	defer s.lock()()
	s.active = slices.DeleteFunc(s.active, func(other *harm) bool { return other == h })
	s.touch(h.machines)
}

func (s *situation) touch(machines []*world.Machine) {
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
	s.incomplete[m], s.lostCopy[m] = true, s.lostCopy[m] || !s.world.SyncFlush
}

func (s *situation) loseFolder(m *world.Machine) {
	defer s.lock()()
	s.incomplete[m], s.lostCopy[m], s.forfeited = true, true, time.Now()
}

// promote notes a promotion that no master has handed over to. The epoch is 0 if the promotion has failed.
func (s *situation) promote(g *world.Group, epoch int64) {
	defer s.lock()()
	s.views[g].promotedTo = max(s.views[g].promotedTo, epoch)
	s.promoted, s.forfeited = true, time.Now()
	s.touch(nil)
}

// force notes that the log and the tables of a node prevail, whatever the other nodes have.
func (s *situation) force() {
	defer s.lock()()
	s.promoted, s.forced, s.forfeited = true, true, time.Now()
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

// mayLoseMessages reports whether the episode has taken more copies than a confirmed message has.
func (s *situation) mayLoseMessages() bool {
	defer s.lock()()
	required := s.world.Layout.Required
	return s.forced || required == 0 && s.promoted ||
		slices.ContainsFunc(s.world.Groups, func(g *world.Group) bool { return s.lostCopy.count(g.Nodes) > required })
}

// overdue reports whether a group that has to take puts has taken none since the last change.
func (s *situation) overdue() bool {
	defer s.lock()()
	return slices.ContainsFunc(s.world.Groups, func(g *world.Group) bool {
		return (s.mustServe(g) || s.vouched == g) && !s.views[g].lastPut.After(s.changed)
	})
}

// harmed reports whether a fault of m lasts. The caller holds mu, as for the following methods.
func (s *situation) harmed(m *world.Machine) bool {
	return slices.ContainsFunc(s.active, func(h *harm) bool { return slices.Contains(h.machines, m) })
}

// mustServe reports whether the group has to take puts.
func (s *situation) mustServe(g *world.Group) bool {
	failed := slices.DeleteFunc(slices.Clone(g.Members()), func(m *world.Machine) bool {
		return !s.harmed(m) && !s.incomplete[m]
	})
	switch layout := s.world.Layout; {
	case s.promoted || slices.ContainsFunc(s.active, func(h *harm) bool { return h.severe }):
		return false
	case layout.Failover:
		return len(failed) <= layout.Required && s.wasAlone.count(failed) == 0
	case layout.Required > 0:
		return len(failed) == 0
	default: // after a crash an asynchronous master does not wait for its slave
		return !slices.Contains(failed, s.views[g].master)
	}
}

// mustServeClients reports whether each client has to be served. While faults last, that takes a proxy and tables that
// the episode has not touched, as a node that was away may lack topics.
func (s *situation) mustServeClients() bool {
	untouched := func(m *world.Machine) bool { return s.touched[m].IsZero() }
	for _, g := range s.world.Groups {
		touched := slices.DeleteFunc(slices.Clone(g.Members()), untouched)
		if !s.mustServe(g) || len(s.active) > 0 && len(touched) > max(s.world.Layout.Required, 1) {
			return false
		}
	}
	return len(s.active) == 0 || slices.ContainsFunc(s.world.Proxies, untouched)
}
