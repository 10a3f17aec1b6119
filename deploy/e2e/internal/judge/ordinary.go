package judge

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Allowance is what one step of an ordinary day may cost the applications of a topic. Zero allows nothing.
type Allowance struct {
	Step, Topic string
	At          time.Time
	// Sends is for how long after At sends may fail or be slow, and Waits for how long messages may wait.
	Sends, Waits time.Duration
	// Repeats lets the topic's group get a message once more that it had so long before At, or has during Waits.
	Repeats time.Duration
	// StandIn says that a node which does not know the master's offsets may serve. Messages within Repeats may then come
	// again from both nodes, also to consumers that keep their own offsets.
	StandIn bool
	// Truncated is zero, or the time at which the log may have lost its end. A stand-in can send consumers with their
	// own offsets back there (services/configsync/docs/COORDINATOR.md#who-can-get-messages-again).
	Truncated time.Time
}

// Allow notes an allowance. The steps' allowances of a topic are given in the order of their times.
func (h *History) Allow(a Allowance) {
	defer h.lock()()
	h.allowances = append(h.allowances, a)
}

// CheckElections judges the number of epochs that a broker group has begun in a step.
func CheckElections(broker, step string, begun, allowed int) []Finding {
	if begun <= allowed {
		return nil
	}
	return []Finding{Findingf(NeedlessElection, "%s has begun %d epochs in the step %q, which explains %d",
		broker, begun, step, allowed)}
}

// BeyondAllowances judges a whole ordinary day. Beyond the allowances no send may fail, no message may come twice, and
// no send or message may wait for longer than a bound. Each check has one finding for an application in a step.
func (h *History) BeyondAllowances(bound time.Duration) []Finding {
	defer h.lock()()
	d := &day{History: h, bound: bound, counts: map[string]int{}}
	for _, topic := range slices.Sorted(maps.Keys(h.failedSends)) {
		for _, at := range h.failedSends[topic] {
			if !(period{at, at}).meetsAny(h.allowed(topic, Allowance.sending)) {
				d.report(Noticed, "the producer of "+topic, at, "a send has failed")
			}
		}
	}
	for _, m := range h.messages {
		if uncovered(period{m.sent, m.confirmed}, h.allowed(m.Topic, Allowance.sending)) > bound {
			d.report(Noticed, "the producer of "+m.Topic, m.confirmed, "%s has taken %v", m.ID, m.confirmed.Sub(m.sent))
		}
		d.judgeGroup(m)
		d.judgeAudiences(m)
	}
	for i, key := range d.keys {
		d.findings[i].Text += fmt.Sprintf(" (%d in all)", d.counts[key])
	}
	return d.findings
}

func (a Allowance) sending() (period, bool) { return period{a.At, a.At.Add(a.Sends)}, a.Sends > 0 }

func (a Allowance) waiting() (period, bool) { return period{a.At, a.At.Add(a.Waits)}, a.Waits > 0 }

func (a Allowance) repeating() (period, bool) {
	return period{a.At.Add(-a.Repeats), a.At.Add(a.Waits)}, a.Repeats > 0
}

func (a Allowance) standingIn() (period, bool) {
	p, repeats := a.repeating()
	return p, repeats && a.StandIn
}

func (a Allowance) rewinding() (period, bool) {
	p, standsIn := a.standingIn()
	if !a.Truncated.IsZero() && a.Truncated.Before(p.from) {
		p.from = a.Truncated
	}
	return p, standsIn
}

func (h *History) allowed(topic string, kind func(Allowance) (period, bool)) (all []period) {
	for _, a := range h.allowances {
		if p, allows := kind(a); allows && a.Topic == topic {
			all = append(all, p)
		}
	}
	return all
}

// uncovered returns how much of a period lies in none of the others, which it sorts.
func uncovered(p period, others []period) (rest time.Duration) {
	slices.SortFunc(others, func(a, b period) int { return a.from.Compare(b.from) })
	for _, other := range others {
		if other.meets(p) {
			rest, p.from = rest+max(other.from.Sub(p.from), 0), other.to
		}
	}
	return rest + max(p.to.Sub(p.from), 0)
}

