package coordinator

import "github.com/tandemlog/tandem/pkg/receipt"

// countFiltered counts messages that the group's filter has finished.
func (sub *subscription) countFiltered(n int64, source receipt.Source) {
	g := sub.g
	g.s.events[eventFiltered].Add(n)
	if source == receipt.Original { // a retry topic can hold another group's messages
		g.filtered += n
		g.s.meta.Filters.Add(g.name, sub.topic(), sub.filter, n, sub.filterMatched)
	}
}

// recordFilterMatch is called for the first message that passes a filter.
func (sub *subscription) recordFilterMatch() {
	if sub.filterMatched = sub.hasFilter; sub.filterMatched {
		sub.g.s.meta.Filters.Add(sub.g.name, sub.topic(), sub.filter, 0, true)
	}
}
