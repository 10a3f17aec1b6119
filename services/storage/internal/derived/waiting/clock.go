package waiting

import "container/heap"

// delayCap makes the records of a delay level up to a queue offset due by a time.
type delayCap struct{ upTo, at int64 }

// dueAt returns when an entry of the list is due by the present clock.
func (l *pageList) dueAt(e Entry) int64 {
	due := e.Due
	for _, c := range l.caps {
		if e.QueueOffset <= c.upTo {
			due = min(due, c.at)
		}
	}
	return due
}

// noteDue lets the next CapDelays know of a record's time.
func (l *pageList) noteDue(due int64) {
	if l.latest != 0 {
		l.latest = max(l.latest, due)
	}
}

// CapDelays handles records that were stored by a clock that was ahead of the present one. No record of a delay level
// then waits longer than its delay from now on. RocketMQ delivers such a record at once, which would turn a small
// difference between two masters' clocks into an early delivery. The caps are not saved.
func (t *Table) CapDelays(rules Rules, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for q, l := range t.lists {
		if q < Levels {
			continue
		}
		if l.latest == 0 { // Of the records from before, only these times are in memory.
			l.latest = l.last.Due
			for _, p := range l.pages {
				if !p.closed() {
					l.latest = max(l.latest, p.Next)
				}
			}
		}
		if at := rules.levelDue(q, now); l.latest > at+second {
			l.caps, l.latest = append(l.caps, delayCap{l.last.QueueOffset, at}), at
			for _, p := range l.pages {
				p.Next = min(p.Next, at)
			}
			heap.Init(&t.heaps[Deliver])
		}
	}
}

// ForgetCaps undoes CapDelays, as the clock may be set again while this node is no master.
func (t *Table) ForgetCaps() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.lists {
		if l.caps != nil {
			l.caps, l.latest = nil, 0
		}
	}
}
