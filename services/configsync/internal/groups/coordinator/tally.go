package coordinator

import "github.com/tandemlog/tandem/pkg/receipt"

// noteFiltered counts messages that the group's filter has finished.
func (sub *subscription) noteFiltered(n int64, source receipt.Source) {
	g := sub.g
	g.s.events[eventFiltered].Add(n)
	if source == receipt.Original { // a retry topic can hold another group's messages
		g.filtered += n
		g.s.notes.Tallies.Add(g.name, sub.topic(), sub.filter, n, sub.matched)
	}
}

// noteMatch is called for the first message that passes a filter.
func (sub *subscription) noteMatch() {
	if sub.matched = sub.filtered; sub.matched {
		sub.g.s.notes.Tallies.Add(sub.g.name, sub.topic(), sub.filter, 0, true)
	}
}
