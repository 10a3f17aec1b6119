package coordinator

import (
	"encoding/binary"
	"slices"
	"strings"
	"sync"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/receipt"
)

type groupTopic struct{ group, topic string }

// tally is what the filters of a group have dropped in a topic.
type tally struct {
	filtered int64
	filter   string // the one that has last met a message
	missed   int64  // of filtered, by that one
	matched  bool   // it has passed a message
}

// tallies has the counts of at most maxCount groups that have dropped a message. They outlive subscriptions: a
// consumer with a wrong filter may be long gone when someone asks where the messages are. Its lock is taken last.
type tallies struct {
	mu  sync.Mutex
	all map[groupTopic]tally
}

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
	if ts.all == nil {
		ts.all = map[groupTopic]tally{}
	}
	ts.all[at] = tally{t.filtered + missed, filter, t.missed + missed, t.matched || matched}
}

func (ts *tallies) filter(at groupTopic) string {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.all[at].filter
}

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

// append adds them to a snapshot, after the losses.
func (ts *tallies) append(b []byte) []byte {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for at, t := range ts.all {
		b = packed.AppendText(packed.AppendText(packed.AppendText(b, at.group), at.topic), t.filter)
		for _, n := range [...]int64{t.filtered, t.missed, instrument.OneIf(t.matched)} {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	return b
}

func readTallies(r *packed.Reader) map[groupTopic]tally {
	all := map[groupTopic]tally{}
	for r.Left() > 0 && r.Err() == nil {
		at := groupTopic{r.Text(), r.Text()}
		all[at] = tally{
			filter: r.Text(), filtered: int64(r.Uvarint(1 << 61)), missed: int64(r.Uvarint(1 << 61)), matched: r.Uvarint(1) == 1,
		}
	}
	return all
}
