package judge

import (
	"slices"
	"time"
)

// saveTime is within what a leader has saved what it was given, and has passed it to the slaves that follow. The manual
// says 5 s for commits, and a second for the rest.
const saveTime = 7 * time.Second

// State is the config sync nodes of a broker group at one moment.
type State struct {
	// Leaders are the nodes that take changes. There are two while one has not learned of the other.
	Leaders []string
	// StandIn says that a slave serves consumers.
	StandIn bool
	// StandInEnded is when a slave last stopped doing so, which mostly lies between two States.
	StandInEnded time.Time
	// Steady says that there is one leader and no stand-in, and that since the last State no fault has touched the
	// leader's machine.
	Steady bool
	// Complete says that there is no fault, and that the status reports no problem.
	Complete bool
	// Forfeited says that since the last State a disk was emptied or the operator has promoted a node, or that the
	// master has not learned of a promotion.
	Forfeited bool
	// Forced says that since the last State a promotion was forced, or that the master which it replaces still leads.
	Forced bool
	// Owes says that the cluster has to serve each client under its present faults, and that since the last State no
	// fault has begun or ended that may pause clients.
	Owes bool

	at time.Time
}

// Observe notes the state of a broker group.
func (h *History) Observe(broker string, s State) {
	defer h.lock()()
	s.at = time.Now()
	h.states[broker] = append(h.states[broker], s)
}

// around returns the states from the last one before from to the first one after to, or to the last that there is.
func around(states []State, from, to time.Time) []State {
	find := func(t time.Time) int {
		i, _ := slices.BinarySearchFunc(states, t, func(s State, t time.Time) int { return s.at.Compare(t) })
		return i
	}
	return states[max(find(from)-1, 0):min(find(to)+1, len(states))]
}

// calm reports whether a broker group had no fault and no problem in a period.
func (h *History) calm(broker string, p period) bool {
	states := around(h.states[broker], p.from, p.to)
	return len(states) > 0 && !slices.ContainsFunc(states, func(s State) bool { return !s.Complete || !s.Steady })
}

// keepsLeader reports whether one node without a fault is known to have led a broker group during a whole period.
func (h *History) keepsLeader(broker string, p period) bool {
	states := around(h.states[broker], p.from, p.to)
	return len(states) > 0 && !states[len(states)-1].at.Before(p.to) && !slices.ContainsFunc(states, func(s State) bool {
		return !s.Steady || s.Forfeited || s.Forced || s.Leaders[0] != states[0].Leaders[0]
	})
}

// owesService reports whether a broker group had to serve clients in a period, and has had some time to recover before.
func (h *History) owesService(at brokerPeriod, recovery time.Duration) bool {
	p := period{at.from.Add(-recovery), at.to}
	return h.keepsLeader(at.broker, p) &&
		!slices.ContainsFunc(around(h.states[at.broker], p.from, p.to), func(s State) bool { return !s.Owes })
}

func (h *History) atAllBrokers(holds func(broker string) bool) bool {
	for broker := range h.states {
		if !holds(broker) {
			return false
		}
	}
	return true
}

// saver returns the leader that has certainly saved what was answered with OK at a time; empty: none has.
func saver(states []State, at time.Time) string {
	during := around(states, at, at.Add(saveTime))
	if len(during) == 0 || during[len(during)-1].at.Sub(at) < saveTime ||
		slices.ContainsFunc(during, func(s State) bool { return !s.Steady || s.Leaders[0] != during[0].Leaders[0] }) {
		return ""
	}
	return during[0].Leaders[0]
}

// ledByOther reports whether another node than that one leads.
func (s State) ledByOther(leader string) bool {
	return slices.ContainsFunc(s.Leaders, func(l string) bool { return l != leader })
}

// spread returns the states until all nodes have certainly saved what the leader had at the first of them.
func spread(states []State) (before []State, done bool) {
	var since time.Time
	for i, s := range states {
		switch {
		case !s.Complete:
			since = time.Time{}
		case since.IsZero():
			since = s.at
		case s.at.Sub(since) >= saveTime:
			return states[:i], true
		}
	}
	return states, false
}

// healedAfter returns when a broker group has first been healthy for a while after a time, or else the present time.
func (h *History) healedAfter(broker string, t time.Time) time.Time {
	since := around(h.states[broker], t, time.Now())
	if len(since) > 0 && since[0].at.Before(t) {
		since = since[1:]
	}
	if before, healed := spread(since); healed {
		return since[len(before)].at
	}
	return time.Now()
}

// ackKept reports whether the node that handed out a message at the time again must have known its acknowledgement.
// That holds for all nodes once they have it, and before that for the one that took it: a node never loses what it has
// saved. A stand-in that was away may repeat messages, and so may another leader.
func ackKept(states []State, acked, again time.Time) bool {
	leader, between := saver(states, acked), around(states, acked, again)
	forfeited := slices.ContainsFunc(between, func(s State) bool { return s.Forfeited })
	if leader == "" || again.Sub(acked) < saveTime || forfeited {
		return false
	}
	before, everywhere := spread(between)
	if slices.ContainsFunc(before, func(s State) bool { return s.ledByOther(leader) }) {
		return false
	}
	previous, next := between[len(between)-2], between[len(between)-1]
	stoodIn := next.StandIn || previous.StandIn && (len(previous.Leaders) > 0 || next.StandInEnded.After(again))
	return everywhere || next.at.After(again) && len(next.Leaders) > 0 && !stoodIn
}

// changeKept reports whether a change of a table, answered at a time, must be there after the last state. A node that
// lacks it must not lead, unless the operator has given it up.
func changeKept(states []State, at time.Time) bool {
	if saver(states, at) == "" {
		return false
	}
	before, _ := spread(around(states, at, states[len(states)-1].at))
	return !slices.ContainsFunc(before, func(s State) bool { return s.Forfeited })
}

// forcedOut reports whether a node was forced to lead that may lack a change which was answered at a time.
func forcedOut(states []State, at time.Time) bool {
	before, _ := spread(around(states, at, time.Now()))
	return slices.ContainsFunc(before, func(s State) bool { return s.Forced })
}