// day gathers the findings of an ordinary day.
type day struct {
	*History
	bound    time.Duration
	findings []Finding
	keys     []string // Each finding has one, by which counts has the number of its kind.
	counts   map[string]int
}

func (d *day) report(c Check, who string, at time.Time, format string, args ...any) {
	step := Allowance{At: d.began}
	for _, a := range d.allowances {
		if !a.At.After(at) {
			step = a
		}
	}
	key := fmt.Sprint(c, who, step.At)
	if d.counts[key]++; d.counts[key] == 1 {
		d.keys = append(d.keys, key)
		d.findings = append(d.findings, Findingf(c, "%s, at %s, %.1f s after %q: %s",
			who, d.clock(at), at.Sub(step.At).Seconds(), step.Step, fmt.Sprintf(format, args...)))
	}
}

func (d *day) judgeGroup(m *message) {
	who := "the group " + m.Topic
	if len(m.handouts) > 0 && !m.Unattended {
		d.judgeWait(who, m, m.handouts[0].received, func() []period {
			own := slices.Clone(d.absences[m.Topic])
			isBacklog := period{m.confirmed, m.handouts[0].received}.meetsAny(own)
			for _, other := range d.handouts {
				switch isSimple := !other.handout.Until.IsZero(); {
				case other.message.Topic != m.Topic:
				case m.Key != "":
					own = append(own, other.occupies())
				case isBacklog && isSimple && !other.acked.IsZero(): // It asks again when it has acknowledged its batch.
					own = append(own, period{other.received, other.acked})
				}
			}
			return own
		})
	}
	successes, copies := count(m.deliveries, func(one *Delivery) bool { return !one.failed }), max(len(m.queued()), 1)
	if successes <= copies {
		return
	}
	last := len(m.deliveries) - 1
	reasons := append(d.allowed(m.Topic, Allowance.repeating), d.allowed(m.Topic, Allowance.standingIn)...)
	allowed := copies
	for _, p := range reasons {
		if met := count(m.deliveries[:last], func(one *Delivery) bool { return p.meets(one.occupies()) }); met > 0 {
			allowed += copies + min(m.countRetryRecords(), met-1)
		}
	}
	if d.followsLostExpiry(m.deliveries[0], m.deliveries[last]) {
		allowed += copies
	}
	if successes > allowed {
		d.report(Repeated, who, m.deliveries[last].at, "%s was consumed %d times, first at %s",
			m.ID, successes, d.clock(m.consumed()))
	}
}

// countRetryRecords counts the retries of classic consumers. Each is a record of its own, which can come again as the
// message itself can.
func (m *message) countRetryRecords() int {
	return count(m.records, func(r *seenRecord) bool {
		return r.Topic == "%RETRY%"+m.Topic && len(r.Places) > 0
	})
}

// judgeAudiences allows repeats only after a stand-in, as these consumers keep their offsets by themselves.
func (d *day) judgeAudiences(m *message) {
	for _, a := range d.audiences {
		got := a.got[m.ID]
		if len(got) == 0 {
			continue
		}
		d.judgeWait(a.name, m, got[0], func() []period { return a.absences })
		explained := 2 * count(d.allowed(m.Topic, Allowance.rewinding), period{got[0], got[len(got)-1]}.within)
		if copies := max(len(m.queued()), 1); len(got) > copies*(1+explained) {
			d.report(Repeated, a.name, got[copies], "%s was consumed %d times, first at %s", m.ID, len(got), d.clock(got[0]))
		}
	}
}

// judgeWait counts from the confirmation, the due time or the commit. ownDoing returns when the consumer was not ready.
func (d *day) judgeWait(who string, m *message, came time.Time, ownDoing func() []period) {
	wait := period{laterOf(m.confirmed, m.Due), came}
	if queued := m.queued(); m.Transactional && len(queued) > 0 {
		wait.from = laterOf(wait.from, queued[len(queued)-1].Stored)
	}
	if m.confirmed.IsZero() || came.Sub(wait.from) <= d.bound {
		return
	}
	if rest := uncovered(wait, append(d.allowed(m.Topic, Allowance.waiting), ownDoing()...)); rest > d.bound {
		d.report(Noticed, who, came, "%s has waited since %s, and %.1f s of that have no reason",
			m.ID, d.clock(wait.from), rest.Seconds())
	}
}
