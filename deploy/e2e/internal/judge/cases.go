package judge

import (
	"maps"
	"slices"
	"time"
)

// cases is the part of a history that concerns what only some runs play. The history's lock guards it.
type cases struct {
	counts map[string]int
	// wrongAnswers and commits have the times of these calls, by the message's id.
	wrongAnswers map[string][]time.Time
	commits      map[string]time.Time

	deletions []*deletion
	resends   map[string][]time.Time // by the message's id
	drained   map[string]time.Time   // by broker group
	retiring  map[string]time.Time   // by broker group
	unbound   map[string][]period    // by parent topic
	joined    map[string]time.Time   // when a broker group has got the parents of lite topics
	moves     []liteMove
}

func newCases() cases {
	return cases{
		counts: map[string]int{}, wrongAnswers: map[string][]time.Time{}, commits: map[string]time.Time{},
		resends: map[string][]time.Time{}, drained: map[string]time.Time{}, retiring: map[string]time.Time{},
		unbound: map[string][]period{}, joined: map[string]time.Time{},
	}
}

// Count notes that the run has met a case once more. The name is a noun in the plural.
func (h *History) Count(name string) {
	defer h.lock()()
	h.cases.counts[name]++
}

// Cases returns how often the run has met each case.
func (h *History) Cases() map[string]int {
	defer h.lock()()
	return maps.Clone(h.cases.counts)
}

// AnswerWrongly notes that a checker answers "rollback" while the local transaction still runs.
func (h *History) AnswerWrongly(id string) {
	defer h.lock()()
	h.cases.wrongAnswers[id] = append(h.cases.wrongAnswers[id], time.Now())
}

// SendCommit notes that the sender of a transaction has sent its commit without an error.
func (h *History) SendCommit(id string) {
	defer h.lock()()
	h.cases.commits[id] = time.Now()
}

// rollbackGuard is for how long after a send a checker's "rollback" has no effect, less a second for its way.
const rollbackGuard = 35 * time.Second

// rolledBackByChecker reports whether a checker's wrong answer may have ended a transaction for good. That takes an
// answer that may have arrived after rollbackGuard, and no commit of the sender that has certainly arrived while
// the log had the message. A commit does not count if a restore or a promotion has given its record up.
func (h *History) rolledBackByChecker(m *message) bool {
	if commit, sent := h.cases.commits[m.ID]; sent && h.arrives(commit) && !h.removedBy(m, commit) && !m.lostCopy() {
		return false
	}
	return slices.ContainsFunc(h.cases.wrongAnswers[m.ID], func(at time.Time) bool {
		return at.Sub(m.sent) > rollbackGuard || !h.arrives(at)
	})
}

// arrives reports whether no fault can have held up or lost a call that a client has made at a time.
func (h *History) arrives(at time.Time) bool {
	near := period{at.Add(-time.Second), at.Add(time.Second)}
	return h.atAllBrokers(func(broker string) bool { return h.calm(broker, near) })
}

// wrongInCases returns what only the runs with these cases can do wrong.
func (h *History) wrongInCases() []Finding {
	return slices.Concat(h.unfiltered(), h.undeleted(), h.drainedTooSoon())
}

// unfiltered returns the messages that have passed a filter that rejects them.
func (h *History) unfiltered() (all []Finding) {
	for _, m := range h.messages {
		if i := slices.IndexFunc(m.handouts, func(d *Delivery) bool { return !d.accepts(m) }); i >= 0 {
			d := m.handouts[i]
			all = append(all, Findingf(Unfiltered, "%s has come to %s at %s", m.ID, d.handout.Member, h.clock(d.received)))
		}
	}
	return all
}
