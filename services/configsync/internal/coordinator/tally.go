package coordinator

import (
	"encoding/binary"
	"slices"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/receipt"
)

type groupTopic struct{ group, topic string }

func (at groupTopic) append(b []byte) []byte {
	return packed.AppendText(packed.AppendText(b, at.group), at.topic)
}

func (groupTopic) read(r *packed.Reader) groupTopic { return groupTopic{r.Text(), r.Text()} }

// tally is what the filters of a group have dropped in a topic.
type tally struct {
	filtered int64
	filter   string // the one that has last met a message
	missed   int64  // of filtered, by that one
	matched  bool   // it has passed a message
}

func (t tally) append(b []byte) []byte {
	b = packed.AppendText(b, t.filter)
	for _, n := range [...]int64{t.filtered, t.missed, instrument.OneIf(t.matched)} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func (tally) read(r *packed.Reader) tally {
	return tally{
		filter: r.Text(), filtered: int64(r.Uvarint(maxCounted)), missed: int64(r.Uvarint(maxCounted)),
		matched: r.Uvarint(1) == 1,
	}
}

// tallies has the counts of at most maxCount groups that have dropped a message. They outlive subscriptions: a
// consumer with a wrong filter may be long gone when someone asks where the messages are.
type tallies struct{ notes[groupTopic, tally] }

// noteFiltered counts messages that the group's filter has finished.
func (sub *subscription) noteFiltered(n int64, source receipt.Source) {
	g := sub.g
	g.s.events[eventFiltered].Add(n)
	if source == receipt.Original { // a retry topic can hold another group's messages
		g.filtered += n
		g.s.tallies.add(groupTopic{g.name, sub.topic()}, sub.filter, n, sub.matched)
	}
}

// noteMatch is called for the first message that passes a filter.
func (sub *subscription) noteMatch() {
	if sub.matched = sub.filtered; sub.matched {
		sub.g.s.tallies.add(groupTopic{sub.g.name, sub.topic()}, sub.filter, 0, true)
	}
}

func (ts *tallies) add(at groupTopic, filter string, missed int64, matched bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t, known := ts.all[at]
	if !known && (missed == 0 || len(ts.all) >= maxCount) {
		return
	}
	if t.filter != filter {
		t = tally{filtered: t.filtered, filter: filter}
	}
	ts.put(at, tally{t.filtered + missed, filter, t.missed + missed, t.matched || matched})
}

func (ts *tallies) filter(at groupTopic) string { return ts.load(at).filter }

func (ts *tallies) describe(group string) (all []*configsyncv1.GroupTally) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for at, t := range ts.all {
		if at.group == group {
			all = append(all, &configsyncv1.GroupTally{
				Topic: at.topic, Filtered: t.filtered, Filter: t.filter, Missed: t.missed, Matched: t.matched,
			})
		}
	}
	slices.SortFunc(all, func(a, b *configsyncv1.GroupTally) int { return strings.Compare(a.GetTopic(), b.GetTopic()) })
	return all
}
